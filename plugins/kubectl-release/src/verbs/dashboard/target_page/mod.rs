//! The page of one target. It presents the same diagnosis, timeline and owners as the verbs, and
//! offers the actions that make sense now. Each submodule fills in one section of the page.

mod details;
mod diagnosis;
mod events;
mod offers;
mod owners;
mod pods;
mod said;
mod versions;

use askama::Template;
use belay_api::{AnnotationPrefix, target::StalledReason};
use belay_engine::annotations::Source;

use self::{
    details::KeyFact, diagnosis::DiagnosisText, events::TimelineEvent, owners::OwnerRow,
    pods::PodGroup, said::Said, versions::WaitingVersion,
};
use super::{
    action::{Action, ActionVerb, Button},
    html::tone,
    permissions::Permissions,
};
use crate::{
    facts::{
        automation,
        changes::Changes,
        diagnosis::Diagnosis,
        explanation::{can_roll_back, lacks_driver},
        last_lines::LastLines,
        live::LiveContainer,
        pipeline::{self, ListedPipeline},
        plan::Destination,
        snapshot::{NamespacedName, Snapshot},
        state::State,
    },
    print::Icon,
    verbs::{display::DisplayOptions, status::TargetView},
};

#[derive(Template)]
#[template(path = "target.html")]
pub(super) struct TargetPage {
    target: NamespacedName,
    state: Badge,
    buttons: Vec<Button>,
    /// Why buttons are missing, if the person lacks a permission.
    lack_of_rights: Option<String>,
    /// What could not be read.
    notices: Vec<String>,
    /// `None` for a target that a pipeline deploys.
    diagnosis: Option<DiagnosisText>,
    /// The waiting version that the diagnosis is about. It is not among `versions`.
    diagnosed_version: Option<WaitingVersion>,
    changes: Option<Changes>,
    last_lines: Option<LastLines>,
    remarks: Vec<Badge>,
    details: Vec<KeyFact>,
    versions: Vec<WaitingVersion>,
    pods: Vec<PodGroup>,
    events: Vec<TimelineEvent>,
    owners: Vec<OwnerRow>,
}

impl askama::filters::HtmlSafe for TargetPage {}

/// Text with the colour and symbol of a state.
struct Badge {
    tone: &'static str,
    text: String,
}

impl Badge {
    fn new(icon: Icon, text: impl Into<String>) -> Self {
        Self { tone: tone(icon), text: text.into() }
    }
}

impl From<State> for Badge {
    fn from(state: State) -> Self {
        Self::new(state.icon(), state.label())
    }
}

impl From<&automation::Row> for Badge {
    fn from(row: &automation::Row) -> Self {
        Self::new(row.icon, format!("{}: {}", row.label, row.text))
    }
}

/// What the parts of the page are made from.
struct PageInputs<'a> {
    snapshot: &'a Snapshot,
    prefix: AnnotationPrefix,
    /// What `status` derives from the same snapshot.
    view: TargetView<'a>,
    permissions: Permissions,
    options: &'a DisplayOptions,
}

impl TargetPage {
    /// Without `permissions`, the page has no buttons.
    pub(super) fn new(
        snapshot: &Snapshot,
        permissions: Option<Permissions>,
        options: &DisplayOptions,
    ) -> Self {
        let prefix = snapshot.prefix(options.prefix_flag.as_ref());
        let view = TargetView::new(snapshot, Some(&prefix));
        let has_workload = snapshot.workload().is_some() && snapshot.target().is_some();
        let lack_of_rights = permissions.and_then(|known| known.describe_lack(has_workload));
        let permissions = permissions.unwrap_or_default();
        let inputs = PageInputs { snapshot, prefix, view, permissions, options };

        let mut page = Self {
            target: inputs.target_id(),
            state: State::Unknown.into(),
            buttons: inputs.buttons(),
            lack_of_rights,
            notices: inputs.notices(),
            diagnosis: None,
            diagnosed_version: None,
            changes: None,
            last_lines: None,
            remarks: Vec::new(),
            details: inputs.details(),
            versions: inputs.waiting_versions(),
            pods: inputs.pods(),
            events: Vec::new(),
            owners: inputs.owners(),
        };

        // A target that a pipeline deploys has no ReleaseTarget, and so no diagnosis.
        if snapshot.target().is_none() {
            let rows = pipeline::rows(snapshot, Some(&inputs.prefix));
            page.remarks.push(Badge::new(Icon::Idle, "A pipeline deploys this target."));
            page.remarks.extend(rows.iter().map(Badge::from));
            if let Some(listed) = ListedPipeline::from_snapshot(snapshot, &inputs.prefix) {
                page.state = listed.assessment.state.into();
            }
            page.events = inputs.events(&Said::default());
            return page;
        }

        let diagnosis = Diagnosis::new(snapshot, &inputs.prefix, options.now);
        let assessment = inputs.view.assess(options.now);
        page.state = assessment.state.into();
        page.changes.clone_from(&diagnosis.changes);
        page.last_lines = LastLines::find(snapshot, &inputs.prefix, options.now);

        let said = &mut Said::default();
        let text = inputs.diagnosis_text(&diagnosis, &assessment, said);
        page.diagnosed_version = page.take_version(text.version.as_deref());
        page.remarks = inputs.remarks(&diagnosis, &assessment, &text, said);
        page.remarks.extend(automation::rows(snapshot).iter().map(Badge::from));
        page.events = inputs.events(said);
        page.diagnosis = Some(text);

        if assessment.state.is_about_pods() {
            page.remove_green();
        }
        page
    }

    fn take_version(&mut self, tag: Option<&str>) -> Option<WaitingVersion> {
        let index = self.versions.iter().position(|version| Some(&*version.tag) == tag)?;
        Some(self.versions.remove(index))
    }

    /// While pods fail or are missing, a green mark would be taken for an all-clear.
    fn remove_green(&mut self) {
        let events = self.events.iter_mut().map(|event| &mut event.action);
        let pods = self.pods.iter_mut().flat_map(|group| &mut group.pods).map(|pod| &mut pod.state);
        for badge in events.chain(pods).chain(&mut self.remarks) {
            if badge.tone == tone(Icon::Good) {
                badge.tone = tone(Icon::Idle);
            }
        }
    }
}

impl PageInputs<'_> {
    fn target_id(&self) -> NamespacedName {
        NamespacedName {
            namespace: self.snapshot.namespace.clone(),
            name: self.snapshot.name.clone(),
        }
    }

    fn source(&self) -> Option<Source> {
        self.view.live.as_ref()?.source(&self.prefix)
    }

    /// Returns the first of the containers that Belay follows.
    fn first_container(&self) -> Option<&LiveContainer> {
        let names = &self.snapshot.status()?.containers;
        self.view.live.as_ref()?.followed(names, &self.prefix).into_iter().next()
    }

    fn button(&self, verb: ActionVerb, version: Option<&str>) -> Option<Button> {
        if !self.permissions.allow(verb) || !self.can_succeed(verb, version) {
            return None;
        }
        // Belay cannot hold a target that a pipeline deploys.
        let offers_hold = self.permissions.allow(ActionVerb::Hold)
            && self.snapshot.target().is_some()
            && self.view.live.as_ref().is_some_and(|live| !live.is_held(&self.prefix));
        let version = version.map(str::to_owned);
        let target = self.target_id();
        Some(
            Action { verb, target, version, offers_hold, force: false, reason: String::new() }
                .button(),
        )
    }

    fn rollback_button(&self, version: Option<&str>) -> Option<Button> {
        // The page has no way to ask for a driver, so the button could only fail.
        if lacks_driver(self.snapshot, &self.prefix) {
            return None;
        }

        let button = self.button(ActionVerb::Rollback, version)?;
        let destination = match version {
            Some(version) => Destination::Named(version.to_owned()),
            None => Destination::LastHealthy,
        };
        can_roll_back(self.snapshot, &self.prefix, &destination, self.options.now).then_some(button)
    }

    fn buttons(&self) -> Vec<Button> {
        let mut buttons = Vec::new();
        if let Some(live) = &self.view.live
            && self.snapshot.target().is_some()
        {
            let is_held = live.is_held(&self.prefix);
            let stall = self.view.summary.stalled.as_ref().and_then(|stall| stall.reason);
            // `resume` also takes the image back after a person has changed it.
            if is_held || stall == Some(StalledReason::ChangedByPerson) {
                buttons.extend(self.button(ActionVerb::Resume, None));
            }
            if !is_held {
                buttons.extend(self.button(ActionVerb::Hold, None));
            }
            buttons.extend(self.button(ActionVerb::Deploy, None));
        }
        buttons.extend(self.rollback_button(None));
        buttons
    }

    fn notices(&self) -> Vec<String> {
        let snapshot = self.snapshot;
        let parts = [
            ("The workload", snapshot.workload.unknown_reason()),
            ("Releases", snapshot.releases.unknown_reason()),
            ("Rollbacks", snapshot.rollbacks.unknown_reason()),
            ("Policies", snapshot.policies.unknown_reason()),
            ("Pods", snapshot.pods.unknown_reason()),
            ("ReplicaSets", snapshot.replica_sets.unknown_reason()),
        ];

        let mut notices: Vec<_> = snapshot.lease.notes_on_failed_reads().collect();
        for (part, why) in parts {
            if let Some(why) = why
                && why.should_report()
            {
                notices.push(format!("{part} could not be read: {}", why.describe()));
            }
        }
        for why in &snapshot.parse_errors {
            notices.push(format!("An object cannot be parsed: {why}"));
        }
        notices
    }
}

#[cfg(test)]
pub(super) mod tests;
