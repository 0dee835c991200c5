//! The rows of a timeline for a target's outages.

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release, ReleaseTarget, conditions::find, target::Note,
};
use belay_engine::{history::tag, stored::outage_log::LoggedOutage};
use kube::ResourceExt as _;

use crate::facts::timeline::TimelineRow;

/// The event of such a row.
pub const OUTAGE: &str = "outage";

/// The row for an outage that still lasts. The status has the latest cause, and has it first.
pub fn current_row(target: &ReleaseTarget) -> Option<TimelineRow> {
    let note = find(&target.status.as_ref()?.conditions, Note::Outage.as_str())?;
    Some(TimelineRow {
        time: note.last_transition_time.0,
        namespace: target.namespace().unwrap_or_default(),
        target: Some(target.name_any()),
        event: OUTAGE,
        note: Some(note.message.clone()),
        object: format!("releasetarget.belay.dev/{}", target.name_any()),
        ..TimelineRow::default()
    })
}

/// The rows for the outages that began while this Release was active, and have ended.
pub fn ended_rows(release: &Release, prefix: &AnnotationPrefix) -> Vec<TimelineRow> {
    let logged = LoggedOutage::all_from_release(release, prefix).into_iter();
    let to_row = |outage: LoggedOutage| TimelineRow {
        time: outage.start,
        until: outage.end,
        namespace: release.namespace().unwrap_or_default(),
        target: Some(release.spec.config.target_name.clone()),
        event: OUTAGE,
        version: Some(tag(release).to_owned()),
        note: Some(outage.cause),
        object: format!("release.belay.dev/{}", release.name_any()),
        ..TimelineRow::default()
    };
    logged.filter(|outage| outage.end.is_some()).map(to_row).collect()
}
