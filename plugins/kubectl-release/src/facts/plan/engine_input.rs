//! Converts a snapshot into the input of the operator's rules. What the plugin has not read, such
//! as the source and the pods, is unknown there.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::{
    group::{Group, Peer},
    observed::{
        Automation, Fact as EngineFact, Limitations, Neighbours, Observed, Registries,
        TargetRecord, WorkloadFacts,
    },
    settings::Settings,
};
use jiff::Timestamp;

use super::preview::RollbackPreviewError;
use crate::facts::{
    live::{LiveWorkload, parse_workload},
    obstacle::why_read_only,
    snapshot::{Fact, Snapshot, UnknownReason},
};

/// Returns the settings that the workload's operator is assumed to have.
pub(super) fn assumed_settings(
    snapshot: &Snapshot,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Settings {
    let is_listed = snapshot.status().and_then(why_read_only).is_none();
    Settings {
        prefix: prefix.clone(),
        field_manager: live.operator_manager.clone(),
        // Count `image-check: skip` as valid. Only the operator knows whether it permits that.
        image_check_skip: true,
        write_namespaces: if is_listed { None } else { Some(BTreeSet::new()) },
        ..Settings::default()
    }
}

/// Converts a snapshot into what the operator would observe. `members` are all targets of its
/// group.
///
/// The Rollbacks are an empty list, because the rules predict nothing while they are unknown. A
/// caller whose prediction depends on them fills them in.
pub(super) fn to_observed(
    snapshot: &Snapshot,
    members: &[Snapshot],
    prefix: &AnnotationPrefix,
    now: Timestamp,
) -> Result<Observed, RollbackPreviewError> {
    let object = match &snapshot.workload {
        Fact::Known(Some(object)) => object,
        Fact::Known(None) => {
            return Err(RollbackPreviewError::unknown("the workload is gone"));
        }
        Fact::Unknown(why) => return Err(RollbackPreviewError::unknown(why.describe())),
    };
    let releases = snapshot
        .releases
        .as_result()
        .map_err(|why| RollbackPreviewError::unknown(why.describe()))?;

    let release_key = prefix.key(AnnotationKey::Release);
    let facts = WorkloadFacts::from_object(&parse_workload(object), &release_key);
    let record = snapshot.target().map(|target| TargetRecord {
        uid: target.metadata.uid.clone().unwrap_or_default(),
        status: target.status.clone().unwrap_or_default(),
        sightings: None,
    });
    let releases = releases.iter().map(|release| release.value.clone().into()).collect();
    let peers = members.iter().filter_map(|member| to_peer(member, &release_key));
    let group = Group::new(peers.map(Into::into).collect()).into();
    // Only the operator knows `registry.allow`, so that check is left to it.
    let registries = Registries::Listed { forbidden_images: Vec::new() };

    Ok(Observed {
        namespace: snapshot.namespace.clone(),
        workload: EngineFact::known(Some(facts), now),
        target: EngineFact::known(record, now),
        releases: EngineFact::known(releases, now),
        rollbacks: EngineFact::known(Vec::new(), now),
        source: not_read(now),
        source_read: None,
        images: BTreeMap::new(),
        pods: not_read(now),
        scaler: None,
        claims: Vec::new(),
        pause_refused: None,
        digest_checks: BTreeMap::new(),
        neighbours: EngineFact::known(
            Neighbours { group, registries, ..Neighbours::default() },
            now,
        ),
        refused_apply: None,
        limitations: Limitations::default(),
        automation: Automation::default(),
    })
}

/// Converts a member of the group. Returns `None` if its workload is missing or could not be read.
fn to_peer(member: &Snapshot, release_key: &str) -> Option<Peer> {
    let facts = WorkloadFacts::from_object(&parse_workload(member.workload()?), release_key);
    let releases = member.releases.values().cloned().map(Into::into).collect();
    let no_rollbacks = std::iter::empty();
    Some(Peer::new(facts, member.status().cloned(), releases, no_rollbacks))
}

fn not_read<T>(now: Timestamp) -> EngineFact<T> {
    EngineFact::Unknown { reason: UnknownReason::NotAsked.describe().to_owned(), read: now }
}
