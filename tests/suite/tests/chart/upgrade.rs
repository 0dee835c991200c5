//! Upgrades from the first published chart to the current one.

use anyhow::{Context as _, Result, ensure};
use belay_api::{AnnotationPrefix, crd};
use belay_components::Binary;
use belay_dist::{Image, Platform, archive::Archive};
use belay_suite::helms::suite;
use belay_testkit::{
    Cluster,
    cluster::{Options, PrivateCluster},
    operator::chart,
};
use flate2::Compression;
use k8s_openapi::{
    api::{apps::v1::Deployment, rbac::v1::ClusterRole},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{Api, ResourceExt as _, api::ListParams};
use rstest::rstest;

use crate::{
    bed::{self, OPERATOR, RELEASE},
    crds::crds,
};

/// The first published chart, packaged.
const FIRST: &str = "charts/packed/belay-0.1.0.tgz";

#[rstest]
#[case::helm_3(Binary::Helm3, Binary::Helm3)]
#[case::exhaustive_helm_4(Binary::Helm4, Binary::Helm4)]
#[case::exhaustive_from_helm_3_to_4(Binary::Helm3, Binary::Helm4)]
#[tokio::test]
async fn the_first_chart_is_upgraded_with_its_values(
    #[case] old: Binary,
    #[case] new: Binary,
) -> Result<()> {
    let cluster = bed::cluster().await?;
    let namespace = cluster.namespace("upgrade").await?;
    let run = |helm: Binary, words: &[&str]| {
        let tool = cluster.tool(helm)?.args(words).args(["--namespace", &namespace]);
        anyhow::Ok(tool)
    };
    let values = "scope=namespace,crds.install=false,pollInterval=7m";
    let first = suite(FIRST);
    run(old, &["install", RELEASE, "--set", values])?.arg(first).ok().await?;
    let deployments: Api<Deployment> = Api::namespaced(cluster.admin()?, &namespace);
    let before = deployments.get(OPERATOR).await?;
    run(new, &["upgrade", RELEASE, "--reset-then-reuse-values"])?.arg(chart()).ok().await?;
    let after = deployments.get(OPERATOR).await?;
    ensure!(after.uid() == before.uid(), "the Deployment was made anew");
    let pod = after.spec.and_then(|spec| spec.template.spec).unwrap_or_default();
    let args: Vec<_> =
        pod.containers.into_iter().filter_map(|container| container.args).flatten().collect();
    ensure!(args.contains(&"--poll-interval=7m".to_owned()), "{args:?}");
    // The current chart takes over the first chart's objects, without duplicates.
    let all = deployments.list(&ListParams::default()).await?;
    ensure!(all.items.len() == 1, "{} Deployments", all.items.len());
    Ok(())
}

/// Needs its own cluster, because CRDs are cluster-scoped.
#[rstest]
#[case::helm_3(Binary::Helm3)]
#[case::exhaustive_helm_4(Binary::Helm4)]
#[tokio::test]
async fn its_crds_and_cluster_roles_become_the_present_ones(#[case] helm: Binary) -> Result<()> {
    let private = PrivateCluster::start(Options::server_alone()).await?;
    let cluster = private.cluster;
    let run = |words: &[&str]| {
        anyhow::Ok(cluster.tool(helm)?.args(words).args(["--namespace", "default"]))
    };
    run(&["install", RELEASE])?.arg(suite(FIRST)).ok().await?;
    let before = crds(cluster).await?;
    run(&["upgrade", RELEASE, "--reset-then-reuse-values"])?.arg(chart()).ok().await?;
    ensure!(crds(cluster).await? == before, "the CRDs were made anew");
    let live: Api<CustomResourceDefinition> = Api::all(cluster.admin()?);
    for wanted in crd::all(&AnnotationPrefix::default()) {
        let found = live.get(&wanted.name_any()).await?;
        ensure!(found.spec.versions == wanted.spec.versions, "{} is old", wanted.name_any());
    }
    let roles: Api<ClusterRole> = Api::all(cluster.admin()?);
    let rules = roles.get(&format!("default:{OPERATOR}")).await?.rules.unwrap_or_default();
    let mut resources = rules.iter().flat_map(|rule| rule.resources.iter().flatten());
    // The first chart had no KEDA support.
    ensure!(resources.any(|resource| resource == "scaledobjects"), "{rules:?}");
    Ok(())
}

/// A chart that is packed with an operator of this content.
fn packed(operator: &str, repository: Option<&str>) -> Result<tempfile::NamedTempFile> {
    let mut layer = Archive::default();
    layer.program("belay-operator", operator.into());
    let name = Platform::ALL.into_iter().find(|platform| platform.os == "linux");
    let name = name.context("no Linux")?.archive("belay-operator");
    let image = Image::of(&[(name, layer.pack(Compression::none())?)].into(), None)?;
    let file = tempfile::Builder::new().suffix(".tgz").tempfile()?;
    std::fs::write(&file, belay_dist::chart::pack("belay", None, image.as_ref(), repository)?)?;
    Ok(file)
}

#[rstest]
#[case::loaded(None, "replicas=1", false)]
#[case::pushed(Some("registry.example/op"), "replicas=1", true)]
#[case::same_repository(Some("registry.example/op"), "image.repository=registry.example/op", true)]
#[case::own_repository(Some("registry.example/op"), "image.repository=own.example/op", false)]
#[case::own_tag(Some("registry.example/op"), "image.tag=own", false)]
#[tokio::test]
async fn another_build_changes_the_pod(
    #[case] repository: Option<&str>,
    #[case] value: &str,
    #[case] is_pinned: bool,
    #[values(Binary::Helm3, Binary::Helm4)] helm: Binary,
) -> Result<()> {
    let mut digests = Vec::new();
    for operator in ["old", "new"] {
        let chart = packed(operator, repository)?;
        let tool = Cluster::shared().await?.tool(helm)?.args(["template", RELEASE, "--set", value]);
        let objects = bed::parse(&tool.arg(chart.path()).ok().await?)?;
        let pod = &bed::deployment(&objects)?["spec"]["template"];
        let digest = pod["metadata"]["annotations"]["checksum/image"].as_str().context("none")?;
        let image = pod["spec"]["containers"][0]["image"].as_str().context("no image")?;
        assert_eq!(image.split_once('@').map(|(_, pin)| pin), is_pinned.then_some(digest));
        digests.push(digest.to_owned());
    }
    assert_ne!(digests[0], digests[1]);
    Ok(())
}

#[rstest]
#[case::loaded(None, "replicas=1", Some("amd64"))]
#[case::pushed(Some("registry.example/op"), "nodeSelector.pool=system", Some("amd64"))]
#[case::own_selector(None, r"nodeSelector.kubernetes\.io/arch=arm64", Some("arm64"))]
#[case::own_repository(None, "image.repository=own.example/op", None)]
#[case::own_tag(Some("registry.example/op"), "image.tag=own", None)]
#[tokio::test]
async fn the_pods_select_the_architecture_of_the_packed_image(
    #[case] repository: Option<&str>,
    #[case] value: &str,
    #[case] expected: Option<&str>,
    #[values(Binary::Helm3, Binary::Helm4)] helm: Binary,
) -> Result<()> {
    let chart = packed("operator", repository)?;
    let tool = Cluster::shared().await?.tool(helm)?.args(["template", RELEASE, "--set", value]);
    let objects = bed::parse(&tool.arg(chart.path()).ok().await?)?;

    let pods = objects.iter().filter_map(|object| object.pointer("/spec/template/spec"));
    let selected: Vec<_> =
        pods.map(|pod| pod["nodeSelector"]["kubernetes.io/arch"].as_str()).collect();
    assert_eq!(selected, [expected; 2], "the operator and its uninstall hook");
    Ok(())
}
