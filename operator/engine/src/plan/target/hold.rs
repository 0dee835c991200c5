//! Keeps a hold through whatever replaces all annotations of a workload: a recreation,
//! `helm upgrade --force` or `kubectl rollout undo`.
//!
//! Belay writes the same copy of the hold beside it and on the active Release. A person who ends
//! the hold leaves the workload's copy in place. An accident takes that too.

use belay_api::{Release, annotations::AnnotationKey};
use serde::{Deserialize, Serialize};

use super::Target;
use crate::{
    annotations::{Hold, annotation},
    history::{is_same, name},
    hold::HoldRecord,
    plan::{Precondition, RecordKind, Step},
};

/// The annotation `held`, which is a stored format.
#[derive(Serialize, Deserialize)]
struct Held {
    hold: String,
    /// The workload's uid.
    workload: String,
    /// Tells this copy from that of an earlier hold, which an old ReplicaSet may bring back.
    version: String,
    /// The annotation `held-by`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<String>,
}

impl Held {
    fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}

impl<'a> Target<'a> {
    fn hold_copies(&self) -> impl Iterator<Item = (&'a Release, &'a str)> {
        self.releases().filter_map(|release| {
            let copy = annotation(&release.metadata, &self.settings.prefix, AnnotationKey::Held)?;
            (!copy.is_empty()).then_some((release, copy))
        })
    }

    pub(super) fn lost_hold(&self) -> Option<Hold> {
        let held = self.hold_copies().find_map(|(_, copy)| Held::parse(copy))?;
        let beside = self.annotation(AnnotationKey::Held);
        let is_ended = self.hold_copies().any(|(_, copy)| Some(copy) == beside);
        // `kubectl release leave` removes both annotations too, but also the ReleaseTarget.
        let has_left = held.workload == self.workload.uid
            && self.stored.is_none_or(|stored| stored.hold.is_none());
        if is_ended || has_left || self.annotation(AnnotationKey::Hold).is_some() {
            return None;
        }
        Some(if held.hold == Hold::Here.as_str() { Hold::Here } else { Hold::Tag(held.hold) })
    }

    /// The annotation `held-by`, or its copy if an accident has removed the hold.
    fn held_by(&self) -> Option<String> {
        if self.annotation(AnnotationKey::Hold).is_some() {
            return self.annotation(AnnotationKey::HeldBy).map(str::to_owned);
        }
        self.hold_copies().find_map(|(_, copy)| Held::parse(copy))?.by
    }

    /// Who set the workload's hold, if that is recorded.
    pub(crate) fn hold_record(&self) -> Option<HoldRecord> {
        HoldRecord::parse(&self.held_by()?, self.config.hold.as_ref()?.as_str())
    }

    /// The next write that brings a hold and its copies into line.
    pub(crate) fn copy_hold(&self) -> Option<Step> {
        let on_workload = |changes: &[_]| Step::annotate(self.workload, self.settings, changes);
        let beside = self.annotation(AnnotationKey::Held);
        let Some(hold) = self.config.hold.as_ref().map(Hold::as_str) else {
            // The workload's copy goes last, because it shows that the hold was ended on purpose.
            return match self.hold_copies().next() {
                Some((release, _)) => Some(on_release(release, "")),
                // A record that stayed would name the wrong person for the next hold.
                None => beside.or(self.annotation(AnnotationKey::HeldBy)).map(|_| {
                    on_workload(&[(AnnotationKey::Held, None), (AnnotationKey::HeldBy, None)])
                }),
            };
        };
        let is_lost = self.annotation(AnnotationKey::Hold).is_none();
        let by = self.held_by();
        let is_current = |copy: &&str| {
            Held::parse(copy).is_some_and(|held| {
                held.hold == hold && held.workload == self.workload.uid && held.by == by
            })
        };
        let Some(copy) = beside.filter(|copy| !is_lost && is_current(copy)) else {
            let held = Held {
                hold: hold.to_owned(),
                workload: self.workload.uid.clone(),
                version: self.workload.resource_version.clone(),
                by,
            };
            let mut changes =
                vec![(AnnotationKey::Held, Some(serde_json::json!(held).to_string()))];
            if is_lost {
                changes.push((AnnotationKey::Hold, Some(held.hold)));
                changes.extend(held.by.map(|by| (AnnotationKey::HeldBy, Some(by))));
            }
            return Some(on_workload(&changes));
        };
        let keeper = self.active_or_last()?;
        if !self.hold_copies().any(|(release, kept)| is_same(release, keeper) && kept == copy) {
            return Some(on_release(keeper, copy));
        }
        let (former, _) = self.hold_copies().find(|(release, _)| !is_same(release, keeper))?;
        Some(on_release(former, ""))
    }
}

fn on_release(release: &Release, copy: &str) -> Step {
    Step::Annotate {
        kind: RecordKind::Release,
        name: name(release).to_owned(),
        from: Precondition::of(&release.metadata),
        key: AnnotationKey::Held,
        value: copy.to_owned(),
    }
}
