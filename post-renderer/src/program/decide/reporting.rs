//! Puts the decisions into the report, with the warnings that concern the whole run.

use belay_render_rules::{
    ApplyMode, Settings,
    problem::{Harm, Problem, RollbackHarm, RollbackWay, RunHarm, RunWay, Way},
    rollback::stripped_fields,
};

use super::{Decisions, PodVerdicts};
use crate::{
    helm::ParseProblem,
    program::{
        cli::Fields,
        read::{DetectedApply, NamedRisk, Run},
    },
    report::{Fact, Line, Report},
};

impl Decisions<'_> {
    pub(super) fn add_to_report(&self, run: &Run<'_>, report: &mut Report) {
        self.report_apply_method(run, report);
        self.report_hooks(run, report);
        self.report_verdicts(run, report);
        warn_about_options(run, report);
        warn_about_place(run, report);
    }

    /// Reports how Helm applies.
    fn report_apply_method(&self, run: &Run<'_>, report: &mut Report) {
        if let Some(DetectedApply { method, source }) = &run.observed.apply {
            let word = match method {
                ApplyMode::ClientSide => Some("client-side"),
                ApplyMode::ServerSide => Some("server-side"),
                // If `belay` keeps no image and no field, an unknown method is not worth a line.
                ApplyMode::Unknown if self.kept.is_empty() && self.fields.is_empty() => None,
                ApplyMode::Unknown => Some("unknown"),
            };
            report.apply = word.map(|word| Fact::new(word, source));
        }
    }

    /// Reports what the hooks mean for stripping.
    fn report_hooks(&self, run: &Run<'_>, report: &mut Report) {
        if let Some(NamedRisk { hook, risk }) = &run.hooks.before_apply {
            report.notes.push(format!(
                "nothing is stripped, because {hook} may delete an object before Helm applies it: \
                 {risk}"
            ));
        }
        if let Some(hook) = &run.hooks.harmless {
            report.add_problems(find_possible_deletion(run, hook), run.wording());
            if self.strips() {
                report.notes.push(format!(
                    "belay strips fields, because it assumes that {hook} deletes no workload. If \
                     that is wrong, give belay --mode=preserve"
                ));
            }
        }
        if let Some(NamedRisk { hook, .. }) = &run.hooks.before_rollback
            && self.strips()
        {
            let harm = Harm::Rollback(RollbackHarm::EarlyHook { hook: hook.clone() });
            let problem = Problem::of_run(harm, vec![preserve_for(hook)]);
            let is_harmful = run.context.may_roll_back_on_failure();
            report.add_problems([Problem { is_harmful, ..problem }], run.wording());
        }
    }

    fn report_verdicts(&self, run: &Run<'_>, report: &mut Report) {
        report.fields.extend(self.fields.iter().map(|field| field.line.clone()));
        report.add_problems(self.pods.iter().flat_map(PodVerdicts::warnings), run.wording());

        for pod in &self.pods {
            let workload = pod.workload;
            for (container, verdict) in pod.containers() {
                report.decisions.push(Line {
                    decision: (&verdict.decision).into(),
                    kind: workload.scanned.kind.to_string(),
                    namespace: workload.namespace.to_owned(),
                    name: workload.scanned.name.clone().unwrap_or_default(),
                    container: container.name.clone().unwrap_or_default(),
                    list: container.list.as_str(),
                    chart_image: container.image.clone(),
                    live_image: verdict.decision.image().map(str::to_owned),
                    sentence: verdict.sentence.clone(),
                });
            }
        }
    }
}

/// Names the hook if a failed upgrade has left a workload missing, because that is what happens if
/// a hook deletes it against `belay`'s assumption.
fn find_possible_deletion(run: &Run<'_>, hook: &str) -> Option<Problem> {
    let missing = run.non_hook_workloads().find(|workload| {
        workload.is_missing()
            && workload.revisions.last().is_some_and(|newest| {
                newest.record().has_failed() && !stripped_fields(*newest).is_empty()
            })
    })?;
    let harm = Harm::Rollback(RollbackHarm::DeletedByHook);
    Some(Problem::new(missing.object_name(), harm, vec![preserve_for(hook)]))
}

fn preserve_for(hook: &str) -> Way {
    Way::Rollback(RollbackWay::PreserveForHook { hook: hook.to_owned() })
}

/// Warns of options and command lines that may not do what their user thinks.
fn warn_about_options(run: &Run<'_>, report: &mut Report) {
    let Run { context, observed, settings, .. } = run;
    let mut warn = |harm, way: Option<RunWay>| {
        let problem = Problem::of_run(Harm::Run(harm), Vec::from_iter(way.map(Way::Run)));
        report.add_problems([problem.harmful()], run.wording());
    };

    let has_read_objects = observed.apply.is_some();
    if !context.cli.keeps(Fields::All) && has_read_objects {
        if settings.keep_owners != Settings::default().keep_owners {
            warn(RunHarm::IdleOption { option: "--keep-owner" }, None);
        } else if !settings.keep_fields.is_empty() {
            warn(RunHarm::IdleOption { option: "--keep-field" }, None);
        }
    }

    let Some(helm) = context.parent.helm() else { return };
    for &flag in &helm.accidental_flags {
        warn(RunHarm::AccidentalFlag { flag }, Some(RunWay::JoinArgument));
    }
    if has_read_objects && let Some(problem) = helm.problem {
        let is_unknown_flag = matches!(problem, ParseProblem::UnknownFlag { .. });
        let harm = RunHarm::UnclearCommandLine { why: problem.to_string() };
        warn(harm, is_unknown_flag.then_some(RunWay::JoinUnknownFlag));
    }
}

/// Warns of a missing workload if no Helm confirms that `belay` looks in the right place.
fn warn_about_place(run: &Run<'_>, report: &mut Report) {
    let context = run.context;
    // With `--live` there is no such doubt, because the workloads come from a file.
    if context.parent.helm().is_some() || context.cli.live.is_some() {
        return;
    }
    let Some(missing) = run.non_hook_workloads().find(|workload| workload.is_missing()) else {
        return;
    };

    let ways = vec![Way::Run(RunWay::CorrectPlace)];
    let problem = Problem::new(missing.object_name(), Harm::Run(RunHarm::NotFound), ways);
    // A program that embeds Helm is never visible, so `--strict` would refuse all its installs.
    if context.cli.strict && context.parent.embeds_helm() {
        report.add_note(&problem, run.wording());
    } else {
        report.add_problems([problem.harmful()], run.wording());
    }
}
