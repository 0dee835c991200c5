//! The lines of `status` that give a problem's cause, its fix, and notes.

use belay_api::{
    reasons::TargetReadyReason,
    target::{Gate, ProgressingReason, StalledReason},
};

use super::view::{Options, TargetView, unknown};
use crate::{
    facts::{
        explanation::{Explanation, Names},
        obstacle::{
            Stuck, TroubledPod, is_listed, lead_with_next_command, outside_range, trouble, waiting,
        },
        setup,
    },
    print::{Line, Paint},
};

const NEW_RELEASE: &str = "publish a release that corrects the cause";

impl TargetView<'_> {
    /// Returns the cause and the suggested commands.
    pub(super) fn advice(&self, options: &Options) -> Vec<Line> {
        let summary = &self.summary;
        let namespace = options.namespace.as_deref();
        let name = &self.snapshot.name;
        let pods = TroubledPod::all(self.snapshot);
        let mut lines = Vec::new();
        let mut say = |label: &str, text: &str| {
            if !text.is_empty() {
                lines.push(options.line(label, text.into(), Line::new()));
            }
        };
        let explanation = match (&summary.stalled, summary.reason) {
            (Some(cause), _) => {
                say("Cause", &cause.message);
                let explanation = cause.reason.map(Explanation::of);
                if let Some(explanation) = explanation {
                    say("", &sentence(&explanation.why()));
                }
                explanation
            }
            (
                None,
                Some(
                    reason @ (TargetReadyReason::Failed
                    | TargetReadyReason::RolledBack
                    | TargetReadyReason::Held
                    | TargetReadyReason::Unknown),
                ),
            ) => {
                say("Cause", self.rollback_cause().as_ref().unwrap_or(&summary.message));
                Some(Explanation::of(reason))
            }
            (None, Some(TargetReadyReason::Progressing)) if summary.migrating().is_some() => {
                say("Migration", &summary.message);
                Some(Explanation::of(ProgressingReason::Migrating))
            }
            (None, Some(TargetReadyReason::Progressing)) => {
                let trouble = trouble(summary, pods.first());
                if let Some(cause) = &summary.progressing
                    && (trouble.is_some() || self.snapshot.pods.value().is_none())
                {
                    say("Cause", &cause.message);
                }
                trouble.map(|(_, explanation)| explanation)
            }
            (None, Some(TargetReadyReason::Ready | TargetReadyReason::Stalled) | None) => None,
        };
        let target = namespace.map_or_else(|| name.clone(), |ns| format!("{name} -n {ns}"));
        let names = Names {
            pod: pods.first(),
            ..Names::of(self.snapshot, &self.prefix, namespace, options.now)
        };
        let mut commands = explanation.map(|one| one.commands_for(&names)).unwrap_or_default();
        lead_with_next_command(&self.status, &mut commands);
        let problems = setup::problems(self.snapshot, self.snapshot.operator.items(), &self.prefix);
        for problem in problems.into_iter().filter(|problem| !problem.is_guess) {
            say("Setup", &problem.message);
            commands.splice(..0, problem.fixes);
        }
        // Do not suggest the command that the user has just run.
        let own = format!("kubectl release status {target}");
        commands.retain(|command| *command != own);
        let is_rolled_back = summary.reason == Some(TargetReadyReason::RolledBack);
        if is_rolled_back {
            let remedy = self.remedy().unwrap_or(NEW_RELEASE);
            commands = vec![remedy.to_owned()];
        }
        let migration_failed = (summary.stalled.as_ref())
            .is_some_and(|cause| cause.word.parse() == Ok(StalledReason::MigrationFailed));
        let is_news = summary.stalled.is_none();
        let stuck = Stuck::of(&self.status);
        let mut retry = stuck.as_ref().and_then(|stuck| stuck.retry(name, namespace));
        let offers_retry = retry.as_ref().is_some_and(|retry| commands.contains(retry));
        commands.retain(|command| Some(command) != retry.as_ref());
        retry = retry.filter(|_| is_news || migration_failed || offers_retry);
        if let Some(stuck) = stuck.filter(|_| is_news) {
            say("Newer", &stuck.line);
            if !stuck.is_blocked() {
                commands.extend(stuck.command(name, namespace));
            } else if commands.is_empty() {
                commands.push(NEW_RELEASE.to_owned());
            }
        }
        // A group's table shows this for every member.
        let has_table =
            self.snapshot.group.as_ref().is_some_and(|group| group.members.value().is_some());
        let waits = waiting(&self.status).filter(|_| summary.migrating().is_none() && !has_table);
        for (.., line) in waits.chain(outside_range(&self.status, self.live.as_ref(), &self.prefix))
        {
            say("Newer", &line);
        }
        for (gate, tag, _) in waiting(&self.status).filter(|(gate, ..)| *gate == Gate::Window) {
            let names = Names { candidate: Some(tag), ..names };
            say("Or now", &Explanation::of(gate).commands_for(&names).concat());
        }
        let mut label = if is_news && summary.migrating().is_some() { "Next" } else { "Fix" };
        for command in commands.iter().take(3) {
            say(label, command);
            label = "";
        }
        say("To retry", &retry.unwrap_or_default());
        if summary.is_bad() {
            let first = if is_rolled_back || migration_failed {
                format!("kubectl release history {target}")
            } else {
                format!("kubectl release owners {target} --path image")
            };
            let why = format!("kubectl release why {target}");
            let more: Vec<String> =
                [first, why].into_iter().filter(|one| !commands.contains(one)).collect();
            say("See", &more.join("        "));
        }
        lines
    }

    pub(super) fn notes(&self, options: &Options) -> Vec<Line> {
        let mut notes = Vec::new();
        for condition in self.status.conditions.iter().filter(|one| one.status == "True") {
            let Some(explanation) =
                condition.type_.parse().ok().filter(|note| is_listed(*note)).map(Explanation::of)
            else {
                continue;
            };
            // The cause has said it.
            if !condition.message.is_empty() && self.summary.message.ends_with(&condition.message) {
                continue;
            }
            let message =
                if condition.message.is_empty() { &explanation.why() } else { &condition.message };
            notes.push(Line::new().with(Paint::Warn, format!("{}: {message}", condition.type_)));
        }
        let behind = self.snapshot.left_behind.iter();
        notes.extend(behind.map(|one| Line::new().with(Paint::Warn, format!("LeftBehind: {one}"))));
        notes.extend(self.stale_note().map(|text| Line::new().with(Paint::Warn, text)));
        for (what, why) in [
            ("Releases", self.snapshot.releases.why()),
            ("pods", self.snapshot.pods.why()),
            ("ReplicaSets", self.snapshot.replica_sets.why()),
        ] {
            if let Some(why) = why.filter(|why| why.should_report()) {
                notes.push(Line::from(format!("{what}: ")).and(unknown(why.describe())));
            }
        }
        notes.into_iter().map(|note| options.line("Note", note, Line::new())).collect()
    }

    /// Returns a note if the operator has not processed the live image yet. Its status is stale
    /// until then.
    pub(super) fn stale_note(&self) -> Option<String> {
        let reported = self.status.current.as_ref()?.image.as_deref()?;
        let container = self.followed().into_iter().next()?;
        (container.image != reported).then(|| {
            format!(
                "the operator last saw {reported}; it has not processed {} yet",
                container.image
            )
        })
    }
}

fn sentence(explanation: &str) -> String {
    let mut chars = explanation.chars();
    match chars.next() {
        Some(first) => format!("{}{}.", first.to_uppercase(), chars.as_str()),
        None => String::new(),
    }
}
