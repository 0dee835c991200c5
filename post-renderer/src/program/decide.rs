//! Reads what the engine's rules need, asks it about each image and field, and reports its answers.

use belay_engine::post_render::{
    self, Apply, Decision, FieldDecision, FieldVerdict, Live, Question, Role, Settings, Verdict,
    jobs::KeptImage,
};

use crate::{
    helm::{Invocation, Parent, ParseProblem},
    program::{
        Context, apply,
        cli::Fields,
        fields::{Decided, Facts},
        hooks::Hooks,
        observe::{Observed, is_always_read, observe},
    },
    report::{Line, Report},
    scan::{Container, Manifest, Target},
};

/// The index of a target, and of a container in it.
type ContainerIndex = (usize, usize);

type Images = Vec<(ContainerIndex, Verdict)>;

/// The decisions of a run, and what they were made from.
pub(super) struct Decisions {
    /// One verdict per container of each workload.
    pub(super) images: Images,
    pub(super) fields: Vec<Decided>,
    pub(super) kept: Vec<KeptImage>,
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
        settings.release.clone_from(&live.release);
        settings.release_namespace = context.parent.helm().map(|_| live.namespace.clone());
    }
    let images = |settings: &Settings| {
        if cli.keeps(Fields::Image) {
            image_verdicts(manifest, &live, settings)
        } else {
            Vec::new()
        }
    };
    // Which images are kept does not depend on the apply method. Read the release record only if
    // another decision does.
    let server_side = Settings { apply: Apply::ServerSide, ..settings.clone() };
    let trial = images(&server_side);
    let (mut facts, kept) = (Facts::default(), kept(manifest, &live, &trial));
    if reads && failures(&trial, &[]).is_none() {
        facts = Facts::read(context, manifest, &live, &kept, &settings)?;
    }
    let decide = |settings: &Settings| facts.decide(context, &live, settings);
    if method.is_none() && (facts.has_shared_fields() || strips(&trial, &decide(&server_side))) {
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
    warnings.extend(fields.iter().flat_map(Decided::warnings));
    merge_image_verdicts(manifest, &mut verdicts, &mut fields);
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
        if matches!(verdict.decision, Decision::Pass { warning: Some(_) }) {
            report.alerts.push(line.sentence.clone());
        }
        report.decisions.push(line);
    }
    if let (None, Some(missing)) = (context.parent.helm(), live.missing_workload()) {
        warnings.push(format!(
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
    Ok(Decisions { images: verdicts, fields, kept, observed: live, settings })
}

fn strips(images: &Images, fields: &[Decided]) -> bool {
    images.iter().any(|(_, verdict)| matches!(verdict.decision, Decision::Strip { .. }))
        || fields.iter().any(|one| one.verdict.decision == FieldDecision::Strip)
}

fn kept(manifest: &Manifest<'_>, observed: &Observed, images: &Images) -> Vec<KeptImage> {
    let kept = |((target, container), verdict): &(ContainerIndex, Verdict)| {
        let target = &manifest.targets[*target];
        Some(KeptImage {
            live: verdict.decision.image()?.to_owned(),
            chart: target.containers[*container].image.clone()?,
            workload: subject(target, observed),
            namespace: observed.namespace_of(target).to_owned(),
            container: target.containers[*container].name.clone()?,
        })
    };
    images.iter().filter_map(kept).collect()
}

/// Merges a field verdict about a container's image (a hook's, for example) into that container's
/// verdict, where it replaces a pass.
fn merge_image_verdicts(manifest: &Manifest<'_>, images: &mut Images, fields: &mut Vec<Decided>) {
    fields.retain(|field| {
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
        take_ownership: helm.is_some_and(|helm| helm.take_ownership),
        offline: cli.offline,
    }
}

fn image_verdicts(manifest: &Manifest<'_>, observed: &Observed, settings: &Settings) -> Images {
    let mut verdicts = Vec::new();
    let targets = manifest.targets.iter().enumerate();
    for (index, target) in targets.filter(|(_, target)| observed.covers(target)) {
        for (place, container) in target.containers.iter().enumerate() {
            let live = if target.hook || settings.offline {
                Live::NotFound
            } else {
                observed.live(target, container)
            };
            let question = Question {
                kind: target.kind.as_str(),
                namespace: observed.namespace_of(target),
                name: target.name.as_deref().unwrap_or("(no name)"),
                container: container.name.as_deref().unwrap_or("(no name)"),
                role: if target.hook { Role::Hook } else { Role::Workload },
                chart_image: container.image.as_deref(),
                has_image: container.has_image,
                chart_annotation: target.annotations.get("image").map(String::as_str),
                live,
            };
            verdicts.push(((index, place), post_render::decide(&question, settings)));
        }
    }
    verdicts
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
