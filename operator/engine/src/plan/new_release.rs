//! Builds the Release of a followed workload.

use std::collections::BTreeMap;

use belay_api::{
    Release,
    annotations::AnnotationKey,
    limits,
    release::{ReleaseConfig, ReleaseFields, Revision, RevisionMetadata, WorkloadRef},
    target::EventReason,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{Step, availability::healthy_template, findings::Findings, target_view::Target};
use crate::{
    history::{APPLICATION_REVISION, FROM_IMAGE},
    image::ImageRef,
    stored::{
        chosen::Chosen,
        digests::Digests,
        run_causes::{Began, Cause, causes_annotation},
    },
};

/// Where Belay has found the version of a new Release.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'o> {
    /// The source that the workload follows has published the tag.
    Source,
    /// The Release is recorded from a running image of this repository, and not from the source.
    Image(&'o str),
}

/// Creates the Release of `tag`, without a status. `remark` becomes the message of its revision.
pub(crate) fn create_release(
    target: &Target<'_>,
    tag: &str,
    origin: Origin<'_>,
    remark: Option<String>,
    findings: &mut Findings,
) -> Step {
    report_mirror(target, findings);

    let metadata = ObjectMeta {
        name: Some(target.release_name(tag)),
        annotations: Some(initial_annotations(target, tag)),
        labels: Some([target.history.target_label()].into()),
        namespace: Some(target.observed.namespace.clone()),
        ..ObjectMeta::default()
    };
    let spec = ReleaseFields { config: build_config(target, tag, origin, remark) };
    Step::CreateRelease(Box::new(Release { metadata, spec, status: None }))
}

fn build_config(
    target: &Target<'_>,
    tag: &str,
    origin: Origin<'_>,
    remark: Option<String>,
) -> ReleaseConfig {
    let (source, kind) = match origin {
        Origin::Source => (target.settings.repo.to_string(), target.settings.repo.revision_type()),
        Origin::Image(repository) => (repository.to_owned(), FROM_IMAGE),
    };

    let version = target.listed_version(tag);
    let author = version.and_then(|version| version.author.as_deref());
    let metadata = RevisionMetadata {
        author: author.map(|text| limits::clip(text, limits::PRINCIPAL)),
        // A URL that is too long is left out, because a clipped one would not work.
        url: version.and_then(|version| version.url.clone()).filter(|url| url.len() <= limits::URL),
        message: remark,
        branch: None,
    };

    ReleaseConfig {
        target_name: target.settings.target.as_str().to_owned(),
        revisions: vec![Revision {
            name: APPLICATION_REVISION.to_owned(),
            id: limits::clip(tag, limits::REVISION_ID),
            source: Some(limits::clip(&source, limits::URL)),
            type_: Some(kind.to_owned()),
            metadata: Some(metadata).filter(|metadata| *metadata != RevisionMetadata::default()),
        }],
        workload_ref: Some(WorkloadRef {
            kind: target.workload.kind.clone(),
            name: target.workload.name.clone(),
            container: target.settings.containers.first().map(ToString::to_string),
        }),
    }
}

/// The annotations that a new Release starts with, each of which saves a later write.
fn initial_annotations(target: &Target<'_>, tag: &str) -> BTreeMap<String, String> {
    let prefix = &target.operator.prefix;
    let mut annotations = BTreeMap::new();

    let digests = Digests {
        manifests: target.manifests(tag),
        missing_platforms: target.missing_platforms(tag),
        ..Digests::default()
    };
    if digests != Digests::default() {
        annotations.insert(prefix.key(AnnotationKey::Digests), digests.to_annotation());
    }
    // The annotation `held` holds the copy of the workload's settings.
    if let Some(copy) = target.saved_settings.first_copy() {
        annotations.insert(prefix.key(AnnotationKey::Held), copy);
    }

    // A member that joins a group must follow the same kind of tags as the others.
    if let Some(chosen) = target.choice_of(tag) {
        let before_any_run = Chosen { ordinal: 0, ..chosen.clone() };
        annotations.insert(prefix.key(AnnotationKey::Chosen), before_any_run.to_annotation());
    }

    // Guess why the first activation will begin. The guess is right for an update and a baseline.
    let cause = if target.has_history() {
        Cause::update(target.settings.group.as_deref())
    } else {
        Cause::new(Began::Other)
    };
    let first_ordinal = 1;
    let causes = BTreeMap::from([(first_ordinal, cause)]);
    annotations.insert(prefix.key(AnnotationKey::RunCauses), causes_annotation(&causes));

    // A version that runs already can be healthy before the operator is idle. If the template were
    // saved only then, a change in between would count as the healthy template.
    if target.live_version().tag == tag
        && let Some(template) = healthy_template::first_annotation(target, first_ordinal)
    {
        annotations.insert(prefix.key(AnnotationKey::HealthyTemplate), template);
    }
    annotations
}

/// Sends an event if the live image is from another host. Belay accepts that host as a mirror, and
/// says so with each new Release.
fn report_mirror(target: &Target<'_>, findings: &mut Findings) {
    let live = target.live_image();
    if let Ok(parsed) = live.parse::<ImageRef>()
        && let Ok(wanted) = target.repository()
        && wanted.host() != parsed.repository().host()
    {
        let message =
            format!("{live} is on a different host from {wanted}; treating it as a mirror");
        findings.add_event(EventReason::MirrorHost, message);
    }
}
