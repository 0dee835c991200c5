//! The way out of most refusals: let the chart name the version that runs.
//!
//! `kubectl release values` finds the right values for that. But it prints only versions that have
//! been healthy, and cannot change a tag that is written in a template. Its file would then meet
//! the same refusal, so the advice names the tag instead.

use belay_api::Release;

use crate::{
    helm::record::Record,
    image::chart_tag::has_been_healthy,
    object::versions::without_needless_digest,
    problem::{HelmRelease, Problem, Purpose, Way},
    settings::{Applier, Settings},
};

/// The way to make the chart name `running` in place of `chart`, for a workload in `namespace`.
/// `has_target` says whether Belay follows that container now.
pub(crate) fn name_running_version(
    purpose: Purpose,
    [running, chart]: [&str; 2],
    namespace: &str,
    has_target: bool,
    settings: &Settings,
) -> Way {
    // A program that embeds Helm takes no values file from its command line.
    let takes_file = settings.applier == Applier::Helm && !settings.is_helm_embedded;
    let release = if has_target && takes_file { settings.release.as_ref() } else { None };
    let saved_from = release.map(|name| HelmRelease {
        name: name.clone(),
        namespace: settings.release_namespace.as_deref().unwrap_or(namespace).to_owned(),
    });

    Way::NameRunningVersion {
        purpose,
        images: [without_needless_digest(running, chart.trim()).to_owned()].into(),
        saved_from,
    }
}

impl Problem {
    /// Whether a way out uses `kubectl release values`.
    pub fn advises_saved_versions(&self) -> bool {
        let uses_file =
            |way: &Way| matches!(way, Way::NameRunningVersion { saved_from: Some(_), .. });
        self.ways.iter().any(uses_file)
    }

    /// Withdraws that advice unless the file is known to work. `releases` are those of the
    /// subject's namespace, and `deployed` is the revision whose chart that command reads.
    pub fn check_saved_versions(&mut self, releases: &[Release], deployed: Option<&Record>) {
        for way in &mut self.ways {
            let Way::NameRunningVersion { images, saved_from, .. } = way else { continue };
            let can_be_saved = images.iter().all(|image| {
                has_been_healthy(releases, image)
                    && deployed.is_some_and(|record| !record.has_tag_in_template(image))
            });
            if !can_be_saved {
                *saved_from = None;
            }
        }
    }
}
