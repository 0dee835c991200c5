//! `outdated`: shows which images have newer versions. It needs no operator, and writes nothing.

mod args;
mod check;
mod hints;
mod named;
mod notes;
mod report;
mod steps;
mod terminal;

use std::collections::HashMap;

use belay_plugin_core::{Cluster, Console, Error, Exit, Session};
use jiff::Timestamp;

pub use self::args::OutdatedArgs;
use self::{args::read_proxy, named::Named, report::Row, steps::Steps};
use crate::{
    facts::{ImageUse, Members, UncheckedPods, mark_joining_cron_jobs},
    read::{
        images::{add_pod_digests, list_images, list_unchecked_pods},
        registries::{Answers, Deadline, DockerConfig, Registries},
    },
};

pub(crate) async fn run(args: &OutdatedArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    let out = &mut *session.out;
    let deadline = Deadline::after(args.time_limit(out));
    let proxy = read_proxy(&out.environment)?;
    let client = args.registry_client(proxy.as_ref(), deadline)?;

    let namespace = cluster.scope(args.all_namespaces);
    let (mut uses, refusals) =
        list_images(&cluster, namespace, args.selector.as_deref(), &prefix).await?;
    out.print_notes(refusals.iter().map(|error| format!("warning: {}", error.message)))?;
    mark_joining_cron_jobs(&mut uses);
    let named =
        args.name.as_ref().map(|name| named::keep(&mut uses, name, &cluster)).transpose()?;
    if args.check
        && let Some(Named { main, others, is_release }) = &named
    {
        let Members { all, left_behind, .. } = Members::find(main, others);
        let checked = if *is_release { [all, left_behind].concat() } else { vec![main] };
        for used in checked {
            Box::pin(check::run(used, &prefix, &cluster, deadline, out)).await?;
        }
        return Ok(Exit::Done);
    }
    add_pod_digests(&cluster, &mut uses, deadline).await;

    let docker = DockerConfig::read(&out.environment);
    if let Err(error) = &docker {
        out.print_note(format!("warning: {error}"))?;
    }
    let registries = Registries {
        client,
        authority: args.own_authority(proxy.as_ref(), deadline)?,
        docker: docker.unwrap_or_default(),
        may_use_pulls: args.name.is_some(),
        deadline,
    };
    let progress = |done, total| out.show_progress(&format!("Read {done} of {total} repositories"));
    let (mut answers, unchecked_pods) = futures::join!(
        Box::pin(registries.read(&cluster, &uses, progress)),
        Box::pin(find_unchecked_pods(&uses, args, &cluster, deadline)),
    );
    out.show_progress("");

    let now = out.now();
    let rows = build_rows(&uses, &answers, now);
    let is_table = args.output.machine_format().is_none();
    let mut steps = None;
    if is_table && let Some(Named { main: used, others, .. }) = &named {
        let advice = answers.advice(used, now);
        let steps = steps.insert(Steps::new(used, others, advice, &prefix, &cluster));
        if steps.may_exist() {
            let (needs, obstacle) = Box::pin(registries.find_needs(&cluster, used, &uses)).await;
            answers.obstacles.extend(obstacle);
            Box::pin(steps.fit_to_cluster(&needs, proxy.is_some(), deadline)).await;
        }
    }

    match args.output.machine_format() {
        Some(format) => report::print_object(&rows, &unchecked_pods, &prefix, format, out)?,
        None => print_table(&rows, args, namespace, out)?,
    }
    out.print_notes(notes::on_doubts(&rows, &unchecked_pods, args))?;
    out.print_notes(hints::on_obstacles(&answers.obstacles, proxy.as_ref(), args, &cluster))?;

    if is_table && args.name.is_none() {
        out.print_notes(hints::on_next_command(&rows, args, &cluster))?;
        print_summary(&rows, &unchecked_pods, args, out)?;
    } else if let Some(steps) = steps {
        let main = named.iter().map(|named| &named.main);
        out.print_notes(
            main.filter_map(|main| hints::on_other_images(main, &uses, args, &cluster)),
        )?;
        steps.print(args, out)?;
    }
    Ok(Exit::Done)
}

/// Many workloads share an image, so a row takes the answer of an earlier one where it can.
fn build_rows<'u>(uses: &'u [ImageUse], answers: &Answers, now: Timestamp) -> Vec<Row<'u>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    let mut last_row_of_image = HashMap::new();
    for used in uses {
        let earlier = last_row_of_image.insert(&used.image, rows.len()).map(|index| &rows[index]);
        let (finding, advice) = match earlier {
            Some(row) if row.used.has_answer_of(used) => (row.finding.clone(), row.advice.clone()),
            _ => (answers.finding(used, now), answers.advice(used, now)),
        };
        rows.push(Row { used, finding, advice });
    }
    rows
}

async fn find_unchecked_pods(
    uses: &[ImageUse],
    args: &OutdatedArgs,
    cluster: &Cluster,
    deadline: Deadline,
) -> UncheckedPods {
    if args.name.is_some() {
        return Ok(Vec::new());
    }

    let namespace = cluster.scope(args.all_namespaces);
    let list = list_unchecked_pods(cluster, namespace, args.selector.as_deref(), uses);
    let pods = deadline.limit(list).await.map_err(|time_is_up| time_is_up.to_string())?;
    pods.map_err(|error| error.message.clone())
}

fn print_table(
    rows: &[Row<'_>],
    args: &OutdatedArgs,
    namespace: Option<&str>,
    out: &mut Console,
) -> Result<(), Error> {
    if rows.is_empty() {
        let place =
            namespace.map_or("any namespace".to_owned(), |name| format!("namespace {name}"));
        return Ok(out.print_note(format!("No workloads found in {place}."))?);
    }

    match out.columns() {
        Some(columns) if !args.output.is_wide() => terminal::print(rows, args, columns, out),
        _ => Ok(report::table(rows, args).print(out)?),
    }
}

fn print_summary(
    rows: &[Row<'_>],
    unchecked_pods: &UncheckedPods,
    args: &OutdatedArgs,
    out: &mut Console,
) -> Result<(), Error> {
    if rows.is_empty() || args.no_headers {
        return Ok(());
    }

    let summary = notes::summary(rows, unchecked_pods);
    if out.terminal.stdout_is_tty {
        Ok(out.print_line(summary)?)
    } else {
        Ok(out.print_note(summary)?)
    }
}
