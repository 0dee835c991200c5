//! The pause annotations of a ScaledObject, and who owns them.
//!
//! Users pause KEDA with the same annotations as Belay. Belay must remove its own pauses and never
//! theirs, so it tells them apart by their field manager.
//!
//! With each pause, Belay writes a *claim*: the annotations `pause-owner` and `pause-expires`,
//! which say whose pause it is and when it expires.

use std::collections::BTreeMap;

use belay_api::{
    NamedValue as _,
    annotations::{AnnotationKey, PauseMode},
};
use belay_engine::{
    observed::{ClaimFacts, PauseKey, PauseKind},
    settings::Settings,
    stored::pause_owner::PauseClaim,
};
use belay_ownership::{FieldPath, Identity, Ownership};
use kube::api::ObjectMeta;

/// The length to which the value of an annotation is truncated.
const MAX_VALUE: usize = 100;

const ALL_PAUSES: [PauseKind; 4] =
    [PauseKind::Paused, PauseKind::ScaleIn, PauseKind::ScaleOut, PauseKind::Replicas];

/// The pauses that prevent scaling in.
pub(crate) const SCALE_IN_PAUSES: [PauseKind; 3] =
    [PauseKind::Paused, PauseKind::ScaleIn, PauseKind::Replicas];

/// The annotation keys and the field manager that identify this operator's pauses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PauseKeys {
    /// The key of the annotation `pause-owner`, with its prefix.
    pub owner_key: String,
    /// The key of the annotation `pause-expires`, with its prefix.
    pub expires_key: String,
    /// The field manager that writes pauses.
    pub field_manager: String,
    /// The annotation keys with which an earlier operator marked its pauses.
    pub marks: Vec<String>,
}

impl PauseKeys {
    pub fn from_settings(settings: &Settings) -> Self {
        Self {
            owner_key: settings.prefix.key(AnnotationKey::PauseOwner),
            expires_key: settings.prefix.key(AnnotationKey::PauseExpires),
            field_manager: settings.pause_field_manager.clone(),
            marks: settings.pause_marks.clone(),
        }
    }

    /// Whether `key` is one of KEDA's or Belay's pause annotations.
    pub fn is_pause_key(&self, key: &str) -> bool {
        ALL_PAUSES.iter().any(|kind| kind.key() == key)
            || key == self.owner_key
            || key == self.expires_key
            || self.marks.iter().any(|mark| mark == key)
    }

    /// Returns the pause that Belay has claimed on a ScaledObject, or that an earlier operator
    /// left.
    ///
    /// Belay's annotations alone are not a claim: our field manager must own at least one of them.
    /// Someone who applies an old copy of the object writes them too, and only their manager can
    /// remove them. An earlier operator's mark counts whoever owns it.
    pub fn claim(&self, metadata: &ObjectMeta) -> Option<ClaimFacts> {
        let facts = self.read_annotations(metadata)?;
        if self.owns_any(metadata) || !facts.marks.is_empty() { Some(facts) } else { None }
    }

    /// Reads the claim's annotations, whoever owns them.
    pub(super) fn read_annotations(&self, metadata: &ObjectMeta) -> Option<ClaimFacts> {
        let annotations = metadata.annotations.as_ref()?;
        let marks: Vec<String> =
            self.marks.iter().filter(|mark| annotations.contains_key(*mark)).cloned().collect();

        let owned_keys = self.owned_keys(metadata);
        // The mode is that of the pause annotation which our field manager owns.
        let mode = [PauseMode::Full, PauseMode::ScaleIn].into_iter().find(|mode| {
            let Some(key) = PauseKind::from_mode(*mode).map(PauseKind::key) else { return false };
            annotations.contains_key(key) && owned_keys.iter().any(|owned| owned == key)
        });

        Some(ClaimFacts {
            scaled_object: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
            claim: annotations.get(&self.owner_key).and_then(|text| PauseClaim::parse(text).ok()),
            expires: annotations.get(&self.expires_key).and_then(|text| text.parse().ok()),
            mode,
            marks,
        })
    }

    /// Whether our field manager owns any pause annotation.
    pub(super) fn owns_any(&self, metadata: &ObjectMeta) -> bool {
        !self.owned_keys(metadata).is_empty()
    }

    /// Returns the claim annotations that remain although our field manager owns none of them.
    /// Either someone applied an old copy of the object, or the object lost its `managedFields`.
    /// Only in the second case is KEDA's annotation known to have no owner, and included.
    pub(super) fn left_over_keys(&self, metadata: &ObjectMeta) -> Vec<String> {
        let Some(annotations) = &metadata.annotations else { return Vec::new() };
        let mut keys = vec![self.owner_key.as_str(), self.expires_key.as_str()];
        keys.retain(|key| annotations.contains_key(*key));

        let has_no_managers = metadata.managed_fields.as_ref().is_none_or(Vec::is_empty);
        if has_no_managers && !keys.is_empty() {
            // Belay pauses only with these two annotations, so KEDA's others are somebody else's.
            let modes = [PauseKind::Paused, PauseKind::ScaleIn].map(PauseKind::key);
            keys.extend(modes.into_iter().filter(|key| annotations.contains_key(*key)));
        }
        keys.into_iter().map(ToOwned::to_owned).collect()
    }

    /// Returns the keys of the pause annotations that our field manager owns, alone or with others.
    ///
    /// Operators with another annotation prefix use the same manager name. If the entry owns only
    /// another prefix's `pause-owner`, the whole pause belongs to that operator.
    fn owned_keys(&self, metadata: &ObjectMeta) -> Vec<String> {
        let entries = metadata.managed_fields.as_deref().unwrap_or_default();
        // Few objects have an entry of our manager, so skip decoding the others.
        let our_entries: Vec<_> = entries
            .iter()
            .filter(|entry| entry.manager.as_ref() == Some(&self.field_manager))
            .cloned()
            .collect();
        if our_entries.is_empty() {
            return Vec::new();
        }

        let ownership = Ownership::decode(&our_entries);
        let Some(entry) = ownership.entry(&Identity::applier(&self.field_manager)) else {
            return Vec::new();
        };

        let annotation_keys = metadata.annotations.iter().flat_map(BTreeMap::keys);
        let owner_keys: Vec<_> = annotation_keys
            .filter(|key| is_pause_owner_key(key) && entry.has(&annotation_path(key)))
            .collect();
        let is_of_another_operator =
            !owner_keys.is_empty() && !owner_keys.contains(&&self.owner_key);
        if is_of_another_operator {
            return Vec::new();
        }

        let keda_keys = ALL_PAUSES.map(PauseKind::key);
        let keys =
            keda_keys.into_iter().chain([self.owner_key.as_str(), self.expires_key.as_str()]);
        keys.filter(|key| entry.has(&annotation_path(key))).map(ToOwned::to_owned).collect()
    }

    /// Returns KEDA's pause annotations on a ScaledObject, with their ownership.
    pub(crate) fn pauses(&self, metadata: &ObjectMeta) -> Vec<PauseKey> {
        let Some(annotations) = &metadata.annotations else { return Vec::new() };
        if !ALL_PAUSES.iter().any(|kind| annotations.contains_key(kind.key())) {
            return Vec::new();
        }

        let entries = metadata.managed_fields.as_deref().unwrap_or_default();
        let ownership = Ownership::decode(entries);
        let our_identity = Identity::applier(&self.field_manager);
        // A manager whose entry cannot be decoded may own any annotation.
        let has_unknown_owners = !ownership.undecodable().is_empty();

        let mut pauses = Vec::new();
        for kind in ALL_PAUSES {
            let Some(value) = annotations.get(kind.key()) else { continue };
            let owners = ownership.at(&annotation_path(kind.key())).owners;
            let is_ours = owners.iter().any(|owner| *owner.entry.identity() == our_identity);
            let has_other_owner =
                owners.iter().any(|owner| *owner.entry.identity() != our_identity);
            pauses.push(PauseKey {
                kind,
                value: belay_api::limits::clip(value, MAX_VALUE),
                is_ours,
                // An annotation without any owner counts as someone else's too.
                is_owned_by_others: !is_ours || has_other_owner || has_unknown_owners,
            });
        }
        pauses
    }
}

/// Whether `key` is the annotation `pause-owner`, with any prefix.
fn is_pause_owner_key(key: &str) -> bool {
    key.strip_suffix(AnnotationKey::PauseOwner.as_str()).is_some_and(|prefix| prefix.ends_with('/'))
}

fn annotation_path(key: &str) -> FieldPath {
    FieldPath::of_fields(["metadata", "annotations", key])
}
