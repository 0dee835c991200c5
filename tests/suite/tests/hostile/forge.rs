//! A GitHub that sends hostile responses.

use std::time::Duration;

use anyhow::{Result, ensure};
use belay_api::conditions::find;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::{
    github::{Matching, NewRelease, Reply, Times},
    wait,
};
use jiff::{SignedDuration, Timestamp};
use kube::api::PostParams;
use rstest::rstest;

use crate::{
    messages::say_nothing_of, neighbours::Neighbours, objects::rollback, panics, servers::Trap,
    targets::Targets,
};

/// A repository's response, and what the operator must report.
struct Case {
    name: &'static str,
    /// The path that gives this response, relative to the repository's.
    path: &'static str,
    reply: Reply,
    /// Expected in the target's status.
    words: &'static str,
}

fn answer(status: u16, body: &str) -> Reply {
    Reply::Answer { status, headers: Vec::new(), body: body.to_owned() }
}

fn redirect(trap: &Trap, status: u16, to: &str) -> Reply {
    let headers = vec![("location".to_owned(), trap.in_text(to))];
    Reply::Answer { status, headers, body: String::new() }
}

const LATEST: &str = "/releases/latest";
const FIELDS: &str = "its fields are not those GitHub documents";
const ELSEWHERE: &str = "redirects the repository to a place that is not followed";
const DAY: SignedDuration = SignedDuration::from_hours(24);
/// The operator must not quote anything from a hostile response.
const QUOTED: &str = "a text that nobody should be shown";

fn cases(trap: &Trap) -> Vec<Case> {
    let case = |name, path, reply, words| Case { name, path, reply, words };
    let latest = |name, body: &str, words| case(name, LATEST, answer(200, body), words);
    let to = |name, status, place, words| case(name, LATEST, redirect(trap, status, place), words);
    let release = |fields: &str| format!("{{\"draft\":false,\"prerelease\":false,{fields}}}");
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let long = release(&format!("\"tag_name\":\"{}\",\"published_at\":null", "1".repeat(1 << 20)));
    vec![
        latest("page", "<html>Please log in</html>", "it is not JSON"),
        latest("null", "null", FIELDS),
        latest("list", "[]", FIELDS),
        latest("number", &release(r#""tag_name":7,"published_at":null"#), FIELDS),
        latest("no-date", &release(r#""tag_name":"v9","published_at":7"#), FIELDS),
        latest("long-tag", &long, FIELDS),
        latest("deep", &deep, FIELDS),
        case("garbage", LATEST, Reply::Garbage, "it ends in the middle"),
        case("ten-megabytes", LATEST, Reply::Padded { bytes: 10 << 20 }, "more than 4194304 bytes"),
        case("cut", LATEST, Reply::Truncated { bytes: 20 }, "end of file before"),
        case("closed", LATEST, Reply::Close, "connection closed before"),
        case("silent", LATEST, Reply::Hang, "no whole answer within 1 s"),
        case("drips", LATEST, Reply::Drip, "no whole answer within 1 s"),
        case("teapot", LATEST, answer(418, "{}"), "(418)"),
        case("broken", LATEST, answer(500, QUOTED), "GitHub answered 500"),
        to("to-trap", 302, "http://127.0.0.1:TRAP/", ELSEWHERE),
        to("to-trap-6", 307, "http://[::1]:TRAP/", ELSEWHERE),
        to("to-decimal", 301, "http://2130706433:TRAP/", ELSEWHERE),
        to("to-name", 308, "http://localhost:TRAP/", ELSEWHERE),
        to("to-file", 302, "file:///etc/passwd", ELSEWHERE),
        case("text-id", "", answer(200, r#"{"id":"1","full_name":"a/b","private":false}"#), FIELDS),
        case("low-id", "", answer(200, r#"{"id":-1,"full_name":"a/b","private":false}"#), FIELDS),
        case("moved", "", redirect(trap, 301, "http://127.0.0.1:TRAP/"), ELSEWHERE),
    ]
}

/// Endless pagination, in which each page links to a URL of its own choice.
#[tokio::test]
async fn a_list_without_an_end_is_read_to_a_bound() -> Result<()> {
    panics::watch();
    let bed = Bed::new("pages").await?;
    let trap = Trap::new()?;
    let targets = Targets::watch(&bed);
    let mut neighbours = Neighbours::new(&bed, 1).await?;
    bed.release("v1.0.0").await?;
    let workload = bed.web("1.0.0").annotation("belay.dev/tag-pattern", "v?{version}");
    bed.create(&workload, "helm").await?;
    let link = trap.in_text("<http://127.0.0.1:TRAP/next>; rel=\"next\"");
    let page = serde_json::json!([{
        "tag_name": "v1.0.0", "draft": false, "prerelease": false,
        "published_at": "2026-01-01T00:00:00Z",
    }]);
    let endless = Reply::Answer {
        status: 200,
        headers: vec![("link".to_owned(), link)],
        body: page.to_string(),
    };
    bed.github.script(Matching::path("/repos/acme/web/releases"), Times::Always, endless)?;
    let operator = bed.operator()?;
    neighbours.ready(&targets).await?;
    neighbours.roll(&bed, &targets).await?;
    targets.healthy("web", "1.0.0").await?;
    bed.wait_for_condition("web", "ListTruncated", "ListTruncated").await?;
    let pages: Vec<_> = bed
        .github
        .log()
        .requests()
        .iter()
        .filter(|request| request.path == "/repos/acme/web/releases")
        .map(|request| request.query.clone())
        .collect();
    let number = |query: &String| {
        let page = query.split('&').find_map(|part| part.strip_prefix("page="));
        page.map_or(Ok(1), str::parse::<u32>)
    };
    let last = pages.iter().map(number).collect::<Result<Vec<_>, _>>()?.into_iter().max();
    ensure!(last == Some(10), "{pages:?}");
    trap.is_untouched()?;
    operator.stop().await?;
    panics::none()
}

/// If a proxy says to retry in the year 9999, the operator waits one day. It sends no request
/// meanwhile, and work that needs no GitHub continues.
#[rstest]
#[case::seconds(429, "retry-after", "99999999999")]
#[case::exhaustive_date(403, "retry-after", "Thu, 31 Dec 9998 23:59:59 GMT")]
#[case::exhaustive_window(403, "x-ratelimit-reset", "253370764799")]
// Beyond the range of any clock.
#[case::exhaustive_last_date(403, "retry-after", "Fri, 31 Dec 9999 23:59:59 GMT")]
#[tokio::test]
async fn a_wait_without_an_end_is_a_day_at_most(
    #[case] status: u16,
    #[case] header: &str,
    #[case] value: &str,
) -> Result<()> {
    panics::watch();
    let bed = Bed::new("patience").await?;
    let targets = Targets::watch(&bed);
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0"), "helm").await?;
    let operator = bed.operator()?;
    targets.healthy("web", "1.0.0").await?;
    bed.release("v1.1.0").await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    let throttled = Reply::Answer {
        status,
        headers: vec![
            (header.to_owned(), value.to_owned()),
            ("x-ratelimit-limit".to_owned(), "5000".to_owned()),
            ("x-ratelimit-remaining".to_owned(), "0".to_owned()),
        ],
        body: "{}".to_owned(),
    };
    bed.github.script(Matching::any(), Times::Always, throttled)?;
    let until = wait::until("web to say that GitHub is not asked", wait::SOON, || {
        let status = targets.of("web").unwrap_or_default().status;
        let forge = status.forge.as_ref().and_then(|forge| forge.reset_time.clone());
        std::future::ready(forge.ok_or(format!("{status:?}")))
    })
    .await?;
    let wait = until.0.duration_since(Timestamp::now());
    ensure!(wait > DAY / 2 && wait < DAY + SignedDuration::from_mins(5), "{wait}");
    let mark = bed.github.mark();
    // The current rollout still gets its verdict, and a user can roll back.
    bed.wait_for_healthy("web", "v1.1.0").await?;
    bed.rollbacks().create(&PostParams::default(), &rollback("back", "web", "")).await?;
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    let log = bed.github.log();
    let early = log.since(mark).requests().iter().filter(|request| request.at < until.0).count();
    ensure!(early == 0, "GitHub was asked {early} times before {}", until.0);
    operator.stop().await?;
    panics::none()
}

mod exhaustive {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn answers_of_github_that_make_no_sense_are_said_so_and_hurt_nobody_else() -> Result<()> {
        panics::watch();
        let bed = Bed::new("forge").await?;
        let trap = Trap::new()?;
        let targets = Targets::watch(&bed);
        let mut neighbours = Neighbours::new(&bed, 1).await?;
        let cases = cases(&trap);
        bed.push("1.0.0").await?;
        bed.push("1.1.0").await?;
        for Case { name, .. } in &cases {
            let repo = format!("acme/{name}");
            bed.github.create_repository(&repo)?;
            bed.github.publish(&repo, NewRelease::new("v1.0.0"))?;
            let workload = bed.workload(name, "1.0.0").annotation("belay.dev/repo", &repo);
            bed.create(&workload, "helm").await?;
        }
        let operator = Running::start(
            &bed,
            Wiring { github_timeout: Duration::from_secs(1), ..Wiring::default() },
        )?;
        neighbours.ready(&targets).await?;
        for Case { name, path, reply, .. } in &cases {
            targets.healthy(name, "1.0.0").await?;
            let at = Matching::path(format!("/repos/acme/{name}{path}"));
            bed.github.script(at, Times::Always, reply.clone())?;
            bed.github.publish(&format!("acme/{name}"), NewRelease::new("v1.1.0"))?;
        }
        for Case { name, words, .. } in &cases {
            wait::until(&format!("{name} to say {words:?}"), wait::SOON, || {
                let status = targets.of(name).unwrap_or_default().status;
                let ready = find(&status.conditions, "Ready");
                let says = ready.is_some_and(|ready| {
                    ready.status == "Unknown" && ready.message.contains(words)
                });
                std::future::ready(if says { Ok(()) } else { Err(format!("{ready:?}")) })
            })
            .await?;
        }
        neighbours.roll(&bed, &targets).await?;
        for Case { name, .. } in &cases {
            ensure!(bed.live(name).await? == bed.image("1.0.0"), "{name} was moved");
        }
        trap.is_untouched()?;
        say_nothing_of(&bed, &[&std::fs::read_to_string(bed.token.path())?, QUOTED]).await?;
        // Once the responses are valid again, the operator resumes.
        bed.github.clear_scripts();
        for Case { name, .. } in &cases {
            targets.healthy(name, "1.1.0").await?;
        }
        operator.stop().await?;
        panics::none()
    }
}
