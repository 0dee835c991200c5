//! Reads the optional fields of a Lease.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;

/// Returns the holder. An empty one counts as none, because client-go releases a Lease that way.
pub(crate) fn holder(lease: &Lease) -> Option<&str> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    if holder.is_empty() { None } else { Some(holder) }
}

/// Returns `leaseDurationSeconds`, unless it is missing or negative.
pub(super) fn duration(lease: &Lease) -> Option<Duration> {
    let seconds = lease.spec.as_ref()?.lease_duration_seconds?;
    u64::try_from(seconds).ok().map(Duration::from_secs)
}
