//! `outdated` on a company's laptop: through a proxy, with Docker's logins, and against registries
//! that limit the rate. One server on loopback plays all the registries.

use std::{
    collections::BTreeMap,
    fs,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use anyhow::{Context as _, Result, ensure};
use belay_testkit::{
    cluster::pki::Authority, https::JsonServer, objects::Workload, proxy::EgressProxy,
};
use data_encoding::BASE64;
use http::{Response, request::Parts};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams},
};
use kubectl_release::out::Terminal;
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    run::{Cli, Ran, Shell},
    scene::Scene,
};

const HOSTS: [&str; 3] = ["hub.example", "quay.example", "ghcr.example"];
const PASSWORD: &str = "the right one";

/// Images with tags as their publishers write them: the running one, and then the others.
const POPULAR: &str = "\
hub.example/library/nginx 1.25.3-alpine 1.27.4-alpine
hub.example/library/postgres 16.2 16.8 17.4
hub.example/library/redis 7.4-alpine 7.4.2-alpine
hub.example/library/node 20.11.0-alpine3.17 20.11.1-alpine3.17 22.14.0-alpine3.21
hub.example/library/busybox latest
hub.example/bitnami/postgresql 16.2.0-debian-12-r3 16.6.0-debian-12-r12 17.4.0-debian-12-r0
hub.example/grafana/grafana 11.5.2
hub.example/minio/minio RELEASE.2025-01-20T14-49-07Z RELEASE.2025-02-28T09-55-16Z
quay.example/cilium/cilium-envoy v1.31.5-1737535524-fe8efeb16a7d233bffd05af9ea53599340d3f18e \
v1.32.3-1740000000-0b3e8d1c0b3e8d1c0b3e8d1c0b3e8d1c0b3e8d1c
quay.example/prometheus-operator/prometheus-config-reloader v0.79.2 v0.80.1
quay.example/jetstack/cert-manager-cainjector v1.17.1
ghcr.example/home-assistant/home-assistant 2026.10.3 2026.11.0
ghcr.example/acme/checkout sha-4f1c9a2 sha-0b3e8d1";

/// What the registries have, and what they have been asked.
#[derive(Default)]
struct Registries {
    /// The tags of each repository, by its path.
    tags: BTreeMap<String, Vec<String>>,
    /// They refuse one of this many requests with a 429 that names no delay.
    refuses_one_of: Option<usize>,
    uses_basic_auth: bool,
    is_account_locked: bool,
    requests: usize,
    failed_logins: usize,
    refused_pulls: usize,
}

impl Registries {
    /// The path of a repository says who may read it: `private` the login, and `secret` nobody.
    /// One with `limited` in its path gets only 429, and one with `popular` has no pulls left.
    fn answer(&mut self, request: &Parts) -> http::Result<Response<String>> {
        let header = |name| request.headers.get(name).and_then(|value| value.to_str().ok());
        let respond = |status: u16| Response::builder().status(status);
        let path = request.uri.path();
        self.requests += 1;
        let is_refused =
            self.refuses_one_of.is_some_and(|count| self.requests.is_multiple_of(count));
        if is_refused || path.contains("limited") {
            return respond(429).body(String::new());
        }

        if path.contains("popular/manifests") && request.method == "GET" {
            self.refused_pulls += 1;
            return respond(429).header("ratelimit-remaining", "0;w=21600").body(String::new());
        }

        let authorization = header("authorization").unwrap_or_default();
        let login = format!("Basic {}", BASE64.encode(format!("ann:{PASSWORD}").as_bytes()));
        if authorization.starts_with("Basic") && authorization != login {
            self.failed_logins += 1;
            return respond(if self.is_account_locked { 429 } else { 401 }).body(String::new());
        }
        let is_ann = authorization == login || authorization == "Bearer ann";
        let is_secret = request.uri.to_string().contains("secret");
        if path == "/token" && !is_secret {
            let token = if is_ann { "ann" } else { "anybody" };
            return respond(200).body(json!({ "token": token }).to_string());
        }

        if authorization.is_empty() || is_secret || (path.contains("private") && !is_ann) {
            let realm = format!("https://{}/token", header("host").unwrap_or_default());
            let scheme = if self.uses_basic_auth { "Basic" } else { "Bearer" };
            let challenge = format!("{scheme} realm=\"{realm}\"");
            return respond(401).header("www-authenticate", challenge).body(String::new());
        }
        if request.method == "HEAD" {
            let digest = format!("sha256:{}", "a".repeat(64));
            return respond(200).header("docker-content-digest", digest).body(String::new());
        }
        let repository = path.trim_start_matches("/v2/").trim_end_matches("/tags/list");
        match self.tags.get(repository) {
            Some(tags) => respond(200).body(json!({ "tags": tags }).to_string()),
            None => respond(if path == "/v2/" { 200 } else { 404 }).body(String::new()),
        }
    }
}

struct Laptop {
    scene: Scene,
    registries: Arc<Mutex<Registries>>,
    server: JsonServer,
    proxy: EgressProxy,
    /// It holds the registries' authority, and Docker's configuration.
    folder: TempDir,
}

impl Laptop {
    async fn start(registries: Registries) -> Result<Self> {
        let authority = Authority::new()?;
        let folder = TempDir::new()?;
        fs::write(folder.path().join("ca.crt"), authority.certificate())?;

        let registries = Arc::new(Mutex::new(registries));
        let shared = Arc::clone(&registries);
        let serving = authority.server("registry", &HOSTS)?;
        let server = JsonServer::answering(Some(&serving), "registry", move |request, _| {
            shared.lock().unwrap_or_else(PoisonError::into_inner).answer(request)
        })?;
        let proxy = EgressProxy::start(server.port).await?;
        Ok(Self { scene: Scene::new("outdated").await?, registries, server, proxy, folder })
    }

    fn registries(&self) -> MutexGuard<'_, Registries> {
        self.registries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a Deployment from `REPOSITORY RUNNING OTHER…`, and publishes those tags.
    async fn deploy(&self, name: &str, image: &str) -> Result<()> {
        let (repository, tags) = image.split_once(' ').context("no tag")?;
        let tags: Vec<_> = tags.split(' ').map(str::to_owned).collect();
        let image = format!("{repository}:{}", tags[0]);
        let (_, path) = repository.split_once('/').context("no host")?;
        self.registries().tags.insert(path.to_owned(), tags);

        let workload = Workload::deployment(name).replicas(0).image("app", &image);
        let api = Api::<Deployment>::namespaced(self.scene.client.clone(), &self.scene.namespace);
        api.create(&PostParams::default(), &serde_json::from_value(workload.json().clone())?)
            .await?;
        Ok(())
    }

    fn log_in(&self, password: &str) -> Result<()> {
        let login = json!({ "username": "ann", "password": password });
        let config = json!({ "auths": { HOSTS[0]: login } });
        Ok(fs::write(self.folder.path().join("config.json"), config.to_string())?)
    }

    /// Prepares a run in a terminal of this width, or in a pipe.
    fn cli(&self, words: &[&str], width: Option<u16>) -> Result<Cli> {
        let terminal = Terminal { stdout_is_tty: width.is_some(), width, ..Terminal::default() };
        let folder = self.folder.path().display().to_string();
        let proxy = self.proxy.url.replace("://", "://belay:p%40ss%3Aword@");
        let authority = format!("--registry-ca-file={folder}/ca.crt");
        let has_authority = words.contains(&authority.as_str());
        let options =
            if has_authority { vec!["--no-color"] } else { vec!["--no-color", &authority] };
        Ok(Shell { terminal, ..self.scene.shell()? }
            .cli(&[words, &options].concat())
            .variable("HTTPS_PROXY", &proxy)
            .variable("DOCKER_CONFIG", &folder))
    }

    async fn outdated(&self) -> Result<Ran> {
        Ok(self.cli(&["outdated"], None)?.run().await)
    }
}

/// The JSON report on one outdated workload.
pub(crate) async fn json_report() -> Result<Value> {
    let laptop = Laptop::start(Registries::default()).await?;
    laptop.deploy("web", "hub.example/acme/web 1.0.0 1.1.0").await?;
    laptop.cli(&["outdated", "-o", "json"], None)?.run().await.json()
}

#[tokio::test]
async fn fifty_images_can_be_read_at_a_glance_through_a_proxy_and_a_rate_limit() -> Result<()> {
    let limited = Registries { refuses_one_of: Some(25), ..Registries::default() };
    let laptop = Laptop::start(limited).await?;
    for image in POPULAR.lines() {
        let repository = image.split(' ').next().and_then(|name| name.rsplit('/').next());
        laptop.deploy(&format!("platform-{}", repository.context("no name")?), image).await?;
    }
    for number in POPULAR.lines().count()..50 {
        let owner = if number < 16 { "private" } else { "acme" };
        let image = format!("{}/{owner}/service-{number} 1.0.0", HOSTS[number % 2]);
        laptop.deploy(&format!("service-{number}"), &image).await?;
    }
    let pod = json!({
        "metadata": { "name": "ledger-1" },
        "spec": { "containers": [{ "name": "app", "image": "hub.example/ledger:1.0.0" }] },
    });
    let pods = Api::<Pod>::namespaced(laptop.scene.client.clone(), &laptop.scene.namespace);
    pods.create(&PostParams::default(), &serde_json::from_value(pod)?).await?;

    let ran = laptop.cli(&["outdated"], Some(120))?.run().await;

    let notes = ran.stderr.replace(&laptop.scene.namespace, "shop");
    let notes = notes.replace(&laptop.folder.path().display().to_string(), "FOLDER");
    let table = ran.ok()?;
    ensure!(table.lines().all(|line| line.chars().count() <= 120), "{table}");
    insta::assert_snapshot!(format!("{table}\n{notes}"));

    // A pipe gets the rows in the order of their names, and nothing else.
    laptop.registries().refuses_one_of = None;
    let piped = laptop.outdated().await?.ok()?;
    let names: Vec<_> = piped.lines().skip(1).filter_map(|row| row.split(' ').next()).collect();
    ensure!(names.len() == 50 && names.is_sorted() && !piped.contains('…'), "{piped}");
    ensure!(piped.contains("outdated: 22.14.0-alpine3.21 is newer"), "{piped}");
    Ok(())
}

#[rstest]
#[case::refused(false, 1)]
#[case::locked_account(true, 2)]
#[tokio::test]
async fn a_stale_password_is_not_tried_for_each_repository(
    #[case] is_account_locked: bool,
    #[case] max_failed_logins: usize,
) -> Result<()> {
    let laptop = Laptop::start(Registries { is_account_locked, ..Registries::default() }).await?;
    for number in 0..40 {
        let image = format!("hub.example/acme/web-{number} 1.0.0 1.1.0");
        laptop.deploy(&format!("web-{number}"), &image).await?;
    }
    laptop.log_in("last year's")?;

    let ran = laptop.outdated().await?;

    ensure!((1..=max_failed_logins).contains(&laptop.registries().failed_logins), "{ran:?}");
    ensure!(ran.stderr.contains("hub.example has refused the login in Docker's"), "{ran:?}");
    ensure!(ran.stderr.ends_with("40 outdated, 0 up to date, 0 unknown.\n"), "{ran:?}");
    Ok(())
}

#[rstest]
#[case::tunnel("http", "hub.example")]
#[case::plain_http("http", "plain.example")]
#[case::socks("socks5", "hub.example")]
#[tokio::test]
async fn a_password_that_the_proxy_refuses_is_sent_once(
    #[case] scheme: &str,
    #[case] host: &str,
) -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    for number in 0..10 {
        laptop.deploy(&format!("web-{number}"), &format!("{host}/acme/web-{number} 1.0.0")).await?;
    }
    let proxy = laptop.proxy.url.replace("http://", &format!("{scheme}://belay:stale@"));

    let cli = laptop.cli(&["outdated", "--allow-host=http://plain.example"], None)?;
    let ran = cli.variable("HTTPS_PROXY", &proxy).run().await;

    assert_eq!(laptop.proxy.refusals(), 1, "{ran:?}");
    let warning = format!("the proxy localhost has refused the password for {host}. Either");
    ensure!(ran.stderr.contains(&warning), "{ran:?}");
    ensure!(ran.stderr.contains("is wrong, or the proxy denies that host"), "{ran:?}");
    ensure!(!ran.stderr.contains("NO_PROXY") && !ran.stderr.contains("stale"), "{ran:?}");
    Ok(())
}

#[tokio::test]
async fn a_socks_proxy_resolves_the_names() -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    laptop.deploy("web", "hub.example/acme/web 1.0.0 1.1.0").await?;
    let proxy = laptop.proxy.url.replace("http://", "socks5://belay:p%40ss%3Aword@");

    let ran = laptop.cli(&["outdated"], None)?.variable("HTTPS_PROXY", &proxy).run().await;

    ensure!(ran.stderr.ends_with("1 outdated, 0 up to date, 0 unknown.\n"), "{ran:?}");
    ensure!(laptop.proxy.asked().contains(&"hub.example:443".to_owned()));
    Ok(())
}

#[tokio::test]
async fn used_up_pulls_end_the_wait_at_once() -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    laptop.deploy("web", "hub.example/acme/popular 1.0.0 1.1.0 2.0.0").await?;

    let ran = laptop.cli(&["outdated", "web"], Some(120))?.run().await;

    // It asks for both candidates at once, and repeats neither.
    ensure!((1..=2).contains(&laptop.registries().refused_pulls), "{ran:?}");
    ensure!(ran.stderr.contains("the pulls that hub.example allows your network"), "{ran:?}");
    ensure!(ran.stdout.contains("These steps let Belay update"), "{ran:?}");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn a_narrow_table_shows_what_belay_would_deploy(#[values(80, 120)] width: u16) -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    let tags = "16.2.0-debian-12-r3 16.6.0-debian-12-r1 17.2.0-debian-12-r0";
    let name = format!("a-database-with-a-long-name-{width}");
    laptop.deploy(&name, &format!("hub.example/bitnami/postgresql {tags}")).await?;
    let label = json!({ "metadata": { "labels": { "table": name } } });
    let api = Api::<Deployment>::namespaced(laptop.scene.client.clone(), &laptop.scene.namespace);
    api.patch(&name, &PatchParams::default(), &Patch::Merge(label)).await?;

    // The selector keeps the workloads of other tests out.
    let words = ["outdated", "-A", "-l", &format!("table={name}")];
    let table = laptop.cli(&words, Some(width))?.run().await.stdout;

    ensure!(table.contains("SAME MAJOR") && table.contains(" 16.6.0"), "{table}");
    ensure!(table.lines().all(|line| line.chars().count() <= width.into()), "{table}");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn a_login_without_the_right_to_one_repository_reads_the_others(
    #[values(false, true)] uses_basic_auth: bool,
) -> Result<()> {
    let laptop = Laptop::start(Registries { uses_basic_auth, ..Registries::default() }).await?;
    laptop.deploy("a", "hub.example/a/secret 1.0.0").await?;
    laptop.deploy("b", "hub.example/b/private 1.0.0").await?;
    laptop.deploy("c", "hub.example/c/private 1.0.0").await?;
    laptop.log_in(PASSWORD)?;

    let ran = laptop.outdated().await?;
    ensure!(ran.stdout.contains("accepts the login, but does not let it read"), "{ran:?}");
    assert_eq!(ran.stderr, "0 outdated, 2 up to date, 1 unknown.\n");

    laptop.log_in("last year's")?;
    let ran = laptop.outdated().await?;
    assert_eq!(laptop.registries().failed_logins, 1);
    ensure!(ran.stderr.contains("docker login hub.example"), "{ran:?}");
    Ok(())
}

#[tokio::test]
async fn a_row_that_is_not_finished_in_time_names_the_option() -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    laptop.deploy("quick", "hub.example/acme/quick 1.0.0 1.1.0").await?;
    laptop.deploy("slow", "quay.example/acme/limited 1.0.0").await?;

    let report = laptop.cli(&["outdated", "--timeout=8s", "-o=json"], None)?.run().await.json()?;

    assert_eq!(report["items"][0]["newest"], "1.1.0");
    assert_eq!(report["items"][1]["status"], "Unknown");
    let message = report["items"][1].get("message").and_then(Value::as_str);
    ensure!(message.is_some_and(|message| message.contains("--timeout")), "{report}");
    Ok(())
}

#[tokio::test]
async fn one_printed_command_allows_all_private_registries() -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    let port = laptop.server.port;
    laptop.deploy("a", &format!("127.0.0.1:{port}/acme/a 1.0.0")).await?;
    laptop.deploy("b", &format!("localhost:{port}/acme/b 1.0.0")).await?;

    let refused = laptop.outdated().await?;
    assert_eq!(laptop.registries().requests, 0);
    let command = refused.stderr.split('`').nth(1).context("no command")?;
    let words: Vec<_> = command.split(' ').skip(2).collect();

    let ran = laptop.cli(&words, None)?.run().await;
    assert_eq!(ran.stderr, "0 outdated, 2 up to date, 0 unknown.\n", "{command}");
    let steps = laptop.cli(&[&["outdated", "b"], &words[1..]].concat(), None)?.run().await;
    ensure!(steps.stdout.contains("give registry.mirrors the name"), "{steps:?}");
    // As with Docker, this machine is not reached through the proxy.
    assert_eq!(laptop.proxy.asked(), Vec::<String>::new());
    Ok(())
}

#[tokio::test]
async fn a_failed_connection_names_the_next_step() -> Result<()> {
    let laptop = Laptop::start(Registries::default()).await?;
    laptop.deploy("web", "hub.example/acme/web 1.0.0").await?;
    let cli = || laptop.cli(&["outdated"], None);

    let ran = cli()?.variable("HTTPS_PROXY", &laptop.proxy.url).run().await;
    ensure!(ran.stderr.contains("the proxy localhost. Check HTTPS_PROXY"), "{ran:?}");

    fs::write(laptop.folder.path().join("ca.crt"), Authority::new()?.certificate().as_bytes())?;
    let ran = cli()?.run().await;
    ensure!(ran.stderr.contains("--registry-ca-file"), "{ran:?}");
    Ok(())
}
