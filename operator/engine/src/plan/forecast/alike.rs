//! Leaves out the members of a group that would only repeat what another member does.
//!
//! Each member's plan looks at all other members, so a rehearsal's time grows with the square of
//! their number. But most members of a large group differ only in their names.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, NamedValue as _, annotations::AnnotationKey};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{StoredMember, StoredTarget};
use crate::{
    group::Group,
    history::{activations, has_ended, images, tag},
};

/// The settings whose values name a part of the member itself.
const OWN_NAMES: [AnnotationKey; 3] =
    [AnnotationKey::Target, AnnotationKey::Container, AnnotationKey::ScaledObject];

/// What decides a member's plans, without names and times.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Outline<'m> {
    kind: &'m str,
    has_pods: bool,
    is_settled: bool,
    is_paused: bool,
    annotations: Vec<(&'m str, Option<&'m str>)>,
    conditions: Vec<[&'m str; 3]>,
    candidates: Vec<(&'m str, Option<String>)>,
    releases: BTreeSet<ReleaseOutline<'m>>,
    is_rolling_back: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReleaseOutline<'m> {
    tag: &'m str,
    images: Vec<&'m str>,
    runs: usize,
    annotations: Vec<&'m String>,
    conditions: Vec<[&'m str; 3]>,
}

impl StoredTarget {
    /// Keeps the target itself, and the first of the other members that are alike.
    pub(super) fn without_repetitions(&self) -> Self {
        // A group that is too large must stay so, because it does not move.
        if self.members().count() > Group::MAX_MEMBERS {
            return self.clone();
        }

        let mut seen = BTreeSet::new();
        let others = self.others.iter();
        let first = others.filter(|member| seen.insert(Outline::new(member, &self.prefix)));
        Self {
            namespace: self.namespace.clone(),
            prefix: self.prefix.clone(),
            is_frozen: self.is_frozen,
            published: self.published.clone(),
            own: self.own.clone(),
            others: first.cloned().collect(),
        }
    }
}

impl<'m> Outline<'m> {
    fn new(member: &'m StoredMember, prefix: &AnnotationPrefix) -> Self {
        let workload = &member.workload;
        let annotations = workload.annotations.iter().filter_map(|(key, value)| {
            let name = prefix.strip(key)?;
            let mut settings = AnnotationKey::of_workloads().filter(|key| !OWN_NAMES.contains(key));
            Some((name, settings.any(|key| key.as_str() == name).then_some(value.as_str())))
        });
        let candidates = member.candidates().iter().map(|candidate| {
            (candidate.tag.as_str(), candidate.gate.as_ref().map(ToString::to_string))
        });
        let releases = member.releases.iter().map(|release| ReleaseOutline {
            tag: tag(release),
            images: images(release).iter().map(|image| image.asked.as_str()).collect(),
            runs: activations(release).len(),
            annotations: release.metadata.annotations.iter().flat_map(|all| all.keys()).collect(),
            conditions: outline(release.status.iter().flat_map(|status| &status.conditions)),
        });

        Self {
            kind: &workload.kind,
            has_pods: workload.has_pods(),
            is_settled: workload.rollout.is_settled(),
            is_paused: workload.rollout.paused,
            annotations: annotations.collect(),
            conditions: outline(member.status().into_iter().flat_map(|status| &status.conditions)),
            candidates: candidates.collect(),
            releases: releases.collect(),
            is_rolling_back: !member.rollbacks.iter().all(has_ended),
        }
    }
}

fn outline<'m>(conditions: impl Iterator<Item = &'m Condition>) -> Vec<[&'m str; 3]> {
    let words = conditions.map(|Condition { type_, status, reason, .. }| [type_, status, reason]);
    words.map(|words| words.map(String::as_str)).collect()
}
