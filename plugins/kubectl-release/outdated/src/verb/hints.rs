//! Says what to do about the registries that could not be asked, and which command to run next.

use std::collections::BTreeSet;

use belay_api::shell::quote;
use belay_plugin_core::Cluster;
use belay_registry::support::egress::Proxy;

use super::{OutdatedArgs, notes::name_some, report::Row};
use crate::{
    facts::{ImageUse, Status, Support, main_image},
    read::registries::Obstacle,
};

pub(super) fn on_obstacles(
    obstacles: &BTreeSet<Obstacle>,
    proxy: Option<&Proxy>,
    args: &OutdatedArgs,
    cluster: &Cluster,
) -> Vec<String> {
    let mut hints: Vec<_> =
        obstacles.iter().filter_map(|obstacle| describe(obstacle, proxy)).collect();

    // People paste this command without reading it. So it has only hosts that belong to a registry
    // of their own workloads, and that are asked with TLS.
    let mut private_hosts = Vec::new();
    for obstacle in obstacles {
        if let Obstacle::PrivateHost { host } = obstacle {
            private_hosts.push(host.as_str());
        }
    }
    if !private_hosts.is_empty() {
        hints.push(format!(
            "hint: if you trust the registries with private addresses, run `{}`",
            args.command_allowing(&private_hosts, cluster)
        ));
    }
    hints
}

fn describe(obstacle: &Obstacle, proxy: Option<&Proxy>) -> Option<String> {
    let option = |host: &str| format!("--allow-host={}", quote(host));
    Some(match obstacle {
        Obstacle::PrivateHost { .. } => return None,
        Obstacle::UnreadLogin(why) => format!("warning: {why}"),
        Obstacle::RefusedLogin { registry, source, status } => format!(
            "warning: {registry} has refused the login in {source} with {status}, so it was not \
             used again"
        ),
        Obstacle::NeedsLogin { registry } => {
            format!("hint: log in with `docker login {}`", quote(registry))
        }
        Obstacle::UnknownAuthority => "hint: an unknown authority has signed a certificate. If it \
            is that of your registry or proxy, name its file with --registry-ca-file. Docker's \
            folder certs.d is not read"
            .to_owned(),
        Obstacle::RefusedProxyPassword { host } => format!(
            "warning: the proxy {:?} has refused the password for {host}. Either the password in \
             HTTPS_PROXY or HTTP_PROXY is wrong, or the proxy denies that host",
            proxy?
        ),
        Obstacle::UsedUpPulls { registry, is_anonymous: true } => format!(
            "note: the pulls that {registry} allows your network are used up, so its images were \
             not read. With `docker login {}`, you get pulls of your own",
            quote(registry)
        ),
        Obstacle::UsedUpPulls { registry, is_anonymous: false } => format!(
            "note: the pulls that {registry} allows your login are used up, so its images were not \
             read"
        ),
        Obstacle::NoConnection => format!(
            "hint: requests go through the proxy {:?}. Check HTTPS_PROXY, or list a registry in \
             NO_PROXY to reach it directly",
            proxy?
        ),
        Obstacle::PlainHttp { host } => format!(
            "hint: {host} would be asked without TLS. {} allows that, but others on the network \
             can then read your login and change the answers",
            option(&format!("http://{host}"))
        ),
        Obstacle::ForeignHost { host, registry, is_token_server: true } => format!(
            "hint: {registry} names {host} as its token server, which is not in its domain. {} \
             allows that, but your login for {registry} then goes to that host",
            option(host)
        ),
        Obstacle::ForeignHost { host, registry, is_token_server: false } => format!(
            "hint: {registry} redirects to {host}, which is private and not in its domain. {} \
             allows that, but every registry can then send requests and your login there",
            option(host)
        ),
        Obstacle::LinkLocal { host } => format!(
            "warning: {host} is at a link-local address, where clouds serve a machine's \
             credentials. Allowing it would let every registry send requests there"
        ),
    })
}

/// The steps cover only the `main` image of a Helm release, so this names the other workloads.
pub(super) fn on_other_images(
    main: &ImageUse,
    uses: &[ImageUse],
    args: &OutdatedArgs,
    cluster: &Cluster,
) -> Option<String> {
    let others = uses.chunk_by(ImageUse::is_same_workload).filter_map(main_image);
    let others =
        others.filter(|used| !used.has_repository_of(main) && !used.is_same_workload(main));
    let workloads: Vec<_> = others.map(ImageUse::workload).collect();

    let command = args.command_for(workloads.first()?, cluster);
    Some(format!(
        "note: the release runs another image in {}. For its steps, run `{command}`",
        name_some(&workloads)
    ))
}

/// Suggests a workload to start with, from the person's own namespace. The others may hold the
/// cluster's tools, and a mistake in `kube-system` could break the whole cluster.
pub(super) fn on_next_command(
    rows: &[Row<'_>],
    args: &OutdatedArgs,
    cluster: &Cluster,
) -> Option<String> {
    let suitable: Vec<_> = rows
        .iter()
        .filter(|row| row.finding.status == Status::Outdated && row.support() == Support::Possible)
        .map(|row| row.used)
        .filter(|used| used.namespace != "kube-system")
        .collect();
    if suitable.is_empty() {
        return None;
    }

    let (workload, namespace) =
        match suitable.iter().find(|used| used.namespace == cluster.namespace) {
            Some(used) => (used.workload(), used.namespace.as_str()),
            None => ("WORKLOAD".to_owned(), "NAMESPACE"),
        };
    let mut words =
        vec!["release outdated".to_owned(), workload, format!("-n {}", quote(namespace))];
    words.extend(args.registry_options());
    let command = cluster.flags.kubectl(words.join(" "));
    Some(format!("To see the steps for a workload, run `{command}`"))
}
