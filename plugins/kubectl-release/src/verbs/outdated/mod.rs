//! `outdated`: shows which images have newer versions. It needs no operator, and writes nothing.

mod args;
mod report;
mod settings;

use belay_api::shell::quote;

pub use self::args::OutdatedArgs;
use self::report::Row;
use crate::{
    Console, Error, ErrorClass, Exit, Session,
    connect::Cluster,
    facts::outdated::{ImageUse, Status, Support},
    read::registries::{DockerConfig, Obstacles, Registries},
};

pub(crate) async fn run(args: &OutdatedArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    let out = &mut *session.out;
    let client = args.registry_client(&out.environment)?;

    let namespace = cluster.scope(args.all_namespaces);
    let (mut uses, refusals) =
        cluster.list_images(namespace, args.selector.as_deref(), &prefix).await?;
    out.print_notes(refusals.iter().map(|error| format!("warning: {}", error.message)))?;
    if let Some(name) = &args.name {
        keep_named(&mut uses, name, &cluster)?;
    }
    cluster.add_pod_digests(&mut uses).await;

    let docker = DockerConfig::read(&out.environment);
    if let Err(error) = &docker {
        out.print_note(format!("warning: {error}"))?;
    }
    let registries = Registries {
        client,
        docker: docker.unwrap_or_default(),
        may_use_pulls: args.name.is_some(),
    };
    let progress = |done, total| out.show_progress(&format!("Read {done} of {total} repositories"));
    let answers = registries.read(&cluster, &uses, progress).await;
    out.show_progress("");

    let rows: Vec<_> =
        uses.iter().map(|used| Row { used, finding: answers.finding(used, out.now()) }).collect();
    if let Some(format) = args.output.machine_format() {
        report::print_object(&rows, format, out)?;
    } else if rows.is_empty() {
        let place =
            namespace.map_or("any namespace".to_owned(), |name| format!("namespace {name}"));
        out.print_note(format!("No workloads found in {place}."))?;
    } else {
        report::table(&rows, args).print(out)?;
        if args.name.is_some() {
            settings::print(&uses, &prefix, &cluster, out)?;
        } else {
            suggest_next_command(&rows, args, &cluster, out)?;
        }
    }
    print_obstacles(&answers.obstacles, out)?;
    Ok(Exit::Done)
}

/// Keeps the images of the workload that `NAME` or `KIND/NAME` names.
fn keep_named(uses: &mut Vec<ImageUse>, name: &str, cluster: &Cluster) -> Result<(), Error> {
    let (kind, bare_name) = name.split_once('/').unwrap_or(("", name));
    let kind = kind.split('.').next().unwrap_or_default().to_lowercase();
    let kind = match kind.as_str() {
        "sts" => "statefulset",
        "ds" => "daemonset",
        "cj" => "cronjob",
        other => other,
    };
    uses.retain(|used| used.name == bare_name && used.kind.plural().starts_with(kind));

    let Some(first) = uses.first() else {
        let message = format!("found no workload {name} in namespace {}", cluster.namespace);
        return Err(Error::new(ErrorClass::NotFound, message)
            .with_hint(cluster.kubectl("release outdated")));
    };
    match uses.iter().find(|other| other.kind != first.kind) {
        Some(other) => Err(Error::usage(format!(
            "several workloads are called {name}; name {} or {}",
            first.workload(),
            other.workload()
        ))),
        None => Ok(()),
    }
}

fn suggest_next_command(
    rows: &[Row<'_>],
    args: &OutdatedArgs,
    cluster: &Cluster,
    out: &mut Console,
) -> Result<(), Error> {
    let first = rows.iter().find(|row| {
        row.finding.status == Status::Outdated && row.used.support == Support::Possible
    });
    let Some(Row { used, .. }) = first else { return Ok(()) };

    let mut words = vec!["release outdated".to_owned(), used.workload()];
    words.extend(
        cluster.flag_for_namespace(&used.namespace).map(|name| format!("-n {}", quote(name))),
    );
    words.extend(args.registry_options());
    let command = cluster.flags.kubectl(words.join(" "));
    Ok(out.print_note(format!("To see the settings for a workload, run `{command}`"))?)
}

fn print_obstacles(obstacles: &Obstacles, out: &mut Console) -> Result<(), Error> {
    out.print_notes(obstacles.login_problems.iter().map(|problem| format!("warning: {problem}")))?;
    for registry in &obstacles.denying_registries {
        out.print_note(format!("hint: log in with `docker login {}`", quote(registry)))?;
    }
    for host in &obstacles.refused_hosts {
        let port = if host.contains(':') { "" } else { ":443" };
        let with_tls = format!("--allow-host={}", quote(&format!("{host}{port}")));
        let without_tls = format!("--allow-host={}", quote(&format!("http://{host}")));
        out.print_note(format!(
            "hint: if you trust that host, add {with_tls}. If it has no TLS, add {without_tls} \
             instead"
        ))?;
    }
    Ok(())
}
