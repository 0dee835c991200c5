//! Reads what the engine's rules need, asks it about each image and field, and reports its answers.

use belay_render_rules::{
    Apply, Decision, FieldDecision, FieldVerdict, Settings, Verdict, kept::KeptImage, memo::Memo,
};

use crate::{
    helm::{Invocation, Parent, ParseProblem},
    program::{
        Context, apply,
        approval::Unapproved,
        cli::Fields,
        fields::{Decided, Facts, may_be_a_job},
        followed::FollowedContainers,
        handover,
        hooks::Hooks,
        images::{ContainerIndex, Images, Verdicts},
        observe::{Observed, is_always_read, observe},
        way_back,
    },
    report::{Line, Report},
    scan::{Container, Manifest, Target},
};

/// The decisions of a run, and what they were made from.
pub(super) struct Decisions {
    /// One verdict per container of each workload.
    pub(super) images: Verdicts,
    pub(super) fields: Vec<Decided>,
    pub(super) kept: Vec<KeptImage>,
    /// One for each target of the manifest.
    pub(super) followed: Vec<FollowedContainers>,
    /// The comments to add, each with the index of its document.
    pub(super) memos: Vec<(usize, Memo)>,
    pub(super) observed: Observed,
    pub(super) settings: Settings,
}

pub(super) fn decide(
    context: &Context,
    manifest: &Manifest<'_>,
    is_helm_4: bool,
    report: &mut Report,
) -> Result<Decisions, String> {
    let cli = &context.cli;
    let mut settings = settings(context);
    let wanted = |target: &Target| !target.hook && !target.containers.is_empty();
    let named: Vec<&Target> =
        manifest.targets.iter().filter(|t| wanted(t) && t.name.is_some()).collect();
    let (mut live, mut method) = (Observed::default(), None);
    let reads_all = cli.keeps(Fields::All) && report.input.documents > 0;
    let reads = !cli.offline && (reads_all || named.iter().any(|target| is_always_read(target)));
    if reads {
        method = apply::known_method(context, manifest)?;
        live = observe(context, manifest, &named, report)?;
    } else if !cli.offline && cli.live.is_none() {
        live = without_workloads(context, manifest, is_helm_4, report)?;
    }
    settings.release.clone_from(&live.release);
    settings.release_namespace = context.parent.helm().map(|_| live.namespace.clone());
    settings.cluster_flags.clone_from(&live.cluster_flags);
    settings.hides_hooks = !is_helm_4
        && context.is_deploying()
        && !context.parent.helm().is_some_and(|helm| helm.no_hooks);
    let followed: Vec<_> = manifest
        .targets
        .iter()
        .map(|target| FollowedContainers::of(context, &live, target))
        .collect();
    let containers = Images { context, manifest, observed: &live, followed: &followed };
    let images = |settings: &Settings| {
        if cli.keeps(Fields::Image) { containers.decide(settings) } else { Vec::new() }
    };
    // Which images are kept does not depend on the apply method. Read the release record only if
    // another decision does.
    let server_side = Settings { apply: Apply::ServerSide, ..settings.clone() };
    let trial = images(&server_side);
    let (mut facts, has_failed) = (Facts::default(), failures(&trial, &[]).is_some());
    if (reads || live.connection.is_some()) && !has_failed {
        facts = Facts::read(context, manifest, &live, &containers.kept(&trial), &settings)?;
    }
    let decide = |settings: &Settings| facts.decide(context, &live, settings);
    let drops_container = |target: &&Target| {
        live.found(target).is_some_and(|found| handover::unrendered(target, found).next().is_some())
    };
    let hands_over = || {
        trial.iter().any(|(_, verdict)| verdict.is_accepted) || named.iter().any(drops_container)
    };
    if method.is_none()
        && (facts.has_shared_fields() || hands_over() || strips(&trial, &decide(&server_side)))
    {
        method = Some(apply::recorded_method(context, &live));
    }
    if let Some((method, from)) = method {
        settings.apply = method;
        report.apply = Some(apply::fact(method, &from));
    }
    let mut hooks = Hooks::default();
    if reads && (is_helm_4 || settings.apply == Apply::ServerSide) {
        hooks = Hooks::of(context, manifest, &live);
        settings.may_vanish = hooks.first.is_some() || live.is_any_being_deleted();
    }
    let (mut verdicts, mut fields) = (images(&settings), decide(&settings));
    facts.validate(context, &live, &settings, &mut fields);
    if context.parent.helm().is_some_and(Invocation::is_dry_run) {
        let secrets = fields.iter_mut().filter(|one| one.keeps_a_secret());
        secrets.for_each(|one| one.change(FieldVerdict::concealed));
    }
    let mut warnings = std::mem::take(&mut facts.warnings);
    warnings.extend(fields.iter().flat_map(|one| one.warnings(&settings)));
    // A job's image has a warning of its own, so it is merged only after the others are collected.
    merge_image_verdicts(manifest, &mut verdicts, &mut fields, false);
    let kept = if has_failed { Vec::new() } else { containers.kept(&verdicts) };
    let unapproved = Unapproved::read(&live, &kept);
    warnings.extend(kept.iter().filter_map(|image| image.warning(unapproved.of(image), &settings)));
    merge_image_verdicts(manifest, &mut verdicts, &mut fields, true);
    let mut memos = containers.memos(&verdicts);
    memos.extend(fields.iter().filter_map(|one| Some((one.at.0, one.verdict.memo.clone()?))));
    report.fields.extend(fields.iter().map(|one| one.line.clone()));
    report.notes.append(&mut facts.notes);
    drop(facts);
    if settings.apply == Apply::ServerSide {
        if let Some(hook) = hooks.first {
            report
                .notes
                .push(format!("nothing is stripped, because {hook} may run before Helm applies"));
        }
        if let Some(hook) = hooks.before_rollback.filter(|_| strips(&verdicts, &fields)) {
            warnings.push(format!(
                "{hook} runs before a rollback to this revision, which lacks the fields that belay \
                 strips. If that hook deletes their object, the rollback cannot create it again: \
                 then give belay --mode=preserve"
            ));
        }
    }
    for ((target, container), verdict) in &verdicts {
        let target = &manifest.targets[*target];
        let line = line(target, &target.containers[*container], &live, verdict);
        let subject = subject(target, &live);
        warnings.extend(verdict.notes.iter().map(|note| format!("{subject}: {note}")));
        if matches!(verdict.decision, Decision::Pass { warning: Some(_) }) && !verdict.is_accepted {
            report.alerts.push(line.sentence.clone());
        }
        report.decisions.push(line);
    }
    if let (None, Some(missing)) = (context.parent.helm(), live.missing_workload()) {
        // A program that embeds Helm is never visible, so `--strict` would refuse all its installs.
        let lines =
            if cli.strict && context.is_embedded() { &mut report.notes } else { &mut warnings };
        lines.push(format!(
            "warning: {missing} was not found, and no Helm is visible to confirm the place; \
             unless this is a first install, this may be the wrong namespace or cluster"
        ));
    }
    if let Some(helm) = context.parent.helm() {
        warnings.extend(helm.strays.iter().map(|flag| {
            format!(
                "Helm takes --{flag} out of another argument of its command line; write that \
                 argument with `=`, as in --post-renderer-args=-n"
            )
        }));
        warnings.extend(helm.problem.filter(|_| reads).map(ParseProblem::explained));
    }
    report.warn(warnings);
    Ok(Decisions { images: verdicts, fields, kept, followed, memos, observed: live, settings })
}

/// Connects for a chart without workloads, if the deployed revision or `--expect-server` matters.
/// Only that option turns a failure to connect into a failure of the run.
fn without_workloads(
    context: &Context,
    manifest: &Manifest<'_>,
    is_helm_4: bool,
    report: &mut Report,
) -> Result<Observed, String> {
    if context.is_deploying() && context.cli.expect_server.is_some() {
        return observe(context, manifest, &[], report);
    }
    let has_job = || manifest.documents.iter().any(|it| may_be_a_job(it.body(manifest.input)));
    let nothing = Observed::default();
    if way_back::matters(context, &nothing, is_helm_4) || context.is_deploying() && has_job() {
        return Ok(observe(context, manifest, &[], report).unwrap_or_else(Observed::unreachable));
    }
    Ok(nothing)
}

pub(super) fn strips(images: &Verdicts, fields: &[Decided]) -> bool {
    images.iter().any(|(_, verdict)| matches!(verdict.decision, Decision::Strip { .. }))
        || fields.iter().any(|one| one.verdict.decision == FieldDecision::Strip)
}

/// Merges a field verdict about a container's image (a hook's, for example) into that container's
/// verdict, where it replaces a pass. `of_jobs` selects the verdicts of that rule, or the others.
fn merge_image_verdicts(
    manifest: &Manifest<'_>,
    images: &mut Verdicts,
    fields: &mut Vec<Decided>,
    of_jobs: bool,
) {
    fields.retain(|field| {
        if field.verdict.container.is_some() != of_jobs || !field.verdict.decision.keeps() {
            return true;
        }
        let same = images.iter_mut().find(|((target, container), _)| {
            let target = &manifest.targets[*target];
            target.document == field.at.0
                && target.image_path(&target.containers[*container]) == field.at.1
        });
        let (Some((_, verdict)), Some(image)) = (same, field.verdict.live.as_str()) else {
            return true;
        };
        if matches!(verdict.decision, Decision::Pass { .. }) {
            verdict.sentence.clone_from(&field.line.sentence);
            verdict.decision = match field.verdict.decision {
                FieldDecision::Strip => Decision::Strip { image: image.to_owned() },
                _ => Decision::Preserve { image: image.to_owned() },
            };
        }
        false
    });
}

fn settings(context: &Context) -> Settings {
    let cli = &context.cli;
    let helm = context.parent.helm();
    Settings {
        mode: cli.mode.into(),
        apply: Apply::Unknown,
        force: helm.is_some_and(|helm| helm.force_replace),
        force_conflicts: helm.is_some_and(|helm| helm.force_conflicts),
        may_vanish: false,
        owners: cli.owner.clone(),
        keep_owners: cli.keep_owner.clone(),
        keep_fields: cli.keep_field.clone(),
        helm: match &context.parent {
            Parent::Other { program } => program.clone(),
            _ => "helm".to_owned(),
        },
        release: None,
        release_namespace: None,
        accept_repository: cli.accept_repository,
        accept_image: cli.accept_image,
        hides_hooks: false,
        take_ownership: helm.is_some_and(|helm| helm.take_ownership),
        offline: cli.offline,
        cluster_flags: String::new(),
    }
}

fn subject(target: &Target, observed: &Observed) -> String {
    let name = target.name.as_deref().unwrap_or("(no name)");
    format!("{} {}/{name}", target.kind, observed.namespace_of(target))
}

fn line(target: &Target, container: &Container, observed: &Observed, verdict: &Verdict) -> Line {
    Line {
        decision: (&verdict.decision).into(),
        kind: target.kind.to_string(),
        namespace: observed.namespace_of(target).to_owned(),
        name: target.name.clone().unwrap_or_default(),
        container: container.name.clone().unwrap_or_default(),
        list: container.list.as_str(),
        chart_image: container.image.clone(),
        live_image: verdict.decision.image().map(str::to_owned),
        sentence: verdict.sentence.clone(),
    }
}

/// Joins the messages of all failed verdicts. Containers that fail for the same cause share one
/// message.
pub(super) fn failures(
    verdicts: &[(ContainerIndex, Verdict)],
    fields: &[Decided],
) -> Option<String> {
    let mut lines: Vec<(&str, &str, usize)> = Vec::new();
    for (_, verdict) in verdicts {
        let Decision::Fail { why } = &verdict.decision else { continue };
        match lines.iter_mut().find(|(known, ..)| known == why) {
            Some((_, _, more)) => *more += 1,
            None => lines.push((why, &verdict.sentence, 0)),
        }
    }
    let summary = lines.iter().map(|(_, sentence, more)| match more {
        0 => (*sentence).to_owned(),
        1 => format!("{sentence} and 1 more container"),
        more => format!("{sentence} and {more} more containers"),
    });
    let failed = fields.iter().filter(|one| one.verdict.decision == FieldDecision::Fail);
    let summary =
        summary.chain(failed.map(|one| one.line.sentence.clone())).collect::<Vec<_>>().join("; ");
    (!summary.is_empty()).then_some(summary)
}
