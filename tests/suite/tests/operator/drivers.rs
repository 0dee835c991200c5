//! When a Rollback ends, the active Release is the one that its backend runs.
//!
//! The Argo CD here gives the answers in `recordings/argocd.json`, which `needs_argo::cd` compares
//! with the real one's.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::{Context as _, Result, ensure};
use belay_api::{
    Duration, Release, Signature,
    conditions::{ConditionStatus, find, status},
    names,
    rollback::{Driver, RollbackStatus},
};
use belay_operator::{config::AllowRules, metrics::Metrics};
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::{
    fault::{Answer, Call, Calls, Fault, FaultPlan, Nth, Relay, Trace, Verb},
    github::{DeploymentState, NewRelease, Rights},
    https::JsonServer,
};
use futures::future::try_join_all;
use http::{Method, Response, StatusCode, header::RETRY_AFTER};
use kube::api::{ListParams, PostParams};
use rstest::rstest;
use serde_json::{Value, json};

use crate::{
    automation::{analysing, policy},
    pipelines::{deploy, drivers, plugin, shows},
    support::{
        ask_for, ended, kubectl, release, rollback, traced, wait_for_release, wait_for_rollback,
    },
};

/// What the recording has in place of the namespace, and of Belay's mark on a sync.
pub(crate) const NAMESPACE: &str = "NAMESPACE";
pub(crate) const MARK: &str = "MARK";

pub(crate) fn recorded() -> Result<Value> {
    Ok(serde_json::from_str(&std::fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/recordings/argocd.json"
    ))?)?)
}

/// Names in the recording.
#[derive(Clone)]
struct Application {
    read: &'static str,
    windows: &'static str,
    patch: &'static str,
    sync: &'static str,
    after_sync: &'static str,
    mark: String,
}

impl Default for Application {
    fn default() -> Self {
        Self {
            read: "before",
            windows: "window open",
            patch: "patched",
            sync: "syncing",
            after_sync: "synced",
            mark: String::new(),
        }
    }
}

/// A mock Argo CD. Every Application runs `v2` at first, and permits rollbacks by the target with
/// its name.
struct Scripted {
    url: String,
    applications: Arc<Mutex<HashMap<String, Application>>>,
    _server: JsonServer,
}

impl Scripted {
    fn start(bed: &Bed) -> Result<Self> {
        let applications = Arc::<Mutex<HashMap<String, Application>>>::default();
        let all = applications.clone();
        let recorded = recorded()?;
        let namespace = bed.namespace.clone();
        let server = JsonServer::answering(None, "argocd", move |head, body| {
            let mut path = head.uri.path().split('/').skip(4);
            let name = path.next().unwrap_or_default();
            let mut all = all.lock().unwrap_or_else(PoisonError::into_inner);
            let application = all.entry(name.to_owned()).or_default();
            let body: Value = serde_json::from_slice(body).unwrap_or_default();
            let answer = match (&head.method, path.next()) {
                (&Method::GET, Some(_)) => application.windows,
                (&Method::GET, None) => application.read,
                (&Method::PATCH, _) if application.patch == "patched" => {
                    let is_undo =
                        body["patch"].as_str().is_some_and(|patch| patch.ends_with(r#""v2"}]"#));
                    application.read = if is_undo { "before" } else { "patched" };
                    application.read
                }
                (&Method::PATCH, _) => application.patch,
                _ if application.sync == "syncing" => {
                    body["infos"][0]["value"]
                        .as_str()
                        .unwrap_or_default()
                        .clone_into(&mut application.mark);
                    application.read = application.after_sync;
                    application.sync
                }
                _ => application.sync,
            };
            let text = recorded[answer]["body"].to_string().replace(MARK, &application.mark);
            Response::builder()
                .status(&*recorded[answer]["status"].to_string())
                .body(text.replace(&format!("{NAMESPACE}/web"), &format!("{namespace}/{name}")))
        })?;
        Ok(Self { url: format!("http://127.0.0.1:{}", server.port), applications, _server: server })
    }

    fn of<T>(&self, name: &str, work: impl FnOnce(&mut Application) -> T) -> T {
        let mut all = self.applications.lock().unwrap_or_else(PoisonError::into_inner);
        work(all.entry(name.to_owned()).or_default())
    }
}

/// A pipeline has deployed `v1` and then `v2` from `source`, and somebody rolls back. The Rollback
/// is named like the target.
pub(crate) async fn roll_back(
    bed: &Bed,
    target: &str,
    source: &str,
    driver: Driver,
    seconds: u64,
) -> Result<()> {
    for (day, id) in [(1, "v1"), (2, "v2")] {
        let release: Release = serde_json::from_value(json!({
            "metadata": { "name": release_name(target, id)?, "annotations": {
                "belay.dev/active": "true", "belay.dev/deployment-end-time": format!("2025-01-0{day}T00:00:00Z"),
            } },
            "config": { "targetName": target, "revisions": [{ "name": "application", "id": id, "type": "github", "source": source }] },
        }))?;
        bed.releases().create(&PostParams::default(), &release).await?;
    }
    is_active(bed, target, "v2").await?;
    ask_for(bed, rollback(target, ""), |spec| {
        target.clone_into(&mut spec.to_release_ref.target);
        spec.driver = driver;
        spec.timeout = Duration::from_secs(seconds);
    })
    .await
    .map(drop)
}

fn release_name(target: &str, id: &str) -> Result<String> {
    Ok(names::release_name(&target.parse()?, &Signature::of(target, [("application", id)])))
}

pub(crate) async fn is_active(bed: &Bed, target: &str, id: &str) -> Result<()> {
    bed.wait(&format!("{id} of {target} to be active"), || async {
        let found =
            bed.releases().get(&release_name(target, id)?).await?.status.unwrap_or_default();
        ensure!(status(&found.conditions, "Active") == ConditionStatus::True, "{found:?}");
        Ok(())
    })
    .await
}

pub(crate) async fn says(bed: &Bed, target: &str, words: &str) -> Result<()> {
    let has = |status: &RollbackStatus| status.message.as_ref()?.contains(words).then_some(());
    wait_for_rollback(bed, target, words, has).await
}

/// A driver's backend behind a relay. The paths of its calls name the target.
pub(crate) struct Backend {
    pub(crate) url: String,
    plan: FaultPlan,
    _relay: Relay,
}

impl Backend {
    pub(crate) async fn start(upstream: &str) -> Result<Self> {
        let plan = FaultPlan::new();
        let relay = Relay::start(&plan, upstream.trim_start_matches("http://")).await?;
        Ok(Self { url: relay.url(), plan, _relay: relay })
    }

    fn calls(&self, target: &str) -> Trace {
        self.plan.trace().of(&Calls::any().segment(target))
    }
}

/// The writes that took effect.
pub(crate) fn writes(relay: &Backend, target: &str) -> Vec<Method> {
    let taken = relay.calls(target).writes().filter(Call::is_taken);
    let method = |call: &Call| match &call.id.verb {
        Verb::Http(method) => Some(method.clone()),
        _ => None,
    };
    taken.calls().iter().filter_map(method).collect()
}

/// Plays one Rollback without faults, and then one for each fault at each of its calls. Of the
/// calls after its last write, only the `polls` that always happen get faults.
pub(crate) async fn under_every_fault(
    relay: &Backend,
    polls: usize,
    play: impl AsyncFn(&str) -> Result<()>,
) -> Result<()> {
    play("calm").await?;
    let calm = relay.calls("calm");
    let last_write =
        calm.calls().iter().rposition(|call| call.id.is_write()).context("no write")?;
    let mut faults = Vec::new();
    for (nth, call) in (1..).zip(&calm.calls()[..=last_write + polls]) {
        let mut pairs = vec![(Fault::ResetAfter, Fault::Reset)];
        for status in [400, 403, 404, 429, 502] {
            let mut answer =
                Answer::new(StatusCode::from_u16(status)?).body(r#"{"message":"injected"}"#);
            if status == 429 {
                answer = answer.header(RETRY_AFTER, 1.into());
            }
            pairs.push((Fault::AnswerAfter(answer.clone()), Fault::Answer(answer)));
        }
        for (after_effect, without_effect) in pairs {
            faults.push((nth, after_effect));
            faults.extend(call.id.is_write().then_some((nth, without_effect)));
        }
    }
    let faults: Vec<_> = faults.into_iter().enumerate().collect();
    for some in faults.chunks(18) {
        try_join_all(some.iter().map(async |(number, (nth, fault))| {
            let target = format!("t{number}");
            let what = format!("{fault:?} at call {nth}");
            relay.plan.inject(Calls::any().segment(&target), Nth::Only(*nth), fault.clone());
            play(&target).await.with_context(|| what.clone())?;
            let calls = relay.calls(&target);
            ensure!(!calls.faults().calls().is_empty(), "{what} did not happen");
            ensure!(writes(relay, &target) == writes(relay, "calm"), "{what}: {calls}");
            Ok(())
        }))
        .await?;
    }
    Ok(())
}

pub(crate) async fn succeeds_at_once(bed: &Bed, target: &str) -> Result<()> {
    let end = ended(bed, target, "DeploymentSucceeded").await?;
    ensure!(end.attempt_count == Some(1), "{end:?}");
    is_active(bed, target, "v1").await
}

fn deploys_all(bed: &Bed, github: &str) -> Result<Wiring> {
    let allow =
        AllowRules::default().with_deployments(vec![format!("{}=acme/*", bed.namespace).parse()?]);
    Ok(Wiring { allow, github: Some(github.to_owned()), ..Wiring::default() })
}

#[rstest]
#[case::window(|application: &mut Application| application.windows = "window closed", "a sync window forbids")]
#[case::exhaustive_window_after_the_patch(|application: &mut Application| application.sync = "sync in a window", "blocked by sync window")]
#[case::exhaustive_git_away(|application: &mut Application| application.patch = "patch without git", "repository not accessible")]
#[case::git_away_after_the_patch(|application: &mut Application| application.sync = "sync without git", "400")]
#[tokio::test]
async fn an_obstacle_is_waited_out_or_the_application_is_left_as_it_was(
    #[case] obstacle: fn(&mut Application),
    #[case] words: &str,
) -> Result<()> {
    let bed = Bed::new("obstacle").await?;
    let server = Scripted::start(&bed)?;
    let operator = Running::start(&bed, drivers(&bed, &server.url)?)?;
    for (target, seconds) in [("patient", 600), ("hasty", 4)] {
        server.of(target, obstacle);
        roll_back(&bed, target, "acme/web", Driver::Argocd, seconds).await?;
    }
    says(&bed, "patient", words).await?;
    ended(&bed, "hasty", "DeadlineExceeded").await?;
    assert_eq!(server.of("hasty", |application| application.read), "before");
    is_active(&bed, "hasty", "v2").await?;
    server.of("patient", |application| {
        *application = Application {
            read: application.read,
            after_sync: "self-healed",
            ..Application::default()
        }
    });
    succeeds_at_once(&bed, "patient").await?;
    operator.stop().await
}

#[tokio::test]
async fn a_renamed_repository_is_followed_if_its_new_name_is_allowed() -> Result<()> {
    let bed = Bed::new("renamed").await?;
    bed.publish("v1")?;
    std::fs::write(&bed.token, bed.github.create_token("deploys", &Rights::write(["acme/web"]))?)?;
    let operator = Running::start(&bed, deploys_all(&bed, bed.github.base_url())?)?;
    bed.github.rename_repository("acme/web", "bank/web")?;
    roll_back(&bed, "moved", "acme/web", Driver::Github, 600).await?;
    ended(&bed, "moved", "DeploymentFailed").await?;
    says(&bed, "moved", "acme/web is now bank/web").await?;
    assert_eq!(bed.github.log().count(|request| request.method == "POST"), 0);
    bed.github.rename_repository("bank/web", "acme/site")?;
    roll_back(&bed, "renamed", "acme/web", Driver::Github, 600).await?;
    let id =
        wait_for_rollback(&bed, "renamed", "a deployment", |status| status.deployment_id.clone())
            .await?;
    bed.github.report_deployment("acme/site", id.parse()?, DeploymentState::Success)?;
    succeeds_at_once(&bed, "renamed").await?;
    operator.stop().await
}

#[tokio::test]
async fn a_policy_says_by_day_what_it_lacks() -> Result<()> {
    let bed = Bed::new("by-day").await?;
    let server = Scripted::start(&bed)?;
    server.of("web", |application| application.read = "absent");
    let operator = Running::start(&bed, drivers(&bed, &server.url)?)?;
    deploy(&bed).await?;
    policy(&bed, json!({})).await?;
    shows(&bed, "status web", "set rollbackTemplate.spec.driver").await?;
    let patch = r#"--patch={"spec":{"rollbackTemplate":{"spec":{"driver":"argocd"}}}}"#;
    kubectl(&bed, &["patch", "arbp/guard", "--type=merge", patch]).await?;
    shows(&bed, "why web", "lacks the annotation belay.dev/moved-by").await?;
    server.of("web", |application| application.read = "before");
    shows(&bed, "why web", "nothing writes RollbackRequired: analysis is off").await?;
    assert_eq!(server.of("web", |application| application.read), "before", "a probe only reads");
    operator.stop().await
}

#[tokio::test]
async fn after_a_half_failed_deployment_the_last_good_release_is_deployed_again() -> Result<()> {
    let bed = Bed::new("half").await?;
    std::fs::write(&bed.token, bed.github.create_token("deploys", &Rights::write(["acme/web"]))?)?;
    let operator = Running::start(&bed, drivers(&bed, bed.github.base_url())?)?;
    deploy(&bed).await?;
    shows(&bed, "record web v3 --repo acme/web --starting", "recorded").await?;
    shows(&bed, "status web", "has not ended; if it failed: kubectl release rollback web").await?;
    shows(&bed, "rollback web --driver github --yes", "v3  →  v2").await?;
    let name = bed
        .rollbacks()
        .list(&ListParams::default())
        .await?
        .items
        .remove(0)
        .metadata
        .name
        .unwrap_or_default();
    let id = wait_for_rollback(&bed, &name, "a deployment", |status| status.deployment_id.clone())
        .await?;
    bed.github.report_deployment("acme/web", id.parse()?, DeploymentState::Success)?;
    says(&bed, &name, "v2 is deployed").await?;
    let text = plugin(&bed, "status web").await;
    assert!(text.contains("v2 (web-") && !text.contains("has not ended"), "{text}");
    operator.stop().await
}

#[tokio::test]
async fn a_release_that_came_and_went_while_the_operator_was_down_is_a_way_back() -> Result<()> {
    let bed = Bed::new("down").await?;
    let first = Running::start(&bed, analysing())?;
    shows(&bed, "record web v1", "recorded").await?;
    wait_for_release(&bed, "web", "v1", ("Healthy", "Unknown", "AnalysisMissing")).await?;
    first.stop().await?;
    for id in ["v2", "v3"] {
        shows(&bed, &format!("record web {id}"), "recorded").await?;
    }
    let earlier = "belay.dev/deployment-end-time=2025-01-01T00:00:00Z";
    kubectl(&bed, &["annotate", "--overwrite", "release", &release_name("web", "v2")?, earlier])
        .await?;
    let second = Running::start(&bed, analysing())?;
    shows(&bed, "rollback web --driver github --dry-run", "v3  →  v2").await?;
    second.stop().await
}

#[tokio::test]
async fn record_drops_no_option_silently() -> Result<()> {
    let bed = Bed::new("record").await?;
    for (options, wanted) in [
        ("v1", "recorded"),
        ("v1 --repo acme/web", "exists with another source or none"),
        ("v2 --label belay.dev/target=api", "that label is already web"),
        ("v2 --revision application=v3", "has an id already"),
        ("v2 --revision-source chart=base", "no --revision of that name"),
        ("v2 --revision chart=1.0.0 --revision-source chart=base --no-global-analysis", "recorded"),
    ] {
        let text = plugin(&bed, &format!("record web {options}")).await;
        assert!(text.contains(wanted), "{options}: {text}");
    }
    let recorded = json!(release(&bed, "web", "v2").await?);
    assert_eq!(
        recorded["config"]["revisions"][1],
        json!({ "name": "chart", "id": "1.0.0", "source": "base" })
    );
    assert_eq!(recorded["metadata"]["annotations"]["belay.dev/no-global-analysis"], "true");
    Ok(())
}

#[tokio::test]
async fn a_limit_that_was_just_raised_deletes_nothing() -> Result<()> {
    let bed = Bed::new("limit").await?;
    let limit = async |limit: u8| {
        let annotation = format!("belay.dev/release-limit={limit}");
        kubectl(&bed, &["annotate", "--overwrite", "namespace", &bed.namespace, &annotation]).await
    };
    limit(2).await?;
    let operator = bed.operator()?;
    for id in ["v1", "v2", "v3"] {
        if id == "v3" {
            limit(3).await?;
        }
        shows(&bed, &format!("record web {id}"), "recorded").await?;
        wait_for_release(&bed, "web", id, ("Active", "True", "Annotated")).await?;
    }
    // The copy of its status is written only when there is nothing else to do.
    bed.wait("the operator to rest", || async {
        let annotations =
            release(&bed, "web", "v3").await?.metadata.annotations.unwrap_or_default();
        annotations.contains_key("belay.dev/saved-status").then_some(()).context("not yet")
    })
    .await?;
    assert_eq!(bed.releases().list(&ListParams::default()).await?.items.len(), 3);
    operator.stop().await
}

/// When the response is lost, the operator learns of its own write only from the watch.
#[tokio::test]
async fn each_rollback_and_release_counts_once_although_answers_are_lost() -> Result<()> {
    let bed = Bed::new("counts").await?;
    let plan = FaultPlan::new();
    let metrics = Arc::new(Metrics::new());
    for resource in ["rollbacks/status", "releases/status"] {
        for nth in 1..=4 {
            plan.inject(
                Calls::any().writes().resource(resource),
                Nth::Only(nth),
                Fault::ResetAfter,
            );
        }
    }
    let wiring = Wiring {
        client: Some(traced(&bed, &plan)?),
        metrics: metrics.clone(),
        ..Wiring::default()
    };
    let operator = Running::start(&bed, wiring)?;
    deploy(&bed).await?;
    for number in 0..30 {
        let name = format!("drill-{number}");
        ask_for(&bed, rollback(&name, ""), |spec| spec.driver = Driver::Noop).await?;
        wait_for_rollback(&bed, &name, "its end", |status| {
            find(&status.conditions, "Succeeded").map(drop)
        })
        .await?;
    }
    bed.wait("the counts", || async {
        let text = metrics.encode();
        let sum = |name| -> u32 {
            let lines = text.lines().filter(|line| line.starts_with(name));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok()).sum()
        };
        let counts = (sum("belay_rollback_terminal_total"), sum("belay_release_ended_total"));
        ensure!(counts == (30, 1), "{counts:?}");
        Ok(())
    })
    .await?;
    operator.stop().await
}

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn argo_cd_deploys_once_whichever_answer_is_bad() -> Result<()> {
        let bed = Bed::new("argocd-faults").await?;
        let server = Scripted::start(&bed)?;
        let relay = Backend::start(&server.url).await?;
        let operator = Running::start(&bed, drivers(&bed, &relay.url)?)?;
        under_every_fault(&relay, 1, async |target| {
            roll_back(&bed, target, "acme/web", Driver::Argocd, 600).await?;
            succeeds_at_once(&bed, target).await?;
            ensure!(server.of(target, |application| application.read) == "synced");
            Ok(())
        })
        .await?;
        assert_eq!(writes(&relay, "calm"), [Method::PATCH, Method::POST]);
        operator.stop().await
    }

    #[tokio::test]
    async fn github_deploys_once_whichever_answer_is_bad() -> Result<()> {
        let bed = Bed::new("github-faults").await?;
        let repos: Vec<_> = (0..60)
            .map(|number| format!("acme/t{number}"))
            .chain(["acme/calm".to_owned()])
            .collect();
        for repo in &repos {
            bed.github.create_repository(repo)?;
            bed.github.publish(repo, NewRelease::new("v1"))?;
        }
        std::fs::write(
            &bed.token,
            bed.github.create_token("deploys", &Rights::write(repos.clone()))?,
        )?;
        let relay = Backend::start(bed.github.base_url()).await?;
        let operator = Running::start(&bed, deploys_all(&bed, &relay.url)?)?;
        under_every_fault(&relay, 2, async |target| {
            let repo = format!("acme/{target}");
            roll_back(&bed, target, &repo, Driver::Github, 600).await?;
            let id = wait_for_rollback(&bed, target, "a deployment", |status| {
                status.deployment_id.clone()
            })
            .await?;
            // While another target's 429 holds the client back, a poll makes no call. And a poll
            // that is still on its way would see the success, so that no second one would follow.
            bed.wait("the answer to the first poll", || async {
                let polls = relay.calls(target).of(&Calls::any().segment("statuses"));
                ensure!(polls.calls().iter().any(Call::is_taken), "none");
                Ok(())
            })
            .await?;
            bed.github.report_deployment(&repo, id.parse()?, DeploymentState::Success)?;
            succeeds_at_once(&bed, target).await
        })
        .await?;
        assert_eq!(writes(&relay, "calm"), [Method::POST]);
        operator.stop().await
    }
}
