//! Explains a Helm upgrade or rollback that the cluster has refused in order to keep the image.
//!
//! The guard's message has little room, and sends people to `why`. They may never have heard of
//! Belay. The target's status shows nothing, because the workload has not changed. But Helm keeps
//! the error with its failed revision.

use belay_api::{
    AnnotationPrefix,
    names::IMAGE_FIELD_MANAGER,
    shell::{ClusterFlags, quote},
};
use serde::Deserialize;

use super::{
    helm::{Record, command::upgrade_with_belay, record},
    snapshot::Snapshot,
};

/// How the name of the guard's admission policy ends.
const GUARD_POLICY: &str = ".helm-guard";

const WHERE_TO_GET_BELAY: &str = "get the program belay from Belay's releases, like this plugin; \
    for Helm 4, also run `belay install-plugin`";

/// The part of Helm's record that has the error. That may quote a manifest, so it is never printed.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Outcome {
    info: Info,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Info {
    description: String,
}

/// The newest revision of a workload's Helm release, if the guard or a conflict has stopped it.
pub struct StoppedRevision {
    record: Record,
    is_rollback: bool,
}

impl StoppedRevision {
    pub fn find(snapshot: &Snapshot) -> Option<Self> {
        let newest = snapshot.helm_records.items().first()?;
        let record = record::decode(newest).ok().filter(Record::has_failed)?;
        let error = record::decode::<Outcome>(newest).ok()?.info.description;

        // Helm 4 usually meets the conflict before the guard.
        let is_for_image = error.contains(GUARD_POLICY)
            || error.contains(&format!("with \"{IMAGE_FIELD_MANAGER}\""));
        is_for_image.then(|| Self { record, is_rollback: error.starts_with("Rollback") })
    }

    pub fn describe(&self) -> String {
        let Record { name, revision, .. } = &self.record;
        let action = if self.is_rollback { "rollback" } else { "upgrade" };
        format!(
            "the {action} of the Helm release {name} has stopped halfway, as revision {revision}: \
             Belay updates the image, and Helm needs the post-renderer to leave the image alone"
        )
    }

    /// The steps that finish what Helm has begun. They keep the running version, and block nothing.
    pub fn steps(&self, flags: &ClusterFlags, prefix: &AnnotationPrefix) -> Vec<String> {
        let Record { name, namespace, revision, chart_version, .. } = &self.record;
        let upgrade =
            |options: &[String]| flags.helm(upgrade_with_belay(name, namespace, options, prefix));
        if !self.is_rollback {
            let lead = "then repeat the upgrade, with your own chart and values:";
            return vec![WHERE_TO_GET_BELAY.to_owned(), lead.to_owned(), upgrade(&[])];
        }

        // The failed revision has the chart and the values to which the rollback was going.
        let get_values = flags.helm(format!(
            "get values {} --revision {revision} -o yaml -n {}",
            quote(name),
            quote(namespace)
        ));
        vec![
            WHERE_TO_GET_BELAY.to_owned(),
            "then upgrade to the old values, because `helm rollback` runs no post-renderer:"
                .to_owned(),
            format!("{get_values} > VALUES"),
            upgrade(&[format!("--reset-values --version {}", quote(chart_version))]),
        ]
    }
}
