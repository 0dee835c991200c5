//! Finds the revision that a CI job must return to, and whether a killed job has left a lock.
//!
//! `helm rollback` without a revision takes the previous number, even if that upgrade has failed.
//! Its values would then go live for the first time, and without their hooks.

use std::time::Duration;

use belay_connect::helm_record::InvalidRecord;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use super::{ApplyMethod, Record, record};

/// The state of a Helm release before a job upgrades it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BeforeUpgrade {
    /// Where a rollback should go. There is none if no revision is deployed.
    pub way_back: Option<WayBack>,
    pub lock: Option<Lock>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WayBack {
    pub revision: u64,
    /// With server-side apply, an autoscaler's replica count could stop a rollback halfway.
    pub needs_force: bool,
}

/// A pending revision. Helm refuses every upgrade while it is the newest.
#[derive(Debug, PartialEq, Eq)]
pub struct Lock {
    pub revision: u64,
    /// Helm's status, such as `pending-upgrade`.
    pub status: String,
    /// The name of the Secret or ConfigMap with the revision's record.
    pub record: String,
    pub since: Option<Timestamp>,
}

impl BeforeUpgrade {
    /// `records` are the newest one, and then the deployed one if that is different.
    pub fn from_records(records: &[Secret]) -> Result<Self, InvalidRecord> {
        let decoded: Vec<Record> = records.iter().map(record::decode).collect::<Result<_, _>>()?;
        let (Some(stored), Some(newest)) = (records.first(), decoded.first()) else {
            return Ok(Self::default());
        };

        // An unfinished rollback has the content that somebody wanted back. The deployed revision
        // may be the very commit that has failed.
        let way_back = if newest.status == "pending-rollback" {
            Some(newest)
        } else {
            decoded.iter().find(|record| record.is_deployed())
        };
        let way_back = way_back.map(|record| WayBack {
            revision: record.revision,
            needs_force: record.method == ApplyMethod::ServerSide,
        });

        let lock = newest.status.starts_with("pending-").then(|| Lock {
            revision: newest.revision,
            status: newest.status.clone(),
            record: stored.name_any(),
            since: stored.creation_timestamp().map(|time| time.0),
        });
        Ok(Self { way_back, lock })
    }

    /// Whether a job may end the lock with a rollback, if it does that for locks of a `least_age`.
    pub fn may_unlock(&self, least_age: Duration, now: Timestamp) -> bool {
        let Some(since) = self.lock.as_ref().and_then(|lock| lock.since) else { return false };
        let age = Duration::try_from(now.duration_since(since)).unwrap_or_default();

        self.way_back.is_some() && age >= least_age
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine as _, prelude::BASE64_STANDARD};
    use k8s_openapi::{ByteString, apimachinery::pkg::apis::meta::v1::Time};
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn read(revisions: &[(u64, &str)]) -> BeforeUpgrade {
        let secret = |(revision, status): &(u64, &str)| {
            let record =
                json!({ "name": "web", "version": revision, "info": { "status": status } });
            let release = ByteString(BASE64_STANDARD.encode(record.to_string()).into_bytes());
            let mut secret = Secret {
                data: Some([("release".to_owned(), release)].into()),
                ..Secret::default()
            };
            secret.metadata.creation_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
            secret
        };
        BeforeUpgrade::from_records(&revisions.iter().map(secret).collect::<Vec<_>>()).unwrap()
    }

    #[rstest]
    #[case::no_release(&[], None, None)]
    #[case::deployed(&[(2, "deployed")], Some(2), None)]
    #[case::failed_by_hand(&[(3, "failed"), (2, "deployed")], Some(2), None)]
    #[case::failed_install(&[(1, "failed")], None, None)]
    #[case::uninstalled(&[(4, "uninstalled")], None, None)]
    #[case::killed_upgrade(&[(4, "pending-upgrade"), (2, "deployed")], Some(2), Some(4))]
    #[case::killed_undo(&[(4, "pending-rollback"), (3, "deployed")], Some(4), Some(4))]
    #[case::killed_install(&[(1, "pending-install")], None, Some(1))]
    fn the_records_give_the_way_back_and_the_lock(
        #[case] revisions: &[(u64, &str)],
        #[case] way_back: Option<u64>,
        #[case] lock: Option<u64>,
    ) {
        let before = read(revisions);

        assert_eq!(before.way_back.map(|way_back| way_back.revision), way_back);
        assert_eq!(before.lock.map(|lock| lock.revision), lock);
    }

    #[rstest]
    #[case::old_enough(&[(3, "pending-upgrade"), (2, "deployed")], 1200, true)]
    #[case::too_young(&[(3, "pending-upgrade"), (2, "deployed")], 1199, false)]
    #[case::the_clock_is_behind(&[(3, "pending-upgrade"), (2, "deployed")], -1200, false)]
    #[case::an_install(&[(1, "pending-install")], 1200, false)]
    #[case::no_lock(&[(2, "deployed")], 1200, false)]
    fn a_job_ends_only_an_old_lock_that_has_a_way_back(
        #[case] revisions: &[(u64, &str)],
        #[case] age: i64,
        #[case] expected: bool,
    ) {
        let now = Timestamp::from_second(age).unwrap();

        assert_eq!(read(revisions).may_unlock(Duration::from_mins(20), now), expected);
    }

    #[test]
    fn a_damaged_record_is_not_taken_for_a_first_install() {
        BeforeUpgrade::from_records(&[Secret::default()]).unwrap_err();
    }
}
