//! Formats a reason's description and next steps, which `belay-api` defines.

use belay_api::{AnnotationPrefix, NamedValue, shell::quote, values::parse};
use jiff::Timestamp;

use super::{
    live::Live,
    obstacle::{TroubledPod, selected},
    pipeline,
    plan::{Destination, PlanError, RollbackRequest, way_back},
    summary::Summary,
};
use crate::read::{MigrationJob, Snapshot};

/// What a reason means, and what to do about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Explanation {
    sentence: &'static str,
    next_steps: &'static [&'static str],
}

/// Returns `None` for a reason that only a newer operator knows.
pub fn explain<T: NamedValue>(reason: &str) -> Option<Explanation> {
    parse::<T>(reason).ok().map(Explanation::of)
}

impl Explanation {
    pub fn of(reason: impl NamedValue) -> Self {
        Self { sentence: reason.describe(), next_steps: reason.next_steps() }
    }

    /// Returns the description as a clause: lower case, without the condition's status or a full
    /// stop.
    pub fn why(self) -> String {
        let mut clause = match self.sentence.split_once(": ") {
            Some(("True" | "False" | "Unknown", clause)) => clause,
            _ => self.sentence,
        }
        .trim_end_matches('.')
        .to_owned();
        let is_name = ["Belay", "GitHub", "Helm"].iter().any(|name| clause.starts_with(name));
        if let Some(first) = clause.get_mut(..1).filter(|_| !is_name) {
            first.make_ascii_lowercase();
        }
        clause
    }

    /// Returns the next steps that need no other name than the target's. `namespace` is set if commands
    /// need `-n`.
    pub fn commands(self, name: &str, namespace: Option<&str>) -> Vec<String> {
        self.commands_for(&Names { target: name, namespace, ..Names::default() })
    }

    /// Returns the next steps, without the commands that could not be pasted.
    pub fn commands_for(self, names: &Names<'_>) -> Vec<String> {
        let steps = self.next_steps.iter().flat_map(|step| names.fitting(step));
        steps.filter_map(|step| names.fill(step)).collect()
    }
}

/// Asks the code behind `rollback`, so that advice and verb cannot differ. What this user cannot read may
/// still be there.
pub fn can_roll_back(
    snapshot: &Snapshot,
    prefix: &AnnotationPrefix,
    to: &Destination,
    now: Timestamp,
) -> bool {
    let request = RollbackRequest { to, force: false, hold: false };
    let planned = match snapshot.workload() {
        _ if snapshot.is_from_pipeline(Some(prefix)) => {
            pipeline::plan(snapshot, prefix.clone(), &request).map(drop)
        }
        Some(workload) => {
            way_back(snapshot, &Live::of(workload, prefix), prefix, &request, now).map(drop)
        }
        None => return true,
    };
    matches!(planned, Ok(()) | Err(PlanError::Unknown(_)))
}

/// What the placeholders in next steps stand for. `None` if it is unknown or does not exist.
#[derive(Debug, Clone, Copy, Default)]
pub struct Names<'a> {
    pub target: &'a str,
    /// Set if commands need `-n`.
    pub namespace: Option<&'a str>,
    pub workload: Option<&'a str>,
    /// The tag that waits.
    pub candidate: Option<&'a str>,
    /// The tag that `hold` names, if a rollback can go there.
    pub held: Option<&'a str>,
    pub pod: Option<&'a TroubledPod>,
    pub job: Option<&'a MigrationJob>,
    /// What to do instead, if a plain `rollback` would be refused.
    pub no_rollback: Option<&'static str>,
    pub holder: Holder,
    /// Whether nothing is under way that could be watched.
    pub is_idle: bool,
}

/// Whose annotation `hold` a person must remove.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Holder {
    #[default]
    Workload,
    Namespace,
    Both,
}

const RESUME: &str = "kubectl release resume {t}";
const RESUME_ALL: &str = "kubectl release resume --all";
pub const NO_WAY_BACK: &str =
    "no Release is left to go back to: publish a release that corrects the cause";
const NO_DRIVER: &str =
    "roll back in your pipeline, or with `kubectl release rollback` and its --driver";

impl<'a> Names<'a> {
    pub fn of(
        snapshot: &'a Snapshot,
        prefix: &AnnotationPrefix,
        namespace: Option<&'a str>,
        now: Timestamp,
    ) -> Self {
        let (status, is_pipeline) = (snapshot.status(), snapshot.is_from_pipeline(Some(prefix)));
        let live = snapshot.workload().map(|workload| Live::of(workload, prefix));
        let can_go = |to| can_roll_back(snapshot, prefix, &to, now);
        let summary = Summary::of(status);
        let has_own_hold = live.as_ref().is_some_and(|live| live.is_held(prefix));
        let held = status.and_then(|status| status.hold.as_deref()).filter(|hold| *hold != "true");
        Self {
            target: &snapshot.name,
            namespace,
            workload: status.and_then(|status| Some(&*status.workload.as_ref()?.name)),
            candidate: status.and_then(selected).map(|one| &*one.tag),
            held: held.filter(|tag| can_go(Destination::Named((*tag).to_owned()))),
            pod: None,
            job: snapshot.job.as_ref(),
            no_rollback: if can_go(Destination::Latest) {
                (is_pipeline && snapshot.policies.items().is_empty()).then_some(NO_DRIVER)
            } else {
                Some(NO_WAY_BACK)
            },
            holder: match (snapshot.is_frozen && summary.stalled.is_none(), has_own_hold) {
                (false, _) => Holder::Workload,
                (true, false) => Holder::Namespace,
                (true, true) => Holder::Both,
            },
            is_idle: status.is_some() && summary.progressing.is_none() && summary.is_final(),
        }
    }

    /// Replaces a step that would not help this target with those that do.
    fn fitting(&self, step: &'static str) -> Vec<&'static str> {
        match (step, self.holder) {
            ("kubectl release rollback {t}", _) => vec![self.no_rollback.unwrap_or(step)],
            ("kubectl release status {t} -w", _) if self.is_idle => Vec::new(),
            (RESUME, Holder::Namespace) => vec![RESUME_ALL],
            (RESUME, Holder::Both) => vec![RESUME_ALL, RESUME],
            _ => vec![step],
        }
    }

    /// Fills in a step's placeholders. `None` if it is a command and a name is unknown.
    pub fn fill(&self, step: &str) -> Option<String> {
        if !step.starts_with("kubectl ") {
            return Some(step.to_owned());
        }
        let (mut words, mut previous) = (Vec::new(), "");
        for word in step.split(' ') {
            let mut namespace = self.namespace;
            let name = match (previous, word) {
                (_, "{t}") => self.target.to_owned(),
                (_, "WORKLOAD") => quote(self.workload?).into_owned(),
                (_, "POD") => self.pod?.line.name.clone(),
                (_, "JOB" | "job/JOB") => {
                    // Only the logs need a pod.
                    let job = self.job.filter(|job| job.has_pod || word == "JOB")?;
                    namespace = Some(&job.namespace);
                    word.replace("JOB", &job.name)
                }
                (_, "analysisruns" | "--all") => word.to_owned(),
                (option, "TAG") => {
                    namespace = None;
                    quote(if option == "--to" { self.held? } else { self.candidate? }).to_string()
                }
                _ => {
                    namespace = None;
                    word.to_owned()
                }
            };
            words.push(name);
            words.extend(namespace.map(|namespace| format!("-n {namespace}")));
            let container = self.pod.and_then(|pod| pod.container.as_ref());
            words.extend(container.filter(|_| word == "POD").map(|name| format!("-c {name}")));
            previous = word;
        }
        Some(words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use belay_api::reasons::{HeldReason, Rejection};
    use clap::Parser as _;
    use serde_json::json;

    use belay_api::target::StalledReason;

    use super::*;
    use crate::facts::pods::PodLine;

    /// Every command of the reference, as the reasons hold it.
    fn steps() -> Vec<String> {
        let page = belay_api::reference::conditions_page();
        assert!(!page.contains("what the message names"));
        let commands = page.split('`').filter(|code| code.starts_with("kubectl "));
        // A description mentions this one's column.
        let commands = commands.filter(|code| *code != "kubectl get releases");
        commands.map(|command| command.replace(" NAME", " {t}")).collect()
    }

    #[test]
    fn every_command_of_a_reason_can_be_pasted_or_is_left_out() {
        let pod = TroubledPod {
            line: PodLine::of(
                &serde_json::from_value(json!({"metadata": {"name": "api-7"}})).unwrap(),
            ),
            container: Some("main".to_owned()),
        };
        let job =
            MigrationJob { namespace: "pay".into(), name: "api-migrate-1".into(), has_pod: true };
        let few = Names { target: "api", namespace: Some("pay"), ..Names::default() };
        let all = Names {
            workload: Some("api-v2"),
            candidate: Some("v2"),
            held: Some("v1"),
            pod: Some(&pod),
            job: Some(&job),
            ..few
        };
        assert!(steps().len() > 50);
        for step in steps().into_iter().chain([RESUME_ALL.to_owned()]) {
            for command in [all.fill(&step).unwrap()].into_iter().chain(few.fill(&step)) {
                assert!(
                    !command.contains(|c: char| c.is_ascii_uppercase() || c == '{'),
                    "{command}"
                );
                assert!(command.contains(" -n pay"), "{command}");
                if command.starts_with("kubectl release ") {
                    crate::cli::Cli::try_parse_from(command.split(' ').skip(1)).unwrap();
                }
            }
        }
        let without_pod = MigrationJob { has_pod: false, ..job.clone() };
        let failed = Explanation::of(StalledReason::MigrationFailed);
        let commands = failed.commands_for(&Names { job: Some(&without_pod), ..few });
        assert_eq!(commands[0], "kubectl describe job api-migrate-1 -n pay");
        assert!(StalledReason::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
        assert!(Rejection::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
    }

    #[test]
    fn an_explanation_fits_into_a_sentence_about_one_target() {
        let hold = Explanation::of(HeldReason::OnHold);
        assert_eq!(hold.why(), "updates are on hold");
        assert_eq!(hold.commands("web", Some("pay")), ["kubectl release resume web -n pay"]);
        assert!(Explanation::of(StalledReason::RepositoryNotFound).why().starts_with("GitHub"));
        assert_eq!(explain::<HeldReason>("OfANewerOperator"), None);
    }
}
