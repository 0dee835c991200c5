//! Turns the input manifests into the output.

use std::{borrow::Cow, fs};

use belay_connect::error_chain;
use belay_engine::post_render::{
    self, Apply, Decision, FieldDecision, Live, Question, Role, Settings, Verdict, jobs::KeptImage,
};

use crate::{
    helm::{Command, DryRun, Invocation, Parent},
    program::{
        Context, apply,
        cli::Fields,
        fields::{Decided, Facts},
        observe::{Observed, is_always_read, observe},
    },
    report::{Line, Report, outcome_note},
    scan::{self, Container, Manifest, Target},
    splice::{self, Action, Edit},
    split, verify,
};

/// The output for a chart without documents. Helm 4 rejects empty output.
const NO_DOCUMENT: &[u8] = b"# belay: the chart renders no document\n";

pub(super) fn render<'i>(
    context: &Context,
    input: &'i [u8],
    report: &mut Report,
) -> Result<Cow<'i, [u8]>, String> {
    let manifest = scan::read(input, context.cli.annotation_prefix.as_str().to_owned())
        .map_err(|error| error_chain(&error))?;
    report.input.documents = split::count(&manifest.documents);
    report.input.workloads = manifest.targets.iter().filter(|one| is_always_read(one)).count();
    if input.trim_ascii().is_empty() && is_fed_by_helm_4(context) {
        // This is safe only because the chart has no documents. Output that is just a comment
        // deletes the whole release.
        return Ok(Cow::Borrowed(NO_DOCUMENT));
    }
    refuse_without_cluster(context)?;
    let (verdicts, fields) = verdicts(context, &manifest, report)?;
    if let Some(failures) = failures(&verdicts, &fields) {
        return Err(failures);
    }
    let images = verdicts.iter().filter_map(|((target, container), verdict)| {
        Some((Edit::image(&manifest, *target, *container, action(verdict)?), &verdict.sentence))
    });
    let others = fields.iter().filter_map(|one| Some((one.edit(&manifest)?, &one.line.sentence)));
    let (edits, sentences): (Vec<_>, Vec<_>) = images.chain(others).unzip();
    let advice = if fields.is_empty() { "" } else { "; --fields chooses which fields are edited" };
    let spliced = splice::apply(&manifest, &edits).map_err(|error| error_chain(&error) + advice)?;
    verify::check(&manifest, &edits, &spliced).map_err(|error| error_chain(&error) + advice)?;
    let notes = sentences.iter().zip(&spliced.outcomes);
    report.notes.extend(notes.filter_map(|(sentence, outcome)| outcome_note(sentence, *outcome)));
    let memos =
        fields.iter().filter_map(|one| Some((one.at.0, one.verdict.memo.as_ref()?.comment())));
    let (memos, mut output): (Vec<_>, _) = (memos.collect(), spliced.bytes);
    if !memos.is_empty() {
        let commented = splice::add_comments(&output, &memos);
        verify::same_values(&output, &commented).map_err(|error| error_chain(&error) + advice)?;
        output = commented.into();
    }
    // Borrowed output is the unchanged input.
    if let Cow::Owned(output) = &output {
        check_document_count(&manifest, output)?;
    }
    Ok(output)
}

/// Whether Helm 4 pipes its output directly to this process. In a script, empty input may come from
/// a failed step, and must stay empty so that Helm rejects it.
fn is_fed_by_helm_4(context: &Context) -> bool {
    let is_redirected = fs::metadata("/dev/stdin").is_ok_and(|stdin| stdin.is_file());
    let behind_script = context.parent.helm().is_some_and(|helm| helm.behind_script);
    context.environment.plugin_name.is_some() && !behind_script && !is_redirected
}

/// Joins the messages of all failed verdicts. Containers that fail for the same cause share one
/// message.
fn failures(verdicts: &[(ContainerIndex, Verdict)], fields: &[Decided]) -> Option<String> {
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

/// Checks the number of documents. `verify` already has, but losing all documents deletes the
/// release, which is the worst thing this program could do.
fn check_document_count(manifest: &Manifest<'_>, output: &[u8]) -> Result<(), String> {
    let (before, after) = (split::count(&manifest.documents), split::count(&split::split(output)));
    if before == after && before > 0 {
        return Ok(());
    }
    Err(format!("count the documents before writing them: {after}, where {before} came in"))
}

/// The index of a target, and of a container in it.
type ContainerIndex = (usize, usize);

type Images = Vec<(ContainerIndex, Verdict)>;

fn action(verdict: &Verdict) -> Option<Action<&str>> {
    match &verdict.decision {
        Decision::Preserve { image } => Some(Action::Preserve(image)),
        Decision::Strip { image } => Some(Action::Strip(image)),
        Decision::Pass { .. } | Decision::Fail { .. } => None,
    }
}

/// Rejects `--offline` and `--live` if Helm is about to write to a cluster, since it then needs the
/// current images.
fn refuse_without_cluster(context: &Context) -> Result<(), String> {
    let (option, harm) = match (context.cli.offline, &context.cli.live) {
        (false, None) => return Ok(()),
        (true, None) => ("--offline", "would put the chart's image back"),
        (false, Some(_)) => ("--live", "the file's images may be out of date"),
        (true, Some(_)) => {
            return Err("--offline ignores the objects of --live; leave one of them out".to_owned());
        }
    };
    match &context.parent {
        Parent::Helm(helm)
            if matches!(helm.command, Command::Upgrade | Command::Install)
                && helm.dry_run != Some(DryRun::Client) =>
        {
            Err(format!(
                "{option} is refused: this Helm is about to write to a cluster, and {harm}; leave \
                 {option} out, or add --dry-run=client to Helm"
            ))
        }
        _ => Ok(()),
    }
}

/// Returns one verdict per container of each workload, and the verdicts for other fields.
fn verdicts(
    context: &Context,
    manifest: &Manifest<'_>,
    report: &mut Report,
) -> Result<(Images, Vec<Decided>), String> {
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
    let mut facts = Facts::default();
    if reads && failures(&trial, &[]).is_none() {
        facts = Facts::read(context, manifest, &live, &kept(manifest, &live, &trial), &settings)?;
    }
    let decide = |settings: &Settings| facts.decide(context, &live, settings);
    if method.is_none() && (facts.has_shared_fields() || strips(&trial, &decide(&server_side))) {
        method = Some(apply::recorded_method(context, &live));
    }
    if let Some((method, from)) = method {
        settings.apply = method;
        report.apply = Some(apply::fact(method, &from));
    }
    let (mut verdicts, mut fields) = (images(&settings), decide(&settings));
    merge_image_verdicts(manifest, &mut verdicts, &mut fields);
    report.fields.extend(fields.iter().map(|one| one.line.clone()));
    report.notes.append(&mut facts.notes);
    let warnings: Vec<_> = fields.iter().filter_map(Decided::warning).collect();
    report.alerts.extend(warnings.first().map(|first| match warnings.len() {
        1 => first.clone(),
        count => format!("{first} (the report lists {count} such fields)"),
    }));
    report.notes.extend(warnings);
    for ((target, container), verdict) in &verdicts {
        let target = &manifest.targets[*target];
        report.decisions.push(line(target, &target.containers[*container], &live, verdict));
        report
            .notes
            .extend(verdict.notes.iter().map(|note| format!("{}: {note}", subject(target, &live))));
    }
    let overridden = verdicts.iter().find_map(|((target, _), verdict)| {
        let subject = subject(&manifest.targets[*target], &live);
        Some(format!("{subject}: {}", verdict.overridden.as_ref()?))
    });
    report.alerts.extend(overridden);
    if let (None, Some(missing)) = (context.parent.helm(), live.missing_workload()) {
        report.notes.push(format!(
            "warning: {missing} was not found, and no Helm is visible to confirm the place; \
             unless this is a first install, this may be the wrong namespace or cluster"
        ));
    }
    if let Some(helm) = context.parent.helm() {
        report.notes.extend(helm.strays.iter().map(|flag| {
            format!(
                "Helm takes --{flag} out of another argument of its command line; write that \
                 argument with `=`, as in --post-renderer-args=-n"
            )
        }));
        report.notes.extend(first_upgrade_note(helm, &settings, &verdicts));
    }
    Ok((verdicts, fields))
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

/// Warns that Helm's automatic rollback skips the post-renderer, so the revision it restores may
/// still have the chart's image.
fn first_upgrade_note(
    helm: &Invocation,
    settings: &Settings,
    verdicts: &[(ContainerIndex, Verdict)],
) -> Option<String> {
    let edits = verdicts.iter().any(|(_, verdict)| action(verdict).is_some());
    (helm.rollback_on_failure && edits && settings.apply == Apply::ServerSide).then(|| {
        "Helm rolls back on failure, without belay: if the revision before this one was made \
         without belay, that rollback conflicts too; make the first upgrade with belay without \
         --rollback-on-failure"
            .to_owned()
    })
}
