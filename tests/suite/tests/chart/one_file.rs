//! One values file gives the GitHub token, the addresses of webhooks, and the namespaces whose pull
//! secrets the operator may read.

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::folders::copy;
use belay_testkit::operator::chart;
use data_encoding::BASE64;
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::bed::{self, OPERATOR, RELEASE, arguments, deployment, of_kind, refusal, render};

const TOKEN: &str = "ghp_w4lnut";
const ADDRESS: &str = "https://chat.example:443/invoke?sp=%2Frun&sig=h4zelnut";

fn values(token: &str, address: &str) -> Value {
    json!({
        "github": { "token": token },
        "registry": { "pullSecretNamespaces": ["till", "2024"] },
        "notifications": { "webhooks": [
            { "secretName": "audit" },
            { "url": address, "format": "teams", "namespaces": ["till"] },
        ] },
    })
}

/// The value of a key in the Secret that the operator's pod mounts as this volume.
fn mounted(objects: &[Value], volume_name: &str, key: &str) -> Result<String> {
    let volumes = deployment(objects)?["spec"]["template"]["spec"]["volumes"].as_array();
    let volume = volumes.into_iter().flatten().find(|volume| volume["name"] == volume_name);
    let name = &volume.context("no volume")?["secret"]["secretName"];
    let secret = of_kind(objects, "Secret").find(|secret| secret["metadata"]["name"] == *name);
    let encoded = secret.context("no Secret")?["data"][key].as_str().context("no such key")?;
    Ok(String::from_utf8(BASE64.decode(encoded.as_bytes())?)?)
}

fn has_a_secret(text: &str) -> bool {
    text.contains("w4lnut") || text.contains("h4zelnut")
}

#[rstest]
#[tokio::test]
async fn the_token_and_the_address_reach_the_operator_only_through_secrets(
    #[values(Binary::Helm3, Binary::Helm4)] helm: Binary,
) -> Result<()> {
    let objects = render(helm, &values(TOKEN, ADDRESS)).await?;

    assert_eq!(mounted(&objects, "github", "token")?, TOKEN);
    assert_eq!(mounted(&objects, "notify-1", "url")?, ADDRESS);
    assert_eq!(of_kind(&objects, "Secret").count(), 2);

    let arguments = arguments(&objects)?;
    for expected in [
        "--github-token-file=/etc/belay/github/token",
        "--notify-dir=/etc/belay/notify/audit",
        "--notify-dir=/etc/belay/notify/belay-operator-notify-1",
        "--notify-format=belay-operator-notify-1=teams",
        "--notify-namespace=belay-operator-notify-1=till",
        "--read-pull-secrets",
    ] {
        ensure!(arguments.iter().any(|argument| argument == expected), "{arguments:?}");
    }
    let all = json!(objects).to_string();
    ensure!(!has_a_secret(&all), "{all}");
    Ok(())
}

#[tokio::test]
async fn only_the_listed_namespaces_let_the_operator_read_pull_secrets() -> Result<()> {
    let objects = render(Binary::Helm4, &values(TOKEN, ADDRESS)).await?;

    let role = json!(format!("belay-system:{OPERATOR}:pull-secrets"));
    let bindings: Vec<_> = objects
        .iter()
        .filter(|object| object["roleRef"]["name"] == role)
        .map(|binding| json!([binding["kind"], binding["metadata"]["namespace"]]))
        .collect();
    assert_eq!(json!(bindings), json!([["RoleBinding", "till"], ["RoleBinding", "2024"]]));
    Ok(())
}

#[rstest]
#[case::nothing(TOKEN, ADDRESS, false)]
#[case::the_token("ghp_other", ADDRESS, true)]
#[case::the_address(TOKEN, "https://chat.example/other", true)]
#[tokio::test]
async fn the_operator_restarts_only_if_a_secret_changes(
    #[case] token: &str,
    #[case] address: &str,
    #[case] restarts: bool,
) -> Result<()> {
    let before = render(Binary::Helm4, &values(TOKEN, ADDRESS)).await?;
    let after = render(Binary::Helm4, &values(token, address)).await?;

    assert_eq!(deployment(&before)?["spec"] != deployment(&after)?["spec"], restarts);
    assert_eq!(before != after, restarts);
    Ok(())
}

#[rstest]
#[case(json!({ "github": { "token": TOKEN, "tokenSecret": { "name": "own" } } }), "github.token")]
#[case(
    json!({ "github": { "token": TOKEN, "app": { "id": 7, "keySecret": { "name": "app" } } } }),
    "github.token"
)]
#[case(
    json!({ "notifications": { "webhooks": [{ "url": ADDRESS, "secretName": "own" }] } }),
    "webhooks[0] needs either secretName or url"
)]
#[case(
    json!({ "notifications": { "webhooks": [{ "url": ADDRESS }, { "url": "" }] } }),
    "webhooks[1] needs either secretName or url"
)]
#[case(
    json!({ "notifications": { "webhooks": [{ "url": "chat.example/h4zelnut" }] } }),
    "webhooks[0].url must be"
)]
#[case(
    json!({ "registry": { "readPullSecrets": false, "pullSecretNamespaces": ["till"] } }),
    "registry.readPullSecrets is false"
)]
#[case(
    json!({ "scope": "namespace", "registry": { "pullSecretNamespaces": ["till"] } }),
    "scope=namespace"
)]
#[tokio::test]
async fn contradicting_values_are_refused_without_printing_a_secret(
    #[case] values: Value,
    #[case] words: &str,
) -> Result<()> {
    let error = refusal(Binary::Helm4, &values).await?;
    ensure!(error.contains(words) && !has_a_secret(&error), "{error}");
    Ok(())
}

/// With `--reuse-values`, the values that an older chart lacks have no defaults.
#[rstest]
#[case::helm_3(Binary::Helm3)]
#[case::exhaustive_helm_4(Binary::Helm4)]
#[tokio::test]
async fn an_older_installation_takes_the_new_values_and_prints_no_secret(
    #[case] helm: Binary,
) -> Result<()> {
    let cluster = bed::cluster().await?;
    let namespace = cluster.namespace("onefile").await?;
    let run = |words: &[&str]| {
        anyhow::Ok(cluster.tool(helm)?.args(words).args(["--namespace", &namespace]))
    };

    let older_chart = TempDir::new()?;
    copy(&chart(), older_chart.path(), &|text| {
        text.replace("\n  token: \"\"\n", "\n").replace("\n  pullSecretNamespaces: []\n", "\n")
    })?;
    let install = run(&["install", RELEASE, "--set", "scope=namespace,crds.install=false"])?;
    install.arg(older_chart.path()).ok().await?;

    let unchanged = run(&["upgrade", RELEASE, "--reuse-values"])?.arg(chart()).ok().await?;
    ensure!(unchanged.contains("There is no GitHub token"), "{unchanged}");

    let mut values = values(TOKEN, ADDRESS);
    values["registry"]["pullSecretNamespaces"] = json!([namespace]);
    let upgrade = run(&["upgrade", RELEASE, "--reuse-values", "--values", "-"])?.arg(chart());
    let notes = upgrade.input(values.to_string()).ok().await?;
    ensure!(!notes.contains("There is no GitHub token") && !has_a_secret(&notes), "{notes}");
    Ok(())
}
