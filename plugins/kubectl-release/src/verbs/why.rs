//! `why`: shows each step of a target's update, and the first one at which it stops.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    target::{Note, TargetStatus, UpdateStep},
};
use belay_engine::{
    annotations,
    history::{last_activation, tag},
};
use belay_render_rules::review::Hint;
use clap::Args;
use serde_json::{Value, json};

use super::{owners::REPORT_VERSION, rows};
use crate::{
    Error, Exit, Session,
    cli::output::OutputArgs,
    facts::{
        automation::{self, Row},
        chain::{Chain, ChainInputs, chain},
        explanation::Names,
        helm::{Source, review},
        history,
        live::Live,
        obstacle::{TroubledPod, selection_note},
        pipeline,
        plan::followed,
        setup,
    },
    print::{Icon, Line, Paint, object},
    read::{Parts, Snapshot},
};

#[derive(Debug, Clone, Args)]
pub struct WhyArgs {
    /// Name of the target
    pub name: String,
    #[command(flatten)]
    pub output: OutputArgs,
}

pub async fn run(args: &WhyArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let parts = Parts {
        releases: true,
        rollbacks: true,
        replica_sets: true,
        pods: true,
        policies: true,
        helm: true,
        members: true,
        surroundings: true,
        lease: true,
        operator: true,
        ..Parts::default()
    };
    let snapshot = cluster.snapshot(&cluster.namespace, &args.name, parts).await;
    let (mut chain, mut rows) =
        if snapshot.is_from_pipeline(session.global.annotation_prefix.as_ref()) {
            (
                Chain { title: rows::title(&snapshot), ..Chain::default() },
                pipeline::rows(&snapshot, session.global.annotation_prefix.as_ref()),
            )
        } else {
            cluster.require_target(&snapshot, session.global.annotation_prefix.as_ref()).await?;
            (of(&snapshot, session), automation::rows(&snapshot))
        };
    chain.next.extend(rows::next(&rows, &snapshot, session));
    chain.cause = chain
        .cause
        .or_else(|| rows.iter().find(|row| row.icon == Icon::Bad).map(|row| row.text.clone()));
    let warning = |label, text| Row { label, icon: Icon::Warn, text, explanation: None };
    if let Some(hook) = skipped_hook(&snapshot, session) {
        rows.push(warning("Hook", hook.problem));
        chain.next.push(hook.fix);
    }
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
    let problems = setup::problems(&snapshot, snapshot.operator.items(), &prefix);
    for problem in problems.into_iter().filter(|problem| !problem.is_guess) {
        rows.push(warning("Setup", problem.message));
        chain.next.splice(..0, problem.fixes);
    }
    let schema = snapshot.status().and_then(history::newer_schema);
    rows.extend(schema.map(|text| warning("Schema", text.to_owned())));
    rows.extend(snapshot.left_behind.iter().map(|one| warning("Behind", one.to_string())));
    if let Some(outage) = snapshot.outage() {
        let (namespace, name, fact) = (&snapshot.namespace, &snapshot.name, &outage.fact);
        chain.title = format!("{namespace}/{name} is Unknown: {fact}.");
        chain.cause = Some(
            "no operator runs, so nothing moves and these steps may be out of date.".to_owned(),
        );
        chain.next = vec![outage.command.clone(), format!("kubectl release doctor -n {namespace}")];
        // Nobody has looked for a newer release.
        for link in chain.links.iter_mut().filter(|link| link.step == UpdateStep::Policy) {
            (link.icon, link.text) = (Icon::Warn, format!("when it last ran: {}", link.text));
        }
    }
    // The name `policy` is taken by the selection step.
    let name = |row: &Row| {
        if row.label == "Policy" { "trigger".to_owned() } else { row.label.to_lowercase() }
    };
    let links = chain.links.iter().map(|link| (link.step.to_string(), link.icon, &*link.text));
    let links: Vec<_> =
        links.chain(rows.iter().map(|row| (name(row), row.icon, &*row.text))).collect();
    match args.output.machine_format() {
        Some(format) => {
            let name = object::name("belay.dev/v1alpha1", "ReleaseTarget", &args.name);
            object::print(&report(&snapshot, &chain, &links), &[name], format, session.out)?;
        }
        None => print(&snapshot, &chain, &links, session)?,
    }
    snapshot.lease.unchecked().try_for_each(|line| session.out.note(line))?;
    Ok(Exit::Done)
}

fn of(snapshot: &Snapshot, session: &Session<'_>) -> Chain {
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
    let live = snapshot.workload().map(|workload| Live::of(workload, &prefix));
    let status = snapshot.status().cloned().unwrap_or_default();
    let containers =
        live.as_ref().map(|live| followed(snapshot, live, &prefix)).unwrap_or_default();
    let source = source(live.as_ref(), &status, &prefix);
    let troubled = TroubledPod::all(snapshot);
    let all: Vec<_> = snapshot.releases.values().collect();
    let rollback_cause = history::rollback_cause(snapshot);
    let tried = all.iter().copied().filter(|one| last_activation(one).is_some());
    let tried: Vec<_> = tried.map(tag).collect();
    let is_observed = live.as_ref().is_some_and(|live| live.is_observed(&prefix));
    let end_observing = status.workload.as_ref().filter(|_| is_observed).map(|workload| {
        let key = prefix.key(AnnotationKey::Mode);
        let kind = workload.kind.to_lowercase();
        format!("kubectl annotate -n {} {kind}/{} {key}-", snapshot.namespace, workload.name)
    });
    let created = |one: &Release| Some(one.metadata.creation_timestamp.as_ref()?.0);
    let stored: Vec<_> = all.iter().filter_map(|one| Some((tag(one), created(one)?))).collect();
    let namespace = session.global.cluster.namespace.as_deref().filter(|name| !name.is_empty());
    let inputs = ChainInputs {
        namespace: &snapshot.namespace,
        name: &snapshot.name,
        status: &status,
        live: live.as_ref(),
        followed: &containers,
        active: snapshot.active_release(),
        source: &source,
        trouble: troubled.first(),
        names: Names::of(snapshot, &prefix, namespace, session.out.now()),
        stored: &stored,
        rollback_cause: rollback_cause.as_deref(),
        tried: &tried,
        end_observing: end_observing.as_deref(),
        now: session.out.now(),
    };
    let mut chain = chain(&inputs);
    // Do not suggest the command that the user has just run.
    chain.next.retain(|command| !command.starts_with("kubectl release why "));
    chain
}

fn skipped_hook(snapshot: &Snapshot, session: &Session<'_>) -> Option<Hint> {
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
    let live = Live::of(snapshot.workload()?, &prefix);
    let source = Source::of(&live, &snapshot.helm);
    review::skipped_hook(&source, &live, &prefix)
}

/// Describes the release source: `GitHub acme/web, range ^1.9`.
fn source(
    live: Option<&Live>,
    status: &TargetStatus,
    prefix: &belay_api::AnnotationPrefix,
) -> String {
    let Some(live) = live else { return "the workload could not be read".to_owned() };
    let value_of = |annotation| live.annotation(prefix, annotation);
    let mut text = match value_of(AnnotationKey::Repo) {
        Some(repo) => annotations::Source::describe(repo),
        None => "not followed any more".to_owned(),
    };
    if let Some(range) = value_of(AnnotationKey::Range) {
        text = format!("{text}, range {range}");
    }
    // The operator notes every other derived form. Candidates show that it has read the source.
    let has_note = selection_note(status, Note::TagFormDerived).is_some();
    if !has_note && !status.candidates.is_empty() && value_of(AnnotationKey::TagTemplate).is_none()
    {
        text.push_str(", image tag {version}");
    }
    text
}

fn print(
    snapshot: &Snapshot,
    chain: &Chain,
    links: &[(String, Icon, &str)],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let out = &mut *session.out;
    out.line(Line::from((Paint::Bold, chain.title.as_str())).plain(" Chain:").hanging(0))?;
    for (name, icon, fact) in links {
        let sign = Line::new().plain(" ").icon(*icon, "");
        let text = Line::new().plain(format!(" {name:<8} "));
        let paint = match icon {
            Icon::None => Paint::Dim,
            _ => Paint::Plain,
        };
        out.line(sign.and(text).with(paint, *fact).hanging(12))?;
    }
    if let Some(cause) = &chain.cause {
        out.line(Line::from(format!("Cause:  {cause}")).hanging(8))?;
    }
    let mut label = "Next:   ";
    for next in &chain.next {
        out.line(Line::from(format!("{label}{next}")).hanging(8))?;
        label = "        ";
    }
    for (what, why) in [
        ("the workload", snapshot.workload.why()),
        ("its Releases", snapshot.releases.why()),
        ("its pods", snapshot.pods.why().filter(|_| snapshot.target().is_some())),
        ("its policies", snapshot.policies.why()),
    ] {
        if let Some(why) = why {
            out.note(format!("note: {what} could not be read: {}", why.describe()))?;
        }
    }
    Ok(())
}

fn report(snapshot: &Snapshot, chain: &Chain, links: &[(String, Icon, &str)]) -> Value {
    let links = links.iter().map(|(name, icon, text)| {
        let state = match icon {
            Icon::Good => "good",
            Icon::Bad => "broken",
            Icon::Busy => "busy",
            Icon::Idle => "held",
            Icon::Warn => "unknown",
            Icon::None => "not-reached",
        };
        json!({ "name": name, "state": state, "text": text })
    });
    json!({
        "apiVersion": REPORT_VERSION,
        "kind": "Why",
        "namespace": snapshot.namespace,
        "name": snapshot.name,
        "title": chain.title,
        "links": links.collect::<Vec<_>>(),
        "cause": chain.cause,
        "next": chain.next,
    })
}
