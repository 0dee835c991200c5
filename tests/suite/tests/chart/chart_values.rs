//! The record on the operator's Deployment agrees with the options, as the operator parses them.

use anyhow::{Context as _, Result, bail, ensure};
use belay_api::chart_values::{ANNOTATION, ChartValues, CredentialsFor, SecretKey};
use belay_components::Binary;
use belay_operator::cli::{Cli, Command, IdentityKind, Run, ScopeKind};
use rstest::rstest;
use serde_json::{Value, json};

use crate::bed::{NAMESPACE, arguments, deployment, render};

fn record(objects: &[Value]) -> Result<ChartValues> {
    let text = deployment(objects)?["metadata"]["annotations"][ANNOTATION].as_str();
    let text = text.context("no record")?;
    ChartValues::parse(text).with_context(|| format!("parse {text}"))
}

fn options(objects: &[Value]) -> Result<Box<Run>> {
    let start = ["belay-operator", "run", "--namespace", NAMESPACE].map(str::to_owned);
    match Cli::parse_from(start.into_iter().chain(arguments(objects)?))?.command {
        Command::Run(run) => Ok(run),
        other => bail!("{other:?}"),
    }
}

fn everything() -> Value {
    json!({
        "annotationPrefix": "release.example.com",
        "kinds": ["StatefulSet", "CronJob"],
        "writeNamespaces": ["2024", "shop"],
        "migrateFrom": { "fieldManager": "older" },
        "migrations": { "enabled": true },
        "failureLogs": { "enabled": true },
        "allowHosts": ["http://10.0.0.1:5000", "chat.corp"],
        "proxy": { "url": "http://proxy.corp:3128" },
        "notifications": {
            "webhooks": [{ "secretName": "audit" }, { "url": "https://chat.corp/1" }],
        },
        "registry": {
            "pullSecretNamespaces": ["till"],
            "credentials": { "secretName": "login", "for": ["team-*=registry.corp:5000/acme/*"] },
            "mirrors": { "docker.io": "mirror.corp/hub" },
            "caSecret": { "name": "authority" },
        },
    })
}

#[rstest]
#[case::default(json!({}))]
#[case::everything(everything())]
#[case::one_namespace(json!({ "scope": "namespace", "registry": { "identity": "aws" } }))]
#[case::nowhere(json!({ "writeNamespaces": [], "kinds": ["Deployment"] }))]
#[tokio::test]
async fn the_record_agrees_with_the_options(
    #[values(Binary::Helm3, Binary::Helm4)] helm: Binary,
    #[case] values: Value,
) -> Result<()> {
    let objects = render(helm, &values).await?;
    let record = record(&objects)?;
    let run = options(&objects)?;

    assert_eq!(record.annotation_prefix, run.annotation_prefix);
    assert_eq!(record.is_namespaced, run.scope == ScopeKind::Namespace);
    assert_eq!(json!(record.kinds), json!(run.kinds));
    assert_eq!(json!(record.write_namespaces), json!(run.write_namespaces));
    assert_eq!(record.migrate_from, run.migrate_from_field_manager);
    assert_eq!(record.migrations, run.migrations);
    assert_eq!(record.failure_logs, run.failure_logs);
    assert_eq!(record.has_proxy, run.proxy.is_some());

    let hosts = record.allow_hosts.iter().map(|host| host.parse());
    assert_eq!(run.allow_host, hosts.collect::<Result<Vec<_>, _>>()?);
    let secrets = record.notification_secrets.iter();
    let folders: Vec<_> = secrets.map(|name| format!("/etc/belay/notify/{name}")).collect();
    assert_eq!(json!(folders), json!(run.notify_dir));

    let registry = record.registry;
    let has_own_login =
        run.registry_credentials_file.is_some() || run.registry_identity != IdentityKind::None;
    assert_eq!(registry.has_own_login, has_own_login);
    assert_eq!(registry.read_pull_secrets, run.read_pull_secrets);
    assert_eq!(registry.credentials_for.len(), run.registry_credentials_for.len());
    assert_eq!(registry.mirrored.len(), run.registry_mirror.len());
    assert_eq!(registry.ca_secret.is_some(), run.registry_ca_file.is_some());
    Ok(())
}

#[tokio::test]
async fn the_record_has_the_names_that_advice_about_a_registry_needs() -> Result<()> {
    let registry = record(&render(Binary::Helm4, &everything()).await?)?.registry;

    let rule = CredentialsFor {
        namespace: "team-*".to_owned(),
        registry: "registry.corp:5000".to_owned(),
    };
    let secret = SecretKey { name: "authority".to_owned(), key: "ca.crt".to_owned() };
    assert_eq!(registry.credentials_for, [rule]);
    assert_eq!(registry.ca_secret, Some(secret));
    assert_eq!(registry.mirrored, ["docker.io"]);
    assert_eq!(registry.pull_secret_namespaces, Some(vec!["till".to_owned()]));
    Ok(())
}

#[rstest]
#[case("AWS_ENDPOINT_URL_ECR", true)]
#[case("BELAY_PROXY_CREDENTIALS_FILE", true)]
#[case("BELAY_ALLOW_HOST", false)]
#[tokio::test]
async fn the_values_are_unknown_if_a_variable_sets_one_of_them(
    #[case] variable: &str,
    #[case] is_known: bool,
) -> Result<()> {
    let objects = render(Binary::Helm4, &json!({ "env": { variable: "text" } })).await?;
    ensure!(record(&objects).is_ok() == is_known);
    Ok(())
}
