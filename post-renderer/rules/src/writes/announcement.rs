//! Tells the guard that Helm's next revision is meant.
//!
//! Helm's first write is its pending record, and the guard refuses one that was not announced. So
//! whoever starts an upgrade or a rollback takes three steps just before that:
//!
//! 1. Send [`Announcement::patch`] to each ReleaseTarget that is [armed](armed_for) for the Helm
//!    release, in the namespace of its records.
//! 2. Create [`Announcement::trial_record`] as a dry run, again and again while the guard
//!    [refuses](is_refusal) it, for at most [`MAX_WAIT`]. The guard reads from a cache that lags.
//! 3. Go on even if a step has failed. The guard exempts an account that may not announce.

use belay_api::{AnnotationPrefix, Duration, annotations::AnnotationKey};
use belay_workload::stored::{
    announced::{Announced, TIME_TO_BEGIN},
    armed::Armed,
};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::mark::end_of_upgrade;
use crate::chart::ChartWorkload;

/// How long to wait for the guard to see an announcement.
pub const MAX_WAIT: std::time::Duration = std::time::Duration::from_secs(5);

/// What Helm is about to do. Each `now` is by the clock of the machine that runs Helm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announcement(Announced);

impl Announcement {
    /// `revision` is the one that the upgrade stores, if that is known.
    pub fn of_upgrade(revision: Option<u64>, now: Timestamp) -> Self {
        let upgrade_until = Some(begins_by(now).as_second());
        Self(Announced { time: now.as_second(), revision, upgrade_until, ..Announced::default() })
    }

    /// An upgrade that Helm undoes by itself if it fails.
    pub fn of_atomic_upgrade(
        revision: Option<u64>,
        helm_timeout: Option<Duration>,
        now: Timestamp,
    ) -> Self {
        let rollback_until = Some(end_of_upgrade(begins_by(now), helm_timeout).as_second());
        Self(Announced { rollback_until, ..Self::of_upgrade(revision, now).0 })
    }

    /// `revision` is the one that the rollback stores, which is one above the newest. It is not the
    /// one to which the rollback returns.
    pub fn of_rollback(revision: u64, now: Timestamp) -> Self {
        let rollback_until = Some(begins_by(now).as_second());
        let revision = Some(revision);
        Self(Announced { time: now.as_second(), revision, rollback_until, ..Announced::default() })
    }

    /// The merge patch for a ReleaseTarget. `job` is the chart's migration for that target, if Helm
    /// runs one.
    pub fn patch(&self, job: Option<&ChartWorkload>, prefix: &AnnotationPrefix) -> Value {
        let key = prefix.key(AnnotationKey::Announced);
        let announced = Announced {
            job: job.map(|job| job.name.clone()),
            is_job_late: job.is_some_and(|job| job.hook.is_late),
            ..self.0
        };
        json!({ "metadata": { "annotations": { key: announced.to_annotation() } } })
    }

    /// What the guard sees of Helm's record. It has no kind, and serves as a Secret or a ConfigMap.
    pub fn trial_record(&self, release: &str) -> Value {
        let Announced { time, revision, upgrade_until, .. } = self.0;
        let revision = revision.unwrap_or_default();
        json!({ "metadata": {
            "name": format!("sh.helm.release.v1.{release}.v{revision}"),
            "labels": {
                "owner": "helm",
                "name": release,
                "version": revision.to_string(),
                "status": if upgrade_until.is_some() { "pending-upgrade" } else { "pending-rollback" },
                "createdAt": time.to_string(),
            },
        }})
    }
}

fn begins_by(now: Timestamp) -> Timestamp {
    now.checked_add(TIME_TO_BEGIN).unwrap_or(Timestamp::MAX)
}

/// The Helm release for which a ReleaseTarget with this annotation `armed` asks for announcements.
pub fn armed_for(annotation: Option<&str>) -> Option<String> {
    Some(Armed::parse(annotation?)?.release)
}

/// Whether an error of the API server comes from the guard on Helm's records.
pub fn is_refusal(message: &str) -> bool {
    message.contains(".helm-records' with binding")
}
