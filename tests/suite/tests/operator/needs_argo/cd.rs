//! The driver `argocd` against the real Argo CD.

use std::{fs, path::PathBuf, process::Command};

use anyhow::{Context as _, Result, ensure};
use belay_api::rollback::Driver;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::{
    argo::{self, ArgoCd},
    fault::{Calls, Fault, FaultPlan, Nth},
};
use http::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    drivers::{
        Backend, MARK, NAMESPACE, is_active, recorded, roll_back, says, succeeds_at_once,
        under_every_fault, writes,
    },
    pipelines::{drivers, shows},
    support::{ended, kubectl, traced},
};

/// Argo CD behind a relay, and Git repositories.
struct Lab {
    bed: Bed,
    server: ArgoCd,
    relay: Backend,
    git: TempDir,
}

impl Lab {
    async fn start() -> Result<Self> {
        let bed = Bed::apart("argocd").await?;
        let server = ArgoCd::start(bed.world.cluster, &bed.namespace).await?;
        fs::write(&bed.token, &server.token)?;
        Ok(Self {
            relay: Backend::start(&server.url).await?,
            bed,
            server,
            git: tempfile::tempdir()?,
        })
    }

    fn operator(&self) -> Result<Running> {
        Running::start(&self.bed, drivers(&self.bed, &self.relay.url)?)
    }

    fn folder(&self, name: &str) -> PathBuf {
        self.git.path().join("acme").join(name)
    }

    /// The repository `acme/NAME`. At the tags `v1` and `v2`, each of its folders makes a ConfigMap
    /// that names the tag, except that at `v1` the API server refuses that of `broken`, and `empty`
    /// has none.
    fn source(&self, name: &str, path: &str) -> Result<Value> {
        let folder = self.folder(name);
        for tag in ["v1", "v2"] {
            let map = |data| json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name }, "data": data });
            let plain = map(json!({ "tag": tag }));
            let old = |old: Value| if tag == "v1" { old } else { plain.clone() };
            for (file, content) in [
                ("broken/map.json", old(map(json!({ "no key": "" })))),
                ("empty/map.json", old(json!({ "apiVersion": "v1", "kind": "List", "items": [] }))),
                ("plain/map.json", plain.clone()),
                (
                    "chart/Chart.yaml",
                    json!({ "apiVersion": "v2", "name": "web", "version": "1.0.0" }),
                ),
                ("chart/templates/map.yaml", map(json!({ "tag": "{{ .Values.tag }}" }))),
                ("production.yaml", json!({ "tag": tag })),
            ] {
                fs::create_dir_all(folder.join(file).parent().context("no folder")?)?;
                fs::write(folder.join(file), content.to_string())?;
            }
            for words in ["init", "add .", "commit -m change", &format!("tag {tag}")] {
                let mut git = Command::new("git");
                git.args(["-c", "user.name=test", "-c", "user.email=test@example.invalid"])
                    .args(words.split(' '));
                // The recording has the commits' ids.
                git.envs(
                    ["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"]
                        .map(|key| (key, "2025-01-01T00:00:00Z")),
                );
                let output =
                    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(&folder).output()?;
                ensure!(output.status.success(), "git {words}");
            }
        }
        Ok(
            json!({ "repoURL": format!("file://{}", folder.display()), "path": path, "targetRevision": "v2" }),
        )
    }

    async fn apply(&self, kind: &str, metadata: &Value, spec: &Value) -> Result<()> {
        Ok(argo::apply(
            self.bed.world.cluster,
            &self.bed.namespace,
            &[argo::object(kind, metadata, spec)],
        )
        .await?)
    }

    /// The project `windowed`, which may be in a deny window.
    async fn window(&self, is_closed: bool) -> Result<()> {
        let deny = json!({ "kind": "deny", "schedule": "* * * * *", "duration": "1h", "applications": ["*"] });
        let spec = json!({
            "sourceRepos": ["*"], "destinations": [{ "server": "*", "namespace": "*" }],
            "syncWindows": Vec::from_iter(is_closed.then_some(deny)),
        });
        self.apply("AppProject", &json!({ "name": "windowed" }), &spec).await
    }

    fn application(&self, name: &str, mut spec: Value) -> (Value, Value) {
        spec["project"] = spec.get("project").cloned().unwrap_or_else(|| "default".into());
        spec["destination"] = json!({ "name": "in-cluster", "namespace": self.bed.namespace });
        let consent = format!("{}/{name}", self.bed.namespace);
        (json!({ "name": name, "annotations": { "belay.dev/moved-by": consent } }), spec)
    }

    /// Creates an Application, and waits until it runs `v2`.
    async fn deploy(&self, name: &str, spec: Value) -> Result<()> {
        let (metadata, spec) = self.application(name, spec);
        self.apply("Application", &metadata, &spec).await?;
        if spec["syncPolicy"].is_null() {
            self.until(Method::POST, &format!("{name}/sync"), &json!({}), |_| true).await?;
        }
        self.settled(name, 1).await.map(drop)
    }

    /// Waits until the Application is in sync after this many completed syncs, and returns it.
    async fn settled(&self, name: &str, syncs: usize) -> Result<Value> {
        self.until(Method::GET, name, &Value::Null, |application| {
            let status = &application["status"];
            status["history"].as_array().map(Vec::len) == Some(syncs)
                && application["operation"].is_null()
                && status["sync"]["status"] == "Synced"
                && status["operationState"]["phase"] == "Succeeded"
        })
        .await
    }

    async fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let url = format!("{}/api/v1/applications/{path}", self.server.url);
        let request = reqwest::Client::new().request(method, url).bearer_auth(&self.server.token);
        let request = if body.is_null() { request } else { request.body(body.to_string()) };
        let answer = request.header("content-type", "application/json").send().await?;
        let status = answer.status().as_u16();
        Ok(
            json!({ "status": status, "body": serde_json::from_slice::<Value>(&answer.bytes().await?)? }),
        )
    }

    async fn until(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        is: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        self.bed
            .wait(path, || async {
                let answer = self.call(method.clone(), path, body).await?;
                ensure!(answer["status"] == 200 && is(&answer["body"]), "{answer}");
                Ok(answer)
            })
            .await
    }

    /// Waits until Argo CD runs and targets this tag, and its Release is active.
    async fn agrees(&self, name: &str, tag: &str) -> Result<()> {
        self.bed
            .wait(&format!("{name} to run {tag}"), || async {
                let runs =
                    kubectl(&self.bed, &["get", "configmap", name, "-ojsonpath={.data.tag}"])
                        .await?;
                let wants = kubectl(
                    &self.bed,
                    &["get", "application", name, "-ojsonpath={.spec..targetRevision}"],
                )
                .await?;
                ensure!(
                    runs == tag && wants.split(' ').all(|wanted| wanted == tag),
                    "{runs}, {wants}"
                );
                Ok(())
            })
            .await?;
        is_active(&self.bed, name, tag).await
    }

    async fn roll_back(&self, name: &str, seconds: u64) -> Result<()> {
        roll_back(&self.bed, name, &format!("acme/{name}"), Driver::Argocd, seconds).await
    }

    async fn drift(&self, name: &str) -> Result<()> {
        let patch = r#"--patch={"data":{"tag":"drifted"}}"#;
        kubectl(&self.bed, &["patch", "configmap", name, "--type=merge", patch]).await.map(drop)
    }
}

/// Drops what differs between runs. Each time becomes a second that counts the syncs before it.
fn trim(value: &mut Value, syncs: u64) {
    const VOLATILE: [&str; 13] = [
        "managedFields",
        "resourceVersion",
        "generation",
        "uid",
        "creationTimestamp",
        "reconciledAt",
        "health",
        "resources",
        "summary",
        "conditions",
        "deployStartedAt",
        "comparedTo",
        "autoHealAttemptsCount",
    ];
    match value {
        Value::Array(all) => all.iter_mut().for_each(|child| trim(child, syncs)),
        Value::Object(all) => {
            all.retain(|key, _| !VOLATILE.contains(&&**key));
            let syncs = all.get("id").and_then(Value::as_u64).unwrap_or(syncs);
            for (key, child) in all {
                if key.ends_with("At") {
                    *child = format!("2025-01-03T00:00:0{syncs}Z").into();
                }
                trim(child, syncs);
            }
        }
        _ => {}
    }
}

#[tokio::test]
async fn argo_cd_answers_as_recorded() -> Result<()> {
    let lab = Lab::start().await?;
    lab.window(false).await?;
    lab.deploy("web", json!({ "project": "windowed", "source": lab.source("web", "plain")? }))
        .await?;
    let mut answers = json!({});
    let mut keep = |name: &str, syncs, mut answer: Value| {
        trim(&mut answer, syncs);
        answers[name] = answer;
    };
    let set = |path: &str, value: Value| json!({ "patchType": "json", "patch": json!([{ "op": "add", "path": path, "value": value }]).to_string() });
    let none = Value::Null;
    let patch = set("/spec/source/targetRevision", "v1".into());
    let sync = json!({ "infos": [{ "name": "belay-rollback", "value": MARK }] });
    keep("absent", 0, lab.call(Method::GET, "absent", &none).await?);
    keep("before", 0, lab.settled("web", 1).await?);
    let folder = lab.folder("web");
    let away = lab.folder("away");
    fs::rename(&folder, &away)?;
    keep("patch without git", 0, lab.call(Method::PATCH, "web", &patch).await?);
    keep("sync without git", 0, lab.call(Method::POST, "web/sync", &sync).await?);
    fs::rename(&away, &folder)?;
    lab.call(Method::PATCH, "web", &patch).await?;
    let is_compared = |application: &Value| application["status"]["sync"]["status"] == "OutOfSync";
    keep("patched", 0, lab.until(Method::GET, "web", &none, is_compared).await?);
    for (name, is_closed) in [("window closed", true), ("window open", false)] {
        lab.window(is_closed).await?;
        keep(
            name,
            0,
            lab.until(Method::GET, "web/syncwindows", &none, |windows| {
                windows["canSync"] == !is_closed
            })
            .await?,
        );
        if is_closed {
            keep("sync in a window", 0, lab.call(Method::POST, "web/sync", &sync).await?);
        }
    }
    keep("syncing", 0, lab.call(Method::POST, "web/sync", &sync).await?);
    keep("synced", 1, lab.settled("web", 2).await?);
    lab.call(
        Method::PATCH,
        "web",
        &set("/spec/syncPolicy", json!({ "automated": { "selfHeal": true } })),
    )
    .await?;
    lab.drift("web").await?;
    let is_healed = |application: &Value| {
        application["status"]["operationState"]["operation"]["initiatedBy"]["automated"] == true
    };
    lab.until(Method::GET, "web", &none, is_healed).await?;
    keep("self-healed", 2, lab.settled("web", 2).await?);
    let text = format!("{answers:#}\n").replace(&lab.git.path().display().to_string(), "");
    let text = text.replace(&lab.bed.namespace, NAMESPACE);
    ensure!(
        serde_json::from_str::<Value>(&text)? == recorded()?,
        "recordings/argocd.json should be:\n{text}"
    );
    Ok(())
}

#[tokio::test]
async fn in_ordinary_set_ups_the_active_release_is_the_one_that_runs() -> Result<()> {
    let lab = Lab::start().await?;
    let bed = &lab.bed;
    let operator = lab.operator()?;
    let automatic = |source| json!({ "source": source, "syncPolicy": { "automated": { "prune": true, "selfHeal": true } } });
    let window = async {
        lab.window(false).await?;
        for name in ["patient", "hasty"] {
            let mut spec = automatic(lab.source(name, "plain")?);
            spec["project"] = "windowed".into();
            lab.deploy(name, spec).await?;
        }
        lab.window(true).await?;
        lab.until(Method::GET, "hasty/syncwindows", &Value::Null, |windows| {
            windows["canSync"] == false
        })
        .await?;
        lab.roll_back("patient", 600).await?;
        lab.roll_back("hasty", 5).await?;
        says(bed, "patient", "a sync window forbids").await?;
        ended(bed, "hasty", "DeadlineExceeded").await?;
        lab.window(false).await?;
        succeeds_at_once(bed, "patient").await?;
        lab.agrees("patient", "v1").await?;
        lab.agrees("hasty", "v2").await
    };
    let self_heal = async {
        lab.deploy("healed", automatic(lab.source("healed", "plain")?)).await?;
        lab.roll_back("healed", 600).await?;
        bed.wait("the Rollback to end while its ConfigMap drifts", || async {
            lab.drift("healed").await?;
            let status = bed.rollbacks().get("healed").await?.status;
            status.filter(belay_api::rollback::RollbackStatus::is_terminal).context("not yet")
        })
        .await?;
        succeeds_at_once(bed, "healed").await?;
        lab.settled("healed", 2).await?;
        lab.agrees("healed", "v1").await
    };
    let sources = async {
        let mut chart = lab.source("sources", "chart")?;
        chart["helm"] = json!({ "valueFiles": ["$config/production.yaml"], "valuesObject": { "limits": null } });
        let values =
            json!({ "repoURL": chart["repoURL"], "ref": "config", "targetRevision": "v2" });
        lab.deploy("sources", json!({ "sources": [chart, values] })).await?;
        let before = lab.settled("sources", 1).await?["body"]["spec"].to_string();
        ensure!(before.contains(r#""limits":null"#), "{before}");
        lab.roll_back("sources", 600).await?;
        succeeds_at_once(bed, "sources").await?;
        let after = lab.settled("sources", 2).await?["body"]["spec"].to_string();
        ensure!(after == before.replace(r#""v2""#, r#""v1""#), "{after}");
        lab.agrees("sources", "v1").await
    };
    let git_away = async {
        lab.deploy("away", json!({ "source": lab.source("away", "plain")? })).await?;
        fs::rename(lab.folder("away"), lab.folder("elsewhere"))?;
        lab.roll_back("away", 600).await?;
        says(bed, "away", "repository not accessible").await?;
        fs::rename(lab.folder("elsewhere"), lab.folder("away"))?;
        succeeds_at_once(bed, "away").await?;
        lab.agrees("away", "v1").await
    };
    let hopeless = async |name: &str, spec, why: &str| {
        lab.deploy(name, spec).await?;
        lab.roll_back(name, 600).await?;
        ended(bed, name, "DeploymentFailed").await?;
        says(bed, name, why).await?;
        says(bed, name, "Belay set targetRevision back to v2").await?;
        lab.agrees(name, "v2").await
    };
    let broken = hopeless("broken", json!({ "source": lab.source("broken", "broken")? }), "no key");
    let empty = hopeless("empty", automatic(lab.source("empty", "empty")?), "would prune all");
    let generated = async {
        let _controller = lab.server.application_sets(bed.world.cluster, &bed.namespace)?;
        let (metadata, spec) =
            lab.application("generated", automatic(lab.source("generated", "plain")?));
        let set = json!({ "generators": [{ "list": { "elements": [{ "region": "eu" }] } }], "template": { "metadata": metadata, "spec": spec } });
        lab.apply("ApplicationSet", &json!({ "name": "regions" }), &set).await?;
        lab.settled("generated", 1).await?;
        lab.roll_back("generated", 600).await?;
        ended(bed, "generated", "DeploymentSuperseded").await?;
        says(bed, "generated", "its ApplicationSet regions").await?;
        let patches =
            writes(&lab.relay, "generated").into_iter().filter(|method| method == Method::PATCH);
        ensure!(patches.count() == 1);
        lab.agrees("generated", "v2").await
    };
    tokio::try_join!(Box::pin(window), Box::pin(self_heal), Box::pin(sources))?;
    tokio::try_join!(Box::pin(git_away), Box::pin(broken), Box::pin(empty), Box::pin(generated))?;
    operator.stop().await
}

#[tokio::test]
async fn argo_cd_deploys_once_whichever_answer_is_bad() -> Result<()> {
    let lab = Lab::start().await?;
    let operator = lab.operator()?;
    under_every_fault(&lab.relay, 1, async |name| {
        lab.deploy(name, json!({ "source": lab.source(name, "plain")? })).await?;
        lab.roll_back(name, 600).await?;
        succeeds_at_once(&lab.bed, name).await?;
        lab.settled(name, 2).await?;
        lab.agrees(name, "v1").await
    })
    .await?;
    operator.stop().await
}

#[tokio::test]
async fn argo_cd_syncs_once_with_consent_although_the_operator_dies() -> Result<()> {
    let lab = Lab::start().await?;
    let plan = FaultPlan::new();
    let bed = &lab.bed;
    lab.deploy("web", json!({ "source": lab.source("web", "plain")? })).await?;
    // The writes record the start, the attempt, and then that the sync was accepted.
    plan.inject(
        Calls::any().writes().resource("rollbacks/status").name("web"),
        Nth::Only(3),
        Fault::CrashBefore,
    );
    let first = Running::start(
        bed,
        Wiring { client: Some(traced(bed, &plan)?), ..drivers(bed, &lab.relay.url)? },
    )?;
    lab.roll_back("web", 600).await?;
    bed.wait("the crash", || async { plan.has_crashed().then_some(()).context("not yet") }).await?;
    first.kill().await;
    lab.settled("web", 2).await?;
    let second = lab.operator()?;
    let end = ended(bed, "web", "DeploymentSucceeded").await?;
    assert_eq!(end.deployment_url, Some(format!("{}/applications/web", lab.relay.url)));
    kubectl(bed, &["annotate", "application/web", "belay.dev/moved-by-"]).await?;
    for (option, token, why) in [
        ("", "a.b.c", "renew the operator's token"),
        ("", &lab.server.token, "lacks the annotation"),
        (" --option argocd_app_name=absent", &lab.server.token, "lacks the annotation"),
    ] {
        fs::write(&bed.token, token)?;
        shows(
            bed,
            &format!("rollback web --driver argocd --to v2 --force --yes --wait=1m{option}"),
            why,
        )
        .await?;
    }
    assert_eq!(writes(&lab.relay, "web"), [Method::PATCH, Method::POST]);
    second.stop().await
}
