//! The image that the packaged chart names, run as its pod would be.

use std::{fs, future::ready, io::ErrorKind, path::Path};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_dist::VERSION;
use belay_suite::operator::{
    Bed,
    support::{kubectl, roll},
};
use belay_testkit::{
    cluster::identity::{Access, Credential},
    github::Rights,
    wait,
};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};
use rustix::fs::inotify;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::{Value, json};

use crate::{
    container::{Container, program_of},
    packed::packages,
};

/// Installs the packaged chart, and returns the pod that Kubernetes makes of it.
async fn install(bed: &Bed) -> Result<Value> {
    let values = json!({
        "crds": { "install": false }, "scope": "namespace", "pollInterval": "1s",
        "allowHosts": [format!("http://{}", bed.world.registry.host())],
        "github": {
            // Use a host name, which the static program has to resolve.
            "url": bed.github.base_url().replace("127.0.0.1", "localhost"),
            "tokenSecret": { "name": "github" },
        },
    });
    let chart = packages().await?.join(format!("belay-{VERSION}.tgz"));
    let helm = bed.world.cluster.tool(Binary::Helm4)?.args(["install", "belay"]).arg(chart);
    helm.args(["-n", &bed.namespace, "--values=-"]).input(values.to_string()).ok().await?;
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), &bed.namespace);
    let first = || async { pods.list(&ListParams::default()).await?.items.pop().context("none") };
    Ok(serde_json::to_value(wait::until("the operator's pod", wait::SOON, first).await?)?)
}

/// A token of the operator's ServiceAccount that is valid while the Secret `name` exists.
async fn token(bed: &Bed, name: &str) -> Result<String> {
    kubectl(bed, &["create", "secret", "generic", name]).await?;
    let bound = format!("--bound-object-name={name}");
    let words = ["create", "token", "belay-operator", "--bound-object-kind=Secret", &bound];
    Ok(kubectl(bed, &words).await?.trim().to_owned())
}

async fn revoke(bed: &Bed, name: &str, token: String) -> Result<()> {
    kubectl(bed, &["delete", "secret", name]).await?;
    let cluster = bed.world.cluster;
    let credential = Credential::Token(token);
    let client = cluster.client(&Access { credential, ..cluster.admin_access().clone() })?;
    let refused = || async {
        match client.list_core_api_versions().await {
            Err(kube::Error::Api(status)) if status.code == 401 => Ok(()),
            other => Err(format!("{other:?}")),
        }
    };
    Ok(wait::until("the old token to be refused", wait::SOON, refused).await?)
}

/// A kubelet replaces a token minutes before it expires, and clients read the file once a minute.
async fn wait_until_read(file: &Path) -> Result<()> {
    let events = inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC)?;
    inotify::add_watch(&events, file, inotify::WatchFlags::ACCESS)?;
    let read = || ready(rustix::io::read(&events, &mut [0_u8; 256]).map(drop));
    Ok(wait::until("the operator to read the new token", wait::SOON * 2, read).await?)
}

#[tokio::test]
async fn the_packaged_operator_rolls_a_release_survives_a_token_rotation_and_ends_on_sigterm()
-> Result<()> {
    let bed = Bed::new("image").await?;
    let cluster = bed.world.cluster;
    let container = Container::pull(install(&bed).await?).await?;
    let mut roots = rustls::RootCertStore::empty();
    for root in CertificateDer::pem_file_iter(container.path("/etc/ssl/certs/ca-certificates.crt"))?
    {
        roots.add(root?)?;
    }
    assert_eq!(roots.len(), webpki_root_certs::TLS_SERVER_ROOT_CERTS.len());

    let account = container.mount("kube-api-access")?;
    let token_file = format!("{account}/token");
    let first = token(&bed, "first").await?;
    container.write(&token_file, &first)?;
    container.write(&format!("{account}/ca.crt"), &cluster.admin_access().authority)?;
    container.write(&format!("{account}/namespace"), &bed.namespace)?;
    let github = bed.github.create_token("image", &Rights::read(["acme/web"]))?;
    container.write(&format!("{}/token", container.mount("github")?), &github)?;
    container.write("/etc/hosts", "127.0.0.1 localhost\n")?;
    let process = container.start(cluster).await?;
    let inside = Path::new("/proc").join(program_of(&process)?.as_raw_nonzero().to_string());
    ensure!(fs::read_to_string(inside.join("uid_map"))?.trim().starts_with("65532 "));
    ensure!(fs::read_to_string(inside.join("status"))?.contains("CapEff:\t0000000000000000"));
    assert_eq!(
        fs::write(inside.join("root/file"), "").unwrap_err().kind(),
        ErrorKind::ReadOnlyFilesystem
    );

    let log = || fs::read_to_string(process.log()).unwrap_or_default();
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0"), "helm").await?;
    bed.wait_for_healthy("web", "v1.0.0").await.with_context(log)?;
    roll(&bed, "v1.1.0").await.with_context(log)?;

    container.write(&token_file, &token(&bed, "second").await?)?;
    wait_until_read(&container.path(&token_file)).await?;
    revoke(&bed, "first", first).await?;
    roll(&bed, "v1.2.0").await.with_context(log)?;

    let status = container.stop(&process).await.with_context(log)?;
    ensure!(status.success() && !log().contains("Unauthorized"), "{status}: {}", log());
    Ok(())
}
