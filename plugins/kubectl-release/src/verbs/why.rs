//! `why`: shows each step of a target's update, and the first one at which it stops.

use belay_api::{AnnotationPrefix, target::Note};
use clap::Args;
use serde_json::{Value, json};

use super::{owners::REPORT_VERSION, rows};
use crate::{
    Error, Exit, Session,
    cli::output::OutputArgs,
    facts::{
        automation::{self, Row},
        chain::Chain,
        diagnosis::{Diagnosis, Retry},
        helm::{Source, review},
        live::Live,
        pipeline,
    },
    print::{Icon, Line, Paint, object},
    read::{Parts, Snapshot},
};

const OUTAGE: &str = "no operator runs, so nothing moves and these steps may be out of date";

#[derive(Debug, Clone, Args)]
pub struct WhyArgs {
    /// Name of the target
    pub name: String,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// What `why` says, in any format.
#[derive(Default)]
struct Answer {
    title: String,
    links: Vec<NamedLink>,
    cause: Option<String>,
    /// What Belay will do by itself, and when.
    wait: Option<String>,
    next: Vec<String>,
    retry: Option<Retry>,
}

/// A step of the update, or another fact about the target.
struct NamedLink {
    name: String,
    icon: Icon,
    text: String,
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

    let asked = session.global.annotation_prefix.as_ref();
    let answer = if snapshot.is_from_pipeline(asked) {
        let mut answer = Answer { title: rows::title(&snapshot), ..Answer::default() };
        answer.add_rows(&pipeline::rows(&snapshot, asked), &snapshot, session);
        answer
    } else {
        cluster.require_target(&snapshot, asked).await?;
        Answer::of_workload(&snapshot, session)
    };

    match args.output.machine_format() {
        Some(format) => {
            let name = object::name("belay.dev/v1alpha1", "ReleaseTarget", &args.name);
            object::print(&answer.report(&snapshot), &[name], format, session.out)?;
        }
        None => answer.print(&snapshot, session)?,
    }
    snapshot.lease.unchecked().try_for_each(|line| session.out.note(line))?;
    Ok(Exit::Done)
}

impl Answer {
    fn of_workload(snapshot: &Snapshot, session: &Session<'_>) -> Self {
        let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
        let namespace = session.global.cluster.namespace.as_deref().filter(|name| !name.is_empty());
        let now = session.out.now();
        let diagnosis = Diagnosis::of(snapshot, &prefix, namespace, now);
        let chain = Chain::of(snapshot, &prefix, &diagnosis, now);

        let mut answer = Self {
            title: chain.title,
            next: diagnosis.next.clone(),
            retry: diagnosis.retry.clone(),
            ..Self::default()
        };
        // Do not suggest the command that the user has just run.
        answer.next.retain(|step| !step.starts_with("kubectl release why "));
        if snapshot.outage().is_some() {
            answer.cause = Some(OUTAGE.to_owned());
        } else if let Some(cause) = &diagnosis.cause {
            answer.cause = Some(cause.text());
            answer.wait.clone_from(&cause.wait);
        }

        for link in chain.links {
            answer.add(&link.step.to_string(), link.icon, link.text);
        }
        answer.add_rows(&automation::rows(snapshot), snapshot, session);
        answer.add_warnings(snapshot, &prefix, &diagnosis);
        answer
    }

    fn add(&mut self, name: &str, icon: Icon, text: String) {
        self.links.push(NamedLink { name: name.to_owned(), icon, text });
    }

    fn mentions(&self, text: &str) -> bool {
        self.links.iter().any(|link| link.text.contains(text))
    }

    fn add_rows(&mut self, rows: &[Row], snapshot: &Snapshot, session: &Session<'_>) {
        for row in rows {
            // The name `policy` is taken by the selection step.
            let name = if row.label == "Policy" { "trigger" } else { row.label };
            self.add(&name.to_lowercase(), row.icon, row.text.clone());
            if row.icon == Icon::Bad && self.cause.is_none() {
                self.cause = Some(row.text.clone());
            }
        }
        if snapshot.outage().is_none() {
            self.next.extend(rows::next(rows, snapshot, session));
        }
    }

    fn add_warnings(
        &mut self,
        snapshot: &Snapshot,
        prefix: &AnnotationPrefix,
        diagnosis: &Diagnosis,
    ) {
        if let Some(live) = snapshot.workload().map(|workload| Live::of(workload, prefix))
            && let Some(hook) =
                review::skipped_hook(&Source::of(&live, &snapshot.helm), &live, prefix)
        {
            self.add("hook", Icon::Warn, hook.problem);
            // The diagnosis's own steps already take the hook into account.
            if diagnosis.next.is_empty() {
                self.next.push(hook.fix);
            }
        }
        for problem in diagnosis.setup_faults() {
            self.add("setup", Icon::Warn, problem.message.clone());
        }
        for remark in diagnosis.remarks.iter().filter(|remark| remark.is_warning) {
            if remark.note == Some(Note::NewerSchema) {
                self.add("schema", Icon::Warn, remark.message.clone());
            } else if !self.mentions(&remark.message) {
                self.add("note", Icon::Warn, remark.sentence());
            }
        }
        for workload in &snapshot.left_behind {
            self.add("behind", Icon::Warn, workload.to_string());
        }
    }

    fn print(&self, snapshot: &Snapshot, session: &mut Session<'_>) -> Result<(), Error> {
        let out = &mut *session.out;
        out.line(Line::from((Paint::Bold, self.title.as_str())).hanging(0))?;
        for NamedLink { name, icon, text } in &self.links {
            let start = Line::new().plain(" ").icon(*icon, "").plain(format!(" {name:<8} "));
            let paint = if *icon == Icon::None { Paint::Dim } else { Paint::Plain };
            out.line(start.with(paint, text.as_str()).hanging(12))?;
        }

        if let Some(cause) = self.cause.as_ref().filter(|cause| !self.mentions(cause)) {
            out.line(Line::from(format!("Cause:  {cause}")).hanging(8))?;
        }
        if let Some(wait) = &self.wait {
            out.line(Line::from(wait.as_str()).hanging(8))?;
        }
        for (index, step) in self.next.iter().enumerate() {
            let label = if index == 0 { "Next:" } else { "" };
            out.line(Line::from(format!("{label:<8}{step}")).hanging(8))?;
        }
        if let Some(Retry { tag, command }) = &self.retry {
            out.line(format!("Only if the blocked {tag} was not at fault, deploy it again:"))?;
            out.line(Line::from(format!("        {command}")).hanging(8))?;
        }

        let pods = if snapshot.target().is_some() { snapshot.pods.why() } else { None };
        for (what, why) in [
            ("the workload", snapshot.workload.why()),
            ("its Releases", snapshot.releases.why()),
            ("its pods", pods),
            ("its policies", snapshot.policies.why()),
        ] {
            if let Some(why) = why {
                out.note(format!("note: {what} could not be read: {}", why.describe()))?;
            }
        }
        Ok(())
    }

    fn report(&self, snapshot: &Snapshot) -> Value {
        let link = |link: &NamedLink| {
            let state = match link.icon {
                Icon::Good => "good",
                Icon::Bad => "broken",
                Icon::Busy => "busy",
                Icon::Idle => "held",
                Icon::Warn => "unknown",
                Icon::None => "not-reached",
            };
            json!({ "name": link.name, "state": state, "text": link.text })
        };
        let cause = match (&self.cause, &self.wait) {
            (Some(cause), Some(wait)) => Some(format!("{cause}. {wait}")),
            (cause, _) => cause.clone(),
        };
        json!({
            "apiVersion": REPORT_VERSION,
            "kind": "Why",
            "namespace": snapshot.namespace,
            "name": snapshot.name,
            "title": self.title,
            "links": self.links.iter().map(link).collect::<Vec<_>>(),
            "cause": cause,
            "next": self.next,
            "retry": self.retry.as_ref().map(|retry| &retry.command),
        })
    }
}
