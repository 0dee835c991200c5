//! The objects that a watch has delivered, but that cannot be read.
//!
//! Such an object is not deleted: a Release may carry a block. So the stores keep what they have of
//! it, and its target is stalled until somebody corrects or deletes it.
//!
//! This happens because the API server accepts a few values that Belay cannot parse, such as the
//! time `11:45:00:123Z`.

use std::collections::HashMap;

use belay_adapters::cluster::watch::Unreadable;
use belay_api::{
    AnnotationPrefix, ReleaseTarget,
    limits::{ITEM_MESSAGE, clip},
};
use belay_engine::workload::WorkloadObject;
use serde_json::{Value, json};

use super::{Contents, Kind, Object, Stores, Workload};
use crate::key::{NamespacedName, TargetId};

#[derive(Default)]
pub(super) struct UnreadableObjects(HashMap<(Kind, NamespacedName), Entry>);

struct Entry {
    target: TargetId,
    /// Names the object, and says why it cannot be read.
    message: String,
}

impl Contents {
    /// Describes the unreadable objects of a target and of the rest of its group, whose Releases
    /// decide for all members.
    pub(super) fn unreadable_objects(&self, target: &TargetId) -> Vec<String> {
        if self.unreadable.0.is_empty() {
            return Vec::new();
        }

        let members = self.target_and_peers(target);
        let entries = self.unreadable.0.values().filter(|entry| members.contains(&entry.target));
        let mut messages: Vec<_> = entries.map(|entry| entry.message.clone()).collect();
        messages.sort();
        messages
    }
}

impl Stores {
    /// Remembers an unreadable object, if it belongs to a target.
    pub(super) fn put_unreadable(&self, kind: Kind, object: &Unreadable) {
        let id = NamespacedName::from_metadata(&object.metadata);
        let stand_in = stand_in(kind, object);
        let Some(target) = find_target(kind, object, stand_in.as_ref(), &self.prefix) else {
            return self.forget_unreadable(kind, &id);
        };

        // This comes first, so that no plan takes the stand-in for the object.
        let why = clip(&object.describe(), ITEM_MESSAGE);
        let message = format!("the {kind} {} cannot be read: {why}", id.name);
        let entry = Entry { target: id.sibling(&target), message };
        let target = entry.target.clone();
        let earlier = self.contents().unreadable.0.insert((kind, id), entry);
        if let Some(stand_in) = stand_in {
            self.put(stand_in);
        }

        self.wake_group(&target);
        if let Some(earlier) = earlier.filter(|earlier| earlier.target != target) {
            self.wake_group(&earlier.target);
        }
    }

    /// Notes that an object is readable again, or gone. Call this after the stores have taken that
    /// in, so that no plan sees what they had before.
    pub(super) fn forget_unreadable(&self, kind: Kind, id: &NamespacedName) {
        let entry = self.contents().unreadable.0.remove(&(kind, id.clone()));
        if let Some(entry) = entry {
            self.wake_group(&entry.target);
        }
    }

    pub(super) fn unreadable_names(&self, kind: Kind) -> Vec<NamespacedName> {
        let contents = self.contents();
        let keys = contents.unreadable.0.keys().filter(|(other, _)| *other == kind);
        keys.map(|(_, id)| id.clone()).collect()
    }

    fn wake_group(&self, target: &TargetId) {
        for member in self.target_and_peers(target) {
            self.on_target_change(Some(member));
        }
    }
}

/// A stall needs a workload and a ReleaseTarget, so their metadata takes the place of either.
fn stand_in(kind: Kind, object: &Unreadable) -> Option<Object> {
    let metadata = object.metadata.clone();
    match kind {
        Kind::Workload(kind) => {
            Some(WorkloadObject::from_parts(kind, metadata, &Value::Null).into())
        }
        Kind::ReleaseTarget => {
            let text = json!({ "metadata": metadata }).to_string();
            serde_json::from_str::<ReleaseTarget>(&text).ok().map(Into::into)
        }
        _ => None,
    }
}

/// The name of the target that an object belongs to.
fn find_target(
    kind: Kind,
    object: &Unreadable,
    stand_in: Option<&Object>,
    prefix: &AnnotationPrefix,
) -> Option<String> {
    // A person's or a pipeline's object need not have Belay's label, so the field is asked.
    let field = |pointer| Some(object.json.pointer(pointer)?.as_str()?.to_owned());
    match kind {
        Kind::Workload(_) => {
            let Some(Object::Workload(workload)) = stand_in else { return None };
            Some(Workload::if_followed(workload, prefix)?.reports_to()?.name.to_string())
        }
        Kind::Release => field("/config/targetName"),
        Kind::Rollback => field("/spec/toReleaseRef/target"),
        Kind::Policy => field("/spec/targetName"),
        Kind::ReleaseTarget => object.metadata.name.clone(),
        Kind::AnalysisRun => {
            let mut owners = object.metadata.owner_references.iter().flatten();
            // A Release is named `TARGET-HASH`.
            let (target, _) =
                owners.find(|owner| owner.kind == "Release")?.name.rsplit_once('-')?;
            Some(target.to_owned())
        }
        // Of a ScaledObject, the stores read only the metadata anyway.
        Kind::ScaledObject | Kind::Node => None,
    }
}
