//! Puts the decisions into the report, with the warnings that concern the whole run.

use belay_render_rules::{Applier, ApplyMode, ImageDecision, Settings, rollback::stripped_fields};

use super::Decisions;
use crate::{
    helm::ParseProblem,
    program::{
        cli::Fields,
        read::{DetectedApply, NamedRisk, Run},
    },
    report::{Advice, Fact, Line, Report},
};

impl Decisions<'_> {
    pub(super) fn add_to_report(&self, run: &Run<'_>, report: &mut Report) {
        self.report_apply_method(run, report);
        self.report_hooks(run, report);
        self.report_verdicts(run, report);
        warn_about_options(run, report);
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
            report.hint(describe_possible_deletion(run, hook));
            if self.strips() {
                report.notes.push(format!(
                    "{hook} counts as harmless. If it does delete a workload, give belay \
                     --mode=preserve"
                ));
            }
        }
        if let Some(NamedRisk { hook, .. }) = &run.hooks.before_rollback
            && self.strips()
        {
            let sentence = format!(
                "{hook} runs before a rollback to this revision, which lacks the fields that belay \
                 strips. If that hook deletes their object, the rollback cannot create it again: \
                 then give belay --mode=preserve"
            );
            report.advise(Advice { is_harmful: run.context.may_roll_back_on_failure(), sentence });
        }
    }

    fn report_verdicts(&self, run: &Run<'_>, report: &mut Report) {
        report.fields.extend(self.fields.iter().map(|field| field.line.clone()));
        for pod in &self.pods {
            let workload = pod.workload;
            for (container, verdict) in pod.containers() {
                report.warn(verdict.warnings.iter().map(|note| format!("{workload}: {note}")));
                // There is no warning for an accepted image, because the user has asked for it and
                // `--strict` must not refuse it.
                if let ImageDecision::Pass { warning: Some(warning) } = &verdict.decision
                    && !verdict.is_accepted
                {
                    let sentence = match run.settings.applier {
                        Applier::Helm => verdict.sentence.clone(),
                        Applier::Kubectl => {
                            format!("{workload}: {}: {warning}", container.full_name())
                        }
                    };
                    report.problems.warnings.push(sentence.into());
                }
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
/// a hook that counts as harmless deletes it.
fn describe_possible_deletion(run: &Run<'_>, hook: &str) -> Option<String> {
    let missing = run.non_hook_workloads().find(|workload| {
        workload.is_missing()
            && workload.revisions.last().is_some_and(|newest| {
                newest.record().has_failed() && !stripped_fields(*newest).is_empty()
            })
    })?;
    Some(format!(
        "{missing} is gone after a failed upgrade, and is created again. If {hook} has deleted it, \
         give belay --mode=preserve in every upgrade, or that will happen again"
    ))
}

/// Warns of options and command lines that may not do what their user thinks.
fn warn_about_options(run: &Run<'_>, report: &mut Report) {
    let Run { context, observed, settings, .. } = run;
    let has_read_objects = observed.apply.is_some();
    if !context.cli.keeps(Fields::All) && has_read_objects {
        if settings.keep_owners != Settings::default().keep_owners {
            report.warn(["--keep-owner has no effect without --fields all".to_owned()]);
        } else if !settings.keep_fields.is_empty() {
            report.warn(["--keep-field has no effect without --fields all".to_owned()]);
        }
    }

    if let Some(helm) = context.parent.helm() {
        report.warn(helm.accidental_flags.iter().map(|flag| {
            format!(
                "Helm takes --{flag} out of another argument of its command line; write that \
                 argument with `=`, as in --post-renderer-args=-n"
            )
        }));
        if has_read_objects {
            report.warn(helm.problem.map(ParseProblem::explain));
        }
    } else if let Some(missing) = run.non_hook_workloads().find(|workload| workload.is_missing())
        && context.cli.live.is_none()
    {
        // With `--live` there is no such doubt, because the workloads come from a file.
        let warning = match settings.applier {
            Applier::Helm => format!(
                "{missing} was not found, and no Helm is visible to confirm the place; unless \
                 this is a first install, this may be the wrong namespace or cluster"
            ),
            Applier::Kubectl => format!(
                "{missing} was not found; unless this is its first apply, this may be the wrong \
                 namespace or cluster"
            ),
        };
        // A program that embeds Helm is never visible, so `--strict` would refuse all its installs.
        if context.cli.strict && context.parent.embeds_helm() {
            report.notes.push(warning);
        } else {
            report.warn([warning]);
        }
    }
}
