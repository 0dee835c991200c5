//! Host name resolution in statically linked builds.

/// Makes a statically linked glibc resolve hosts through `/etc/hosts` and then DNS, as kubectl and
/// Helm do. Call it first in `main`. It does nothing in other builds.
///
/// Otherwise glibc loads the modules listed in `nsswitch.conf`. They load the machine's own C
/// library, which crashes the program unless the versions match.
pub fn use_built_in_name_lookup() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        glibc::look_up_hosts_in(c"files dns");
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "glibc has no other way to override nsswitch.conf")]
mod glibc {
    use std::ffi::{CStr, c_char, c_int};

    unsafe extern "C" {
        /// Declared in `<nss.h>`.
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }

    pub(super) fn look_up_hosts_in(services: &'static CStr) {
        // SAFETY: both strings are NUL-terminated and `'static`. The call fails only for an unknown
        // database or when out of memory, and then changes nothing.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), services.as_ptr()) };
    }
}
