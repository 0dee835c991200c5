//! How host names are looked up.

/// Makes a statically linked glibc look up hosts in `/etc/hosts` and then in DNS, as kubectl and
/// Helm do. Call it first in `main`. In any other build it does nothing.
///
/// Otherwise glibc loads the modules that `nsswitch.conf` names, and with them the machine's own
/// C library, which crashes the program unless it has the same version.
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
        // SAFETY: both strings end in NUL and live for ever. The call fails only for an unknown
        // database or for lack of memory, and then changes nothing.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), services.as_ptr()) };
    }
}
