//! `status NAME -w` and `--until`. A watch event only triggers a new snapshot, so the output never
//! mixes old and new state. If a watch is forbidden or ends, the target is polled every two
//! seconds.

use std::time::Duration;

use futures::{StreamExt as _, stream::BoxStream};
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::watcher;
use tokio::time::Instant;

use super::{
    PARTS,
    args::{StatusArgs, Until},
    awaited::Awaited,
    line, options, raw_target,
    refresh::{Rate, Refresh, Signal, Tick, changes},
    screen::Screen,
    view::TargetView,
    warn_unchecked,
};
use crate::{
    Cluster, Error, Exit, Session,
    cli::output::Format,
    error::Class,
    facts::{diagnosis::Diagnosis, summary::Summary},
    print::object,
    read::{Fact, Parts, Snapshot, api::kind_of, collect::selector_of, lease::Outage},
};

/// At most five frames a second.
const RATE: Rate = Rate { pace: Duration::from_millis(200), poll: 2 };

/// How long a wait gives the operator to notice a `resume`.
const RESUME_GRACE: Duration = Duration::from_secs(20);

/// How changes are shown.
enum Presentation {
    Frames(Screen),
    Lines(line::Lines),
    Json { last: Option<String> },
}

pub(super) async fn run(
    args: &StatusArgs,
    name: &str,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let namespace = cluster.namespace.clone();
    let parts = Parts { helm: false, group: args.awaited.is_some(), ..PARTS };
    let mut snapshot = cluster.snapshot(&namespace, name, parts).await;
    snapshot.required_target()?;
    warn_unchecked(&snapshot.lease, args, session)?;

    let mut presentation = match args.output.machine_format() {
        Some(Format::Json) => Presentation::Json { last: None },
        Some(_) => return Err(Error::usage("-w supports only -o json and -o wide")),
        None if session.out.terminal.stdout => Presentation::Frames(Screen::default()),
        None => Presentation::Lines(line::Lines::default()),
    };

    let prefix = session.global.annotation_prefix.as_ref();
    let mut awaited = Awaited::of(args, &TargetView::of(&snapshot, prefix))?;
    let signals = signals(&cluster, &namespace, name, &snapshot);
    let mut refresh = Refresh::new(signals, RATE, args.timeout);
    refresh.poll_if(snapshot.workload().is_none());

    let started = Instant::now();
    let mut last_read = started;
    let mut outage_notes: Vec<_> = snapshot.outage().into_iter().flat_map(Outage::notes).collect();
    let mut has_timed_out = false;

    loop {
        let view = TargetView::of(&snapshot, session.global.annotation_prefix.as_ref());
        let is_resuming = args.until != Some(Until::Held)
            && started.elapsed() < RESUME_GRACE
            && view.predates_resume(&cluster).await;
        let (verdict, why) = match &mut awaited {
            _ if is_resuming => (None, None),
            // Do not end on a status that describes a previous image.
            _ if view.stale_note().is_some() => (None, None),
            None => (verdict(&view.summary, args.until), None),
            Some(awaited) => match awaited.verdict(&view, Instant::now(), has_timed_out) {
                Some(Ok(())) => (Some(Exit::Done), None),
                Some(Err(why)) => (Some(Exit::Bad), Some(why)),
                None => (None, None),
            },
        };

        // Without an operator, success is unknown. It may only be restarting, so the wait goes on.
        let wants_verdict = args.until.is_some() || args.exit_code;
        let is_unknown = wants_verdict && snapshot.outage().is_some();
        let verdict = verdict.filter(|exit| *exit != Exit::Done || !is_unknown);
        if has_timed_out && verdict.is_none() {
            let diagnosis = view.diagnosis(&options(args, session));
            return Err(timed_out(args, &view, &diagnosis, awaited.as_ref()));
        }

        if verdict.is_some() && matches!(presentation, Presentation::Frames(_)) {
            // The final frame includes the parts that earlier frames skip, because its advice
            // depends on the other members and on a freeze.
            let parts = Parts { members: true, surroundings: true, rollbacks: true, ..PARTS };
            let whole = cluster.snapshot(&namespace, name, parts).await;
            if whole.target().is_some() {
                snapshot = whole;
            }
        }

        if !matches!(presentation, Presentation::Frames(_)) {
            outage_notes.drain(..).try_for_each(|line| session.out.note(line))?;
        }
        display(&mut presentation, &snapshot, verdict.is_some(), args, session)?;
        if let Some(exit) = verdict {
            why.into_iter().try_for_each(|why| session.out.note(why))?;
            return Ok(exit);
        }

        match refresh.next().await {
            Tick::Timeout => {
                has_timed_out = true;
                continue;
            }
            Tick::Interval => continue,
            // Usually it is enough to read the Lease. But no watch reports what happens to the
            // other members of a group, or that a Release has recorded the awaited digest as a
            // rebuild.
            Tick::Lease if snapshot.group.is_none() && awaited.is_none() => {
                let later = cluster.operators_of(snapshot.status()).await;
                outage_notes = snapshot.lease.update(later);
                continue;
            }
            Tick::Lease | Tick::Read => {}
        }

        refresh.throttle(last_read).await;
        last_read = Instant::now();
        let next = cluster.snapshot(&namespace, name, parts).await;
        match &next.target {
            Fact::Known(Some(_)) => {
                refresh.poll_if(next.workload().is_none());
                outage_notes = snapshot.lease.update(next.lease);
                snapshot = Snapshot { lease: snapshot.lease, ..next };
            }
            Fact::Known(None) => {
                return Err(Error::new(Class::NotFound, format!("{namespace}/{name} was deleted")));
            }
            // Keep the last snapshot until a read succeeds again.
            Fact::Unknown(_) => refresh.poll_if(true),
        }
    }
}

fn display(
    presentation: &mut Presentation,
    snapshot: &Snapshot,
    is_last: bool,
    args: &StatusArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let view = TargetView::of(snapshot, session.global.annotation_prefix.as_ref());
    let options = options(args, session);
    match presentation {
        Presentation::Frames(screen) => {
            let lines = view.lines(&options);
            if is_last {
                screen.finish(&lines, session.out)?;
            } else {
                screen.draw(&lines, session.out)?;
            }
        }
        Presentation::Lines(lines) => {
            if let Some(line) = lines.next(&view, &options) {
                session.out.line(line)?;
                session.out.flush()?;
            }
        }
        Presentation::Json { last } => {
            let text = object::compact(&raw_target(snapshot));
            if last.as_ref() != Some(&text) {
                session.out.raw(&text)?;
                session.out.flush()?;
                *last = Some(text);
            }
        }
    }
    Ok(())
}

/// Returns the exit code if the watch should end.
pub(super) fn verdict(summary: &Summary, until: Option<Until>) -> Option<Exit> {
    let bad = (summary.is_final() && summary.is_bad()).then_some(Exit::Bad);
    let is_held = summary.word == "Held" && summary.progressing.is_none();
    match until {
        None => bad.or_else(|| summary.is_final().then_some(Exit::Done)),
        Some(Until::Ready) if summary.is_ready() => Some(Exit::Done),
        // A held target does not become ready by itself.
        Some(Until::Ready) => bad.or_else(|| is_held.then_some(Exit::Bad)),
        Some(Until::Held) if is_held => Some(Exit::Done),
        Some(Until::RolledOut) if summary.is_rolled_out() => Some(Exit::Done),
        Some(Until::Held | Until::RolledOut) => bad,
    }
}

fn timed_out(
    args: &StatusArgs,
    view: &TargetView<'_>,
    diagnosis: &Diagnosis,
    awaited: Option<&Awaited>,
) -> Error {
    let Snapshot { namespace, name, .. } = view.snapshot;
    let outage = view.snapshot.outage();
    let word = if outage.is_some() { "Unknown" } else { &view.summary.word };
    let seconds = args.timeout.unwrap_or_default().as_secs();
    let running = view.status.current.as_ref().and_then(|current| current.tag.as_ref());
    let message = match args.awaited.as_ref().zip(running) {
        Some((awaited, running)) => {
            format!("waited {seconds}s for {awaited}; {namespace}/{name} is {word} at {running}")
        }
        None => format!("{namespace}/{name} is still {word} after {seconds}s"),
    };

    let cause = match (outage, awaited) {
        (Some(outage), _) => outage.fact.clone(),
        (None, Some(awaited)) => awaited.waits_for(view),
        (None, None) => match &diagnosis.cause {
            Some(cause) => cause.sentence(),
            None => diagnosis.state.sentence(),
        },
    };
    let error = Error::new(Class::Timeout, message);
    let error = if cause.is_empty() { error } else { error.cause(cause) };
    error.hint(format!("kubectl release why {name} -n {namespace}"))
}

/// Watches a target, its workload and its pods.
pub(crate) fn signals(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
    snapshot: &Snapshot,
) -> BoxStream<'static, Signal> {
    let named = |name: &str| watcher::Config::default().fields(&format!("metadata.name={name}"));
    let target = cluster.api(&kind_of::<belay_api::ReleaseTarget>(), Some(namespace));
    let mut streams = vec![changes(target, named(name))];
    if let Some(workload) = snapshot.workload() {
        let types = workload.types.clone().unwrap_or_default();
        let kind = snapshot.resource.clone().filter(|kind| kind.kind == types.kind);
        if let (Some(kind), Some(name)) = (kind, &workload.metadata.name) {
            streams.push(changes(cluster.api(&kind, Some(namespace)), named(name)));
        }
        if let Ok(selector) = selector_of(workload) {
            let config = watcher::Config::default().labels(&selector.to_string());
            streams.push(changes(cluster.api(&kind_of::<Pod>(), Some(namespace)), config));
        }
    }
    futures::stream::select_all(streams).boxed()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn summary(word: &str, progressing: Option<&str>) -> Summary {
        let condition = |kind: &str, status: &str, reason: &str| -> Value {
            json!({
                "type": kind, "status": status, "reason": reason, "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let mut conditions = vec![condition("Ready", "Unknown", word)];
        conditions.extend(progressing.map(|reason| condition("Progressing", "True", reason)));
        Summary::of(Some(&serde_json::from_value(json!({"conditions": conditions})).unwrap()))
    }

    #[rstest]
    #[case("Progressing", Some("Rolling"), None, None)]
    #[case("Ready", None, None, Some(Exit::Done))]
    #[case("Held", None, None, Some(Exit::Done))]
    #[case("Held", Some("Rolling"), None, None)]
    #[case("Stalled", None, None, Some(Exit::Bad))]
    #[case("Failed", None, Some(Until::Ready), Some(Exit::Bad))]
    #[case("Held", None, Some(Until::Ready), Some(Exit::Bad))]
    #[case("Ready", None, Some(Until::Held), None)]
    #[case("Held", None, Some(Until::Held), Some(Exit::Done))]
    #[case("Progressing", Some("Rolling"), Some(Until::RolledOut), None)]
    #[case("Progressing", Some("Baking"), Some(Until::RolledOut), Some(Exit::Done))]
    #[case("Progressing", Some("Baking"), Some(Until::Ready), None)]
    #[case("RolledBack", None, Some(Until::RolledOut), Some(Exit::Bad))]
    #[case("Unknown", None, None, None)]
    fn a_watch_ends_when_nothing_more_happens(
        #[case] word: &str,
        #[case] progressing: Option<&str>,
        #[case] until: Option<Until>,
        #[case] expected: Option<Exit>,
    ) {
        assert_eq!(verdict(&summary(word, progressing), until), expected);
    }
}
