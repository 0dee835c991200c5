//! The static programs on a desktop, whose `nsswitch.conf` names modules of another glibc.

use std::fs;

use anyhow::{Result, ensure};
use belay_dist::Platform;
use belay_suite::helms::Major;
use belay_testkit::{Cluster, cluster::identity::Access};
use rstest::rstest;

use crate::{home::Home, packed::packages};

/// A name in the API server's certificate.
const NAME: &str = "kubernetes.default.svc";

/// Makes the home folder a root whose NSS modules crash a program that loads them, as those of a
/// newer glibc do.
const DESKTOP: &str = "mkdir -p etc lib lib64 usr/lib usr/lib64 tmp
    echo 'hosts: mdns4_minimal [NOTFOUND=return] myhostname resolve files dns' > etc/nsswitch.conf
    echo '__attribute__((constructor)) static void crash(void) { __builtin_trap(); }' > crash.c
    cc -shared -nostdlib -fPIC -o crash.so crash.c
    for folder in lib lib64 usr/lib usr/lib64; do cp crash.so $folder/libnss_myhostname.so.2; done";

#[rstest]
#[case::belay(
    "belay",
    "--kubeconfig=/config --namespace=shop --timeout=5s --explain <in.yaml",
    "first install"
)]
#[case::plugin(
    "kubectl-release",
    "--kubeconfig=/config --request-timeout=5s owners namespace/default",
    "kube-apiserver"
)]
#[tokio::test]
async fn a_program_reaches_a_cluster_by_name_and_gives_up_on_a_lookup_that_hangs(
    #[case] program: &str,
    #[case] arguments: &str,
    #[case] says: &str,
) -> Result<()> {
    let cluster = Cluster::shared().await?;
    let home = Home::new(cluster, Major::Four)?;
    let admin = cluster.admin_access();
    let access = Access { server: admin.server.replace("127.0.0.1", NAME), ..admin.clone() };
    fs::write(home.path().join("config"), access.kubeconfig().to_string())?;
    let rendered = belay_dist::root().join("docs/examples/post-renderer/rendered.yaml");
    fs::copy(rendered, home.path().join("in.yaml"))?;
    let archive = packages().await?.join(Platform::here()?.archive(program));
    home.run(home.path(), &format!("{DESKTOP}\ntar -xzf {}", archive.display())).await?;
    let run = format!("timeout 60 unshare --map-root-user --root . /{program} {arguments} 2>&1");

    let said = home.run(home.path(), &format!("echo 127.0.0.1 {NAME} > etc/hosts; {run}")).await?;
    ensure!(said.contains(says), "{said}");

    // Opening a pipe without a writer blocks the lookup, as a silent name server does.
    let hanging = format!("rm etc/hosts; mkfifo etc/hosts; {run} || echo exit $?");
    let said = home.run(home.path(), &hanging).await?;
    ensure!(said.contains("5s") && said.contains(NAME) && !said.contains("exit 124"), "{said}");
    Ok(())
}
