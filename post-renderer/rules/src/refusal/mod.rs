//! Finds the upgrades that would run the wrong version or skip its migration.
//!
//! Helm exits with 0 after a warning, so a pipeline would go on. `belay` refuses these upgrades
//! instead, and `kubectl release doctor` predicts that. A careful pipeline must never meet a
//! refusal, so each rule also says what it lets pass.

mod downgrade;
mod ignored_image;
mod left_behind;
mod losses;
mod migration;
mod older_image;
mod settings;
#[cfg(test)]
mod tests;

use std::fmt;

use belay_api::shell::quote;

pub use self::{
    downgrade::Downgrade,
    losses::{describe_lost_newline, refuse_lost_settings},
    migration::NewVersion,
    older_image::{PassedImage, Standing},
};
use crate::{Applier, Settings, tag_of};

/// Why `belay` refuses a run, and the way through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Such as `Deployment shop/web`.
    pub object: String,
    /// What would go wrong.
    pub problem: String,
    /// What to do, with the safest way first.
    pub fix: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { object, problem, fix } = self;
        let full_stop = if problem.ends_with('?') { "" } else { "." };
        write!(f, "{object}: {problem}{full_stop} {fix}")
    }
}

/// The command that saves the running versions of a Helm release as the values file
/// `versions.yaml`.
pub(crate) fn save_versions(release: &str, namespace: &str, settings: &Settings) -> String {
    let arguments = format!("release values {} -n {}", quote(release), quote(namespace));
    format!("{} > versions.yaml", settings.cluster_flags.kubectl(arguments))
}

/// Says how to make the input name the `running` image, as the rest of a sentence. `namespace` is
/// that of the workload, if Belay follows it.
fn how_to_name_running(running: &str, namespace: Option<&str>, settings: &Settings) -> String {
    if settings.applier == Applier::Kubectl {
        return format!("write {running} into the manifest");
    }

    if let Some(release) = &settings.release
        && let Some(namespace) = namespace
    {
        let namespace = settings.release_namespace.as_deref().unwrap_or(namespace);
        return format!(
            "run `{}`, and upgrade with `-f versions.yaml` and without a `--set` of the tag",
            save_versions(release, namespace, settings)
        );
    }

    match tag_of(running) {
        Some(tag) => format!("set the image's tag to {} in your values", quote(&tag)),
        None => format!("set the image to {running} in your values"),
    }
}
