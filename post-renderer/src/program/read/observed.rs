//! The live workloads and Helm's records, as they were read.

use std::collections::BTreeMap;

use belay_api::{NamedValue as _, annotations::AnnotationKey};
use belay_connect::file;
use belay_render_rules::{ApplyMode, history::History, record::Record};
use jiff::Timestamp;

use crate::{
    cluster::{
        FetchedObject, LiveWorkload, NamedRecord, ObjectRef, Records, WorkloadKey, WorkloadRead,
    },
    scan::{Object, ScannedWorkload, WorkloadKind},
};

/// Whether a workload is read in every run. Belay follows a CronJob only as a member of a group, so
/// charts without groups need no request, and no permission, for their CronJobs.
pub(crate) fn is_always_read(target: &ScannedWorkload) -> bool {
    target.kind != WorkloadKind::CronJob
        || target.annotations.contains_key(AnnotationKey::Group.as_str())
}

/// How Helm will apply the manifests.
pub(crate) struct DetectedApply {
    pub(crate) method: ApplyMode,
    /// How that is known, or why it is not.
    pub(crate) source: String,
}

pub(crate) struct Observed {
    /// The namespace for documents that do not set one.
    pub(crate) namespace: String,
    pub(crate) release: Option<String>,
    /// What `kubectl` needs to reach the same cluster.
    pub(crate) cluster_flags: String,
    /// When the cluster was read, if it was.
    pub(crate) time: Option<Timestamp>,
    /// Absent if no workload was asked for.
    pub(crate) apply: Option<DetectedApply>,
    pub(crate) workloads: BTreeMap<WorkloadKey, WorkloadRead>,
    /// With `--fields all`, every rendered object except hooks, paired with its live object.
    pub(crate) all: Vec<(Object, Option<FetchedObject>)>,
    /// Helm's records of the release, or the reason why they are unknown.
    pub(crate) records: Result<Records, String>,
}

impl Default for Observed {
    fn default() -> Self {
        Self {
            namespace: String::new(),
            release: None,
            cluster_flags: String::new(),
            time: None,
            apply: None,
            workloads: BTreeMap::new(),
            all: Vec::new(),
            records: Err("--live has no release record".to_owned()),
        }
    }
}

impl Observed {
    pub(crate) fn namespace_of<'a>(&'a self, target: &'a ScannedWorkload) -> &'a str {
        match target.namespace.as_deref() {
            None | Some("") => &self.namespace,
            Some(namespace) => namespace,
        }
    }

    pub(crate) fn key(&self, target: &ScannedWorkload) -> Option<WorkloadKey> {
        let name = target.name.as_deref()?;
        Some(WorkloadKey::new(target.kind, self.namespace_of(target), name))
    }

    pub(crate) fn reference<'a>(&'a self, object: &'a Object) -> ObjectRef<'a> {
        ObjectRef::of(&object.value, &self.namespace)
    }

    /// The workloads that exist.
    pub(crate) fn live_workloads(&self) -> impl Iterator<Item = &LiveWorkload> {
        self.workloads.values().flatten().flatten()
    }

    /// Whether a workload could not be read. The run then fails, so any further request would only
    /// delay its error.
    pub(crate) fn has_failed_read(&self) -> bool {
        self.workloads.values().any(Result::is_err)
    }

    /// Whether a live object is about to disappear.
    pub(crate) fn is_any_being_deleted(&self) -> bool {
        let mut others = self.all.iter().filter_map(|(_, live)| live.as_ref());
        self.live_workloads().any(|workload| workload.is_being_deleted)
            || others.any(|live| !live.value["metadata"]["deletionTimestamp"].is_null())
    }

    /// Whether the release is known to have no record, as before its first install.
    pub(crate) fn is_new(&self) -> bool {
        self.records.as_ref().is_ok_and(|records| records.current.is_empty())
    }

    /// Returns the newest record, or the reason why it is unknown.
    pub(crate) fn newest_record(&self) -> Result<&NamedRecord, String> {
        let release = self.release.as_deref().unwrap_or_default();
        let newest = self.records.as_ref()?.current.first();
        newest.ok_or_else(|| format!("the release {release} has no record"))
    }

    /// Returns the record that Helm diffs against.
    pub(crate) fn deployed_record(&self) -> Option<&Record> {
        let deployed = self.records.as_ref().ok()?.current.last()?;
        Some(&deployed.record)
    }

    /// Parses the documents that `wanted` accepts, in the revision that Helm diffs against and then
    /// in a failed one after it.
    pub(crate) fn history(&self, wanted: impl Fn(&str) -> bool) -> Result<History, String> {
        self.newest_record()?;
        let records = self.records.as_ref()?.current.iter().rev();
        Ok(self.parse(records.map(|named| &named.record), wanted))
    }

    pub(crate) fn parse<'r>(
        &self,
        records: impl IntoIterator<Item = &'r Record>,
        wanted: impl Fn(&str) -> bool,
    ) -> History {
        History::new(&self.namespace, records.into_iter().cloned(), |document| {
            if !wanted(document) {
                return Vec::new();
            }
            file::objects(document.as_bytes()).unwrap_or_default()
        })
    }
}
