//! The page of one target. It presents the diagnosis, timeline and owners of the verbs, and offers
//! the actions that make sense now.

use std::collections::BTreeMap;

use askama::Template;
use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    conditions::find,
    target::{Attention, CandidateStatus, Gate, StalledReason, UpdateStep},
};
use belay_engine::{annotations::Source, history::tag, slim::Pod};
use belay_ownership::Ownership;
use kube::ResourceExt as _;

use super::{
    action::{Action, Button, Verb},
    html::{Moment, icon_of, tone, without_command},
    links::{TargetId, VersionLinks, web_link},
};
use crate::{
    facts::{
        automation,
        diagnosis::{Diagnosis, Origin, Severity},
        explanation::can_roll_back,
        history::actor,
        live::{self, Live, LiveContainer},
        obstacle::{Reverted, is_block, outside_range},
        pipeline,
        plan::{Destination, active, running},
        pods::PodLine,
        summary::Summary,
        timeline::{Change, timeline},
    },
    print::Icon,
    read::{Snapshot, lease::Outage},
    verbs::{
        owners::{looks_like, writes},
        status::{Options, TargetView},
    },
};

#[derive(Template)]
#[template(path = "target.html")]
pub(super) struct TargetPage {
    target: TargetId,
    state: Badge,
    buttons: Vec<Button>,
    outages: Vec<Outage>,
    /// What could not be read.
    notices: Vec<String>,
    /// `None` for a target that a pipeline deploys.
    verdict: Option<Verdict>,
    remarks: Vec<Badge>,
    details: Vec<Detail>,
    versions: Vec<WaitingVersion>,
    pods: Vec<PodGroup>,
    events: Vec<Event>,
    owners: Vec<Owner>,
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

/// The diagnosis in words.
struct Verdict {
    heading: Badge,
    sentences: Vec<String>,
    steps: Vec<Step>,
}

struct Step {
    text: String,
    is_command: bool,
}

struct Detail {
    label: &'static str,
    value: String,
    note: String,
}

struct WaitingVersion {
    tag: String,
    gate: Badge,
    message: String,
    notes: Option<String>,
    comparison: Option<String>,
    buttons: Vec<Button>,
}

/// The pods that run one version.
struct PodGroup {
    version: String,
    pods: Vec<PodRow>,
}

struct PodRow {
    name: String,
    state: Badge,
    info: String,
}

struct Event {
    what: Badge,
    version: Option<String>,
    by: Option<String>,
    note: Option<String>,
    link: Option<String>,
    time: Moment,
    button: Option<Button>,
}

struct Owner {
    manager: String,
    /// How it writes, and which tool it seems to be.
    kind: String,
    summary: String,
    fields: Vec<String>,
}

/// What the parts of the page are made from.
struct Subject<'a> {
    snapshot: &'a Snapshot,
    prefix: AnnotationPrefix,
    live: Option<Live>,
    can_act: bool,
    options: &'a Options,
}

impl TargetPage {
    pub(super) fn new(snapshot: &Snapshot, can_act: bool, options: &Options) -> Self {
        let prefix = snapshot.prefix(options.prefix.as_ref());
        let live = snapshot.workload().map(|workload| Live::of(workload, &prefix));
        let subject = Subject { snapshot, prefix, live, can_act, options };

        let mut page = Self {
            target: subject.id(),
            state: Badge::new(Icon::Idle, "Deployed by a pipeline"),
            buttons: subject.buttons(),
            outages: snapshot.outage().into_iter().cloned().collect(),
            notices: subject.notices(),
            verdict: None,
            remarks: Vec::new(),
            details: subject.details(),
            versions: subject.waiting_versions(),
            pods: subject.pods(),
            events: subject.events(),
            owners: subject.owners(),
        };
        let remark =
            |row: automation::Row| Badge::new(row.icon, format!("{}: {}", row.label, row.text));

        if snapshot.target().is_none() {
            page.remarks
                .extend(pipeline::rows(snapshot, Some(&subject.prefix)).into_iter().map(remark));
            return page;
        }

        let namespace = Some(snapshot.namespace.as_str());
        let diagnosis = Diagnosis::of(snapshot, &subject.prefix, namespace, options.now);
        let state = &diagnosis.state;
        page.state = match snapshot.outage() {
            Some(_) => Badge::new(Icon::Warn, "Unknown"),
            None => Badge::new(state.icon(), &state.word),
        };
        page.verdict = Some(subject.verdict(&diagnosis));
        page.remarks = subject.remarks(&diagnosis);
        page.remarks.extend(automation::rows(snapshot).into_iter().map(remark));
        page
    }
}

impl Subject<'_> {
    fn id(&self) -> TargetId {
        TargetId { namespace: self.snapshot.namespace.clone(), name: self.snapshot.name.clone() }
    }

    fn view(&self) -> TargetView<'_> {
        TargetView::of(self.snapshot, Some(&self.prefix))
    }

    fn annotation(&self, key: AnnotationKey) -> Option<&str> {
        self.live.as_ref()?.annotation(&self.prefix, key)
    }

    fn source(&self) -> Option<Source> {
        self.live.as_ref()?.source(&self.prefix)
    }

    fn first_container(&self) -> Option<&LiveContainer> {
        let names = &self.snapshot.status()?.containers;
        self.live.as_ref()?.followed(names, &self.prefix).into_iter().next()
    }

    fn button(&self, verb: Verb, version: Option<&str>) -> Option<Button> {
        let action = Action { verb, target: self.id(), version: version.map(str::to_owned) };
        self.can_act.then(|| action.button())
    }

    fn rollback_button(&self, version: Option<&str>) -> Option<Button> {
        let to = version.map_or(Destination::Latest, |version| Destination::Named(version.into()));
        let button = self.button(Verb::Rollback, version)?;
        can_roll_back(self.snapshot, &self.prefix, &to, self.options.now).then_some(button)
    }

    fn buttons(&self) -> Vec<Button> {
        let mut buttons = Vec::new();
        if let Some(live) = self.live.as_ref().filter(|_| self.snapshot.target().is_some()) {
            let is_held = live.is_held(&self.prefix);
            let stall = Summary::of(self.snapshot.status()).stalled.and_then(|stall| stall.reason);
            if is_held || stall == Some(StalledReason::ChangedByPerson) {
                buttons.extend(self.button(Verb::Resume, None));
            }
            if !is_held {
                buttons.extend(self.button(Verb::Hold, None));
            }
        }
        buttons.extend(self.rollback_button(None));
        buttons
    }

    fn notices(&self) -> Vec<String> {
        let snapshot = self.snapshot;
        let parts = [
            ("The workload", snapshot.workload.why()),
            ("Releases", snapshot.releases.why()),
            ("Rollbacks", snapshot.rollbacks.why()),
            ("Policies", snapshot.policies.why()),
            ("Pods", snapshot.pods.why()),
            ("ReplicaSets", snapshot.replica_sets.why()),
        ];

        let mut notices: Vec<_> = snapshot.lease.unchecked().collect();
        for (what, why) in parts {
            if let Some(why) = why.filter(|why| why.should_report()) {
                notices.push(format!("{what} could not be read: {}", why.describe()));
            }
        }
        notices
            .extend(snapshot.unread.iter().map(|why| format!("An object cannot be parsed: {why}")));
        notices
    }

    fn verdict(&self, diagnosis: &Diagnosis) -> Verdict {
        let steps =
            diagnosis.next.iter().filter(|step| !step.starts_with("kubectl release status "));
        let steps = steps.map(|step| Step {
            text: step.clone(),
            is_command: step.starts_with("kubectl ") || step.starts_with("helm "),
        });
        let steps = steps.collect();

        if self.snapshot.outage().is_some() {
            let heading = Badge::new(Icon::Warn, "The state is unknown");
            let sentence = format!("When an operator last ran, it was {}.", diagnosis.state.word);
            return Verdict { heading, sentences: vec![sentence], steps };
        }
        let Some(cause) = &diagnosis.cause else {
            let state = &diagnosis.state;
            let heading = if state.is_ready() { "Nothing needs a person" } else { &state.word };
            let heading = Badge::new(state.icon(), heading);
            return Verdict { heading, sentences: vec![state.sentence()], steps };
        };

        let icon = match cause.severity {
            Severity::Busy => Icon::Busy,
            Severity::Waiting => Icon::Idle,
            Severity::Unclear => Icon::Warn,
            Severity::Broken => Icon::Bad,
        };
        let heading = match &cause.origin {
            Origin::Candidate { tag, gate: Some(Gate::Approval) } => {
                Badge::new(Icon::Warn, format!("{tag} waits for an approval"))
            }
            Origin::Candidate { tag, .. } => Badge::new(icon, format!("{tag}: {}", cause.reason)),
            Origin::Rollback => Badge::new(icon, "The last update was rolled back"),
            Origin::Hold => Badge::new(icon, "Updates are on hold"),
            _ => Badge::new(icon, &cause.reason),
        };

        let mut sentences = Vec::new();
        // The heading and the steps say all about an approval.
        if !matches!(cause.origin, Origin::Candidate { gate: Some(Gate::Approval), .. }) {
            sentences.push(cause.text());
        }
        if diagnosis.state.progressing.is_some() {
            sentences.push(self.view().progress(self.options));
        } else {
            sentences.extend(cause.wait.clone());
        }
        sentences.retain(|sentence| *sentence != cause.reason);
        Verdict { heading, sentences, steps }
    }

    fn remarks(&self, diagnosis: &Diagnosis) -> Vec<Badge> {
        let snapshot = self.snapshot;
        let origin = diagnosis.cause.as_ref().map(|cause| &cause.origin);
        let reverted = snapshot.status().and_then(|status| Reverted::of(&snapshot.name, status));

        let mut warnings = Vec::new();
        warnings
            .extend(diagnosis.rolled_back.clone().filter(|_| origin != Some(&Origin::Rollback)));
        warnings.extend(reverted.map(|reverted| reverted.line));
        warnings.extend(diagnosis.setup_faults().map(|problem| problem.message.clone()));
        warnings.extend(snapshot.left_behind.iter().map(ToString::to_string));
        warnings.extend(self.view().stale_note());

        let mut remarks: Vec<_> =
            warnings.into_iter().map(|text| Badge::new(Icon::Warn, text)).collect();
        for remark in &diagnosis.remarks {
            let icon = if remark.is_warning { Icon::Warn } else { Icon::Idle };
            remarks.push(Badge::new(icon, remark.sentence()));
        }
        remarks
    }

    fn details(&self) -> Vec<Detail> {
        let mut details = Vec::new();
        let mut add = |label, value, note| details.push(Detail { label, value, note });

        let current = self.snapshot.status().and_then(|status| status.current.clone());
        if let Some(container) = self.first_container() {
            add("Version", container.tag(), container.image.clone());
        } else if let Some(current) = current {
            add("Version", current.tag.unwrap_or_default(), current.image.unwrap_or_default());
        }

        if let Some(live) = &self.live {
            let replicas = live.replicas;
            let value = if live.has_replicas() {
                format!("{} of {} available", replicas.available, replicas.wanted)
            } else {
                live.kind.clone()
            };
            add("Workload", value, live.resource.clone());
        }
        if let Some(repository) = self.annotation(AnnotationKey::Repo) {
            let range = self.annotation(AnnotationKey::Range).map(|range| format!("range {range}"));
            add("Source", Source::describe(repository), range.unwrap_or_default());
        }
        if let Some(container) = self.first_container() {
            let managers = container.managers().join(", ");
            let value = if managers.is_empty() { "nobody".to_owned() } else { managers };
            add("Owner of the image", value, format!("container {}", container.name));
        }
        if let Some(group) = &self.snapshot.group {
            add("Group", group.name.clone(), group.others(&self.snapshot.name).unwrap_or_default());
        }
        details
    }

    /// The newer versions that the target's settings do not rule out, and the highest one that only
    /// its range keeps out.
    fn waiting_versions(&self) -> Vec<WaitingVersion> {
        let Some(status) = self.snapshot.status() else { return Vec::new() };
        let links =
            VersionLinks::new(self.source().as_ref(), self.snapshot.releases.values().collect());
        let active_tag = active(self.snapshot).map(tag);
        let out_of_range =
            outside_range(status, self.live.as_ref(), &self.prefix).map(|(_, tag, _)| tag);

        let mut versions = Vec::new();
        for candidate in &status.candidates {
            let Some(gate) = candidate.gate() else { continue };
            let is_wanted = gate.known().is_none_or(|gate| gate.step() > Some(UpdateStep::Policy));
            if !is_wanted && out_of_range != Some(&candidate.tag) {
                continue;
            }

            let icon = match gate.known() {
                Some(gate) if is_block(gate) => Icon::Bad,
                Some(gate)
                    if matches!(gate.attention(), Attention::Requested | Attention::Needed) =>
                {
                    Icon::Warn
                }
                _ => Icon::Idle,
            };
            versions.push(WaitingVersion {
                tag: candidate.tag.clone(),
                gate: Badge::new(icon, gate.as_str()),
                message: without_command(candidate.message.as_deref().unwrap_or_default())
                    .to_owned(),
                notes: links.notes(&candidate.tag),
                comparison: active_tag.and_then(|from| links.comparison(from, &candidate.tag)),
                buttons: self.version_buttons(candidate),
            });
        }
        versions
    }

    fn version_buttons(&self, candidate: &CandidateStatus) -> Vec<Button> {
        let needs_approval = self.annotation(AnnotationKey::Approval).is_some();
        let verbs: &[Verb] = match candidate.known_gate() {
            Some(Gate::Approval) => &[Verb::Reject, Verb::Approve],
            Some(Gate::Hold) if needs_approval => &[Verb::Reject, Verb::Approve],
            Some(Gate::Window) => &[Verb::Reject, Verb::ApproveNow],
            Some(gate) if is_block(gate) => &[Verb::Resume],
            Some(Gate::Range) => &[],
            _ => &[Verb::Reject],
        };
        verbs.iter().filter_map(|verb| self.button(*verb, Some(&candidate.tag))).collect()
    }

    /// The pods by their version, with those of the workload's own version first.
    fn pods(&self) -> Vec<PodGroup> {
        let Some(followed) = self.first_container() else { return Vec::new() };
        let source = self.source();
        let version_of = |pod: &Pod| {
            let spec = pod.spec.as_ref()?;
            let mut containers =
                spec.containers.iter().chain(spec.init_containers.iter().flatten());
            let container = containers.find(|container| container.name == followed.name.name)?;
            Some(live::version(container.image.as_ref()?, source.as_ref()))
        };

        let mut by_version = BTreeMap::<String, Vec<PodRow>>::new();
        for pod in self.snapshot.pods.items() {
            let line = PodLine::of(pod);
            let state = Badge::new(line.icon, line.word);
            let row = PodRow { name: line.name, state, info: line.info };
            by_version.entry(version_of(pod).unwrap_or_default()).or_default().push(row);
        }

        let mut groups: Vec<_> =
            by_version.into_iter().map(|(version, pods)| PodGroup { version, pods }).collect();
        groups.sort_by_key(|group| group.version != followed.tag());
        groups
    }

    fn hold(&self) -> Option<Change> {
        let status = self.snapshot.status().filter(|status| status.hold.is_some())?;
        let since = find(&status.conditions, "Held")?.last_transition_time.0;
        let record = self.live.as_ref().and_then(|live| live.hold_record(&self.prefix));
        let TargetId { namespace, name } = self.id();
        Some(Change::of_hold(namespace, Some(name), record, since))
    }

    fn events(&self) -> Vec<Event> {
        let releases: Vec<_> = self.snapshot.releases.values().cloned().collect();
        let rollbacks: Vec<_> = self.snapshot.rollbacks.values().cloned().collect();
        let holds = self.hold().into_iter().collect();
        let changes = timeline(&releases, &rollbacks, holds, |_, _| self.prefix.clone());

        let mut seen = Vec::new();
        let mut events = Vec::new();
        for change in changes {
            // A version gets its button only at its newest event.
            let version = change.version.as_deref();
            let is_newest = version.is_some() && !seen.contains(&change.version);
            seen.push(change.version.clone());
            let is_running = version == Some(running(self.snapshot));

            let icon = match icon_of(change.paint()) {
                Icon::Good if !(is_newest && is_running) => Icon::Idle,
                icon => icon,
            };
            let mut words = change.event.replace('-', " ");
            if words.ends_with(" back") && version.is_some() {
                words.push_str(" to");
            }

            events.push(Event {
                what: Badge::new(icon, words),
                by: change.by.as_ref().map(|by| actor(by, version.unwrap_or_default())),
                link: change.url.as_deref().and_then(web_link),
                time: Moment::new(change.time, self.options),
                button: if is_newest && !is_running { self.rollback_button(version) } else { None },
                version: change.version,
                note: change.note,
            });
        }
        events
    }

    fn owners(&self) -> Vec<Owner> {
        let workload = self.snapshot.workload().filter(|_| self.snapshot.target().is_some());
        let Some(workload) = workload else { return Vec::new() };
        let ownership = Ownership::decode(workload.managed_fields());

        let mut owners = Vec::new();
        for entry in ownership.entries() {
            let paths = entry.paths();
            let mut kind =
                vec![looks_like(&entry), entry.operation().as_str(), entry.subresource()];
            kind.retain(|word| !word.is_empty());
            owners.push(Owner {
                manager: entry.manager().to_owned(),
                kind: kind.join(" · "),
                summary: writes(&paths),
                fields: paths.iter().map(ToString::to_string).collect(),
            });
        }
        owners
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rstest::rstest;
    use serde_json::{Value, from_value, json};

    use super::{super::html::render, *};
    use crate::{
        print::Style,
        read::{Fact, Object, Why},
    };

    const TIME: &str = "2026-01-01T00:00:00Z";

    pub(crate) fn options() -> Options {
        Options {
            now: TIME.parse().unwrap(),
            absolute_time: false,
            all_revisions: false,
            wide: false,
            namespace: None,
            prefix: None,
            style: Style::default(),
            columns: None,
        }
    }

    fn object<T: serde::de::DeserializeOwned>(value: Value) -> Object<T> {
        Object { value: from_value(value).unwrap(), raw: Value::Null }
    }

    /// A target with `text` wherever its users can write freely, and a version at `gate`.
    fn snapshot(text: &str, gate: &str) -> Snapshot {
        let target = json!({
            "metadata": { "name": "cart" },
            "status": {
                "containers": ["app"],
                "candidates": [{ "tag": text, "gate": gate, "message": text }],
                "conditions": [{
                    "type": "Ready", "status": "True", "reason": "Ready", "message": text,
                    "lastTransitionTime": TIME,
                }],
            },
        });
        let workload = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {
                "name": "cart",
                "annotations": { "belay.dev/repo": "acme/cart", "belay.dev/range": text },
                "managedFields": [{
                    "manager": text, "operation": "Update", "fieldsType": "FieldsV1",
                    "fieldsV1": { "f:spec": { "f:replicas": {} } },
                }],
            },
            "spec": { "template": { "spec": { "containers": [{ "name": "app", "image": text }] } } },
        });
        let release = json!({
            "metadata": { "name": "cart-1" },
            "config": { "targetName": "cart", "revisions": [
                { "name": "application", "id": "v1", "metadata": { "url": "javascript:run()" } },
            ] },
            "status": { "activations": [{ "ordinal": 1, "startTime": TIME, "initiator": text }] },
        });
        Snapshot {
            namespace: "shop".to_owned(),
            name: "cart".to_owned(),
            target: Fact::Known(Some(object(target))),
            workload: Fact::Known(Some(from_value(workload).unwrap())),
            releases: Fact::Known(vec![object(release)]),
            pods: Fact::Unknown(Why::Forbidden(text.to_owned())),
            ..Snapshot::default()
        }
    }

    fn html(snapshot: &Snapshot, can_act: bool) -> String {
        render(&TargetPage::new(snapshot, can_act, &options())).unwrap()
    }

    #[test]
    fn text_from_the_cluster_stays_text() {
        let html = html(&snapshot("\"><marquee>\u{202e}", "Approval"), true);

        assert!(
            html.contains("Pods could not be read: &#34;&#62;&#60;marquee&#62;\\u{202e}"),
            "{html}"
        );
        for harmful in ["<marquee", "\u{202e}", "javascript:"] {
            assert!(!html.contains(harmful), "{harmful} is in {html}");
        }
    }

    #[rstest]
    #[case("Approval", true, &["hold", "reject", "approve"])]
    #[case("Window", true, &["hold", "reject", "approve-now"])]
    #[case("Blocked", true, &["hold", "resume"])]
    #[case("Lower", true, &["hold"])]
    #[case("Approval", false, &[])]
    fn the_page_offers_the_actions_that_fit_the_gate(
        #[case] gate: &str,
        #[case] can_act: bool,
        #[case] expected: &[&str],
    ) {
        let html = html(&snapshot("v2", gate), can_act);

        let links = html.split("action?verb=").skip(1);
        let mut verbs: Vec<_> = links.filter_map(|link| link.split('&').next()).collect();
        // That button depends on the history, and not on a gate.
        verbs.retain(|verb| *verb != "rollback");
        assert_eq!(verbs, expected);
    }
}
