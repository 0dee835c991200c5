//! The ways to start a version without skipping its migration.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, Hooks},
    shell::quote,
};
use belay_engine::{advice::Suggestion, history, image::ImageRef, version::VersionId};

use crate::facts::{
    chart_values::{
        KeyLookup, Setting,
        chart::{self, Chart},
    },
    helm::{RELEASE_NAMESPACE, chart::ContainerId, command::upgrade_with_belay, k3s},
    live::LiveWorkload,
    plan::followed_containers,
    snapshot::Snapshot,
};

const WITH_HELM: &str =
    "let Helm deploy the version instead, with your usual chart, values and options";

/// The images that a member would get, in the order of its followed containers.
pub struct Update<'a> {
    pub member: &'a Snapshot,
    pub images: Vec<&'a str>,
}

impl<'a> Update<'a> {
    /// Takes the images from each member's Release of the version.
    pub fn from_releases(snapshot: &'a Snapshot, version: &str) -> Vec<Self> {
        let updates = snapshot.known_members().iter().filter_map(|member| {
            let release =
                member.releases.values().find(|release| history::tag(release) == version)?;
            let images = history::images(release).iter().map(|image| image.asked.as_str());
            Some(Self { member, images: images.collect() })
        });
        updates.collect()
    }
}

/// Returns the steps, each command after the sentence that introduces it.
pub fn ways_through(
    snapshot: &Snapshot,
    version: &str,
    updates: &[Update<'_>],
    prefix: &AnnotationPrefix,
) -> Vec<Suggestion> {
    let Some(live) = snapshot.live(prefix) else { return Vec::new() };
    let mut steps = Vec::new();

    let mut releases = BTreeSet::new();
    for member in snapshot.known_members() {
        if let Some(live) = member.live(prefix)
            && let Some(release) = live.helm_release()
            && releases.insert(release.to_owned())
        {
            let upgrade = Upgrade { member, live: &live, release, version, prefix };
            steps.extend(upgrade.steps(updates));
        }
    }

    let setting = format!("{}={}", prefix.key(AnnotationKey::Hooks), Hooks::Skip.as_str());
    let workload = format!("{}/{}", live.workload_kind().singular(), live.name);
    steps.extend([
        Suggestion::Warning(
            "if no version needs a hook of the chart, say so, and try again:".to_owned(),
        ),
        Suggestion::Kubectl(format!(
            "kubectl annotate {workload} {setting} -n {}",
            snapshot.namespace
        )),
    ]);
    steps
}

/// The upgrade of one Helm release. `member` has its records.
struct Upgrade<'a> {
    member: &'a Snapshot,
    live: &'a LiveWorkload,
    release: &'a str,
    version: &'a str,
    prefix: &'a AnnotationPrefix,
}

impl Upgrade<'_> {
    fn steps(&self, updates: &[Update<'_>]) -> Vec<Suggestion> {
        let Self { member, live, release, prefix, .. } = *self;
        if k3s::deploys(member.helm_records.items()) {
            return Vec::new();
        }
        // Only the team knows how its own way of keeping the image is overridden.
        if live.annotation(prefix, AnnotationKey::PostRenderer).is_some() {
            return vec![Suggestion::Warning(WITH_HELM.to_owned())];
        }

        let (remark, values) = match self.find_values(updates) {
            Some(values) => ("", values),
            None => (
                " (KEY is the chart's key for the tag, such as image.tag)",
                vec![format!("KEY={}", self.image_tag(updates))],
            ),
        };
        let mut options = vec!["--post-renderer-args=--accept-image".to_owned()];
        options.extend(values.iter().map(|value| format!("--set-string {}", quote(value))));

        let namespace = live.annotations.get(RELEASE_NAMESPACE).unwrap_or(&member.namespace);
        let arguments = upgrade_with_belay(release, namespace, &options, prefix);
        vec![
            Suggestion::Warning(format!("{WITH_HELM}{remark}:")),
            Suggestion::Helm(format!("helm {arguments}")),
        ]
    }

    /// The arguments of `--set-string` that give the release's members their new images.
    fn find_values(&self, updates: &[Update<'_>]) -> Option<Vec<String>> {
        let (record, chart) = Chart::decode(self.member.helm_records.items())?.ok()?;
        let containers = chart::containers(&record);

        let workloads: Vec<_> = updates
            .iter()
            .filter_map(|update| Some((update, update.member.live(self.prefix)?)))
            .filter(|(_, live)| live.is_in_release_with(self.live))
            .collect();
        let mut images = Vec::new();
        for (Update { member, images: new }, live) in &workloads {
            let followed = followed_containers(member, live, self.prefix);
            let ids = followed.into_iter().map(|container| ContainerId::new(live, container));
            images.extend(ids.zip(new.iter().copied()));
        }
        if images.is_empty() {
            return None;
        }

        let values = KeyLookup::new(&chart, &containers).values_for(&images, self.is_digest())?;
        Some(values.iter().map(Setting::for_helm).collect())
    }

    fn is_digest(&self) -> bool {
        VersionId::from(self.version).is_digest()
    }

    /// The version as a chart's key for the tag takes it.
    fn image_tag(&self, updates: &[Update<'_>]) -> String {
        let first = updates.iter().find_map(|update| update.images.first());
        let image = first.and_then(|image| image.parse::<ImageRef>().ok());
        match image.as_ref().and_then(ImageRef::tag) {
            Some(tag) if self.is_digest() => format!("{tag}@{}", self.version),
            Some(tag) => tag.to_owned(),
            None => self.version.to_owned(),
        }
    }
}
