//! The poller reads a repository once for all targets that follow it.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use belay_adapters::forge::{
    Forge, LastPoll, Poller, PollerSettings, ReadFailure, ReleaseQuery, RepoSlug, WantedReleases,
};
use belay_testkit::{
    github::{GitHub, Matching, NewRelease, Reply, Rights, Times},
    wait,
};
use rstest::rstest;
use tokio::sync::oneshot;

use crate::support::{
    LATEST, REPO, TokenFile, forge, github, settings, short_timeout_client, slug,
};

type Changes = Arc<Mutex<Vec<(String, Vec<String>)>>>;

/// A running poller. Dropping it stops it.
struct Running {
    poller: Arc<Poller>,
    changes: Changes,
    _stop: oneshot::Sender<()>,
}

impl Running {
    fn with(forge: Forge) -> Self {
        Self::every(Duration::from_millis(200), forge)
    }

    fn every(interval: Duration, forge: Forge) -> Self {
        let changes = Changes::default();
        let seen = changes.clone();
        let settings = PollerSettings { interval, concurrency: 2, seed: 1 };
        let poller = Poller::new(forge, settings, move |repo, followers| {
            seen.lock().unwrap().push((repo.to_string(), followers.to_vec()));
        });
        let poller = Arc::new(poller);
        let (stop, stopped) = oneshot::channel::<()>();
        let working = poller.clone();
        tokio::spawn(async move {
            working
                .run(async {
                    let _ = stopped.await;
                })
                .await;
        });
        Self { poller, changes, _stop: stop }
    }

    fn follow(&self, follower: &str, repo: &str, wanted: WantedReleases) {
        self.poller.follow(follower, ReleaseQuery { repo: slug(repo), wanted });
    }

    async fn until(
        &self,
        what: &str,
        repo: &str,
        good: impl Fn(&LastPoll) -> bool,
    ) -> Arc<LastPoll> {
        wait::until(what, wait::SOON, || {
            std::future::ready(match self.poller.last_poll(&slug(repo)) {
                Some(view) if good(&view) => Ok(view),
                other => Err(format!("{other:?}")),
            })
        })
        .await
        .unwrap()
    }
}

fn latest() -> WantedReleases {
    WantedReleases { needs_latest: true, ..WantedReleases::default() }
}

fn listed() -> WantedReleases {
    WantedReleases { needs_all_pages: true, ..WantedReleases::default() }
}

fn shows(tag: &str) -> impl Fn(&LastPoll) -> bool {
    move |view| {
        let latest = view.result.latest.as_ref().and_then(|result| result.as_ref().ok());
        latest.is_some_and(|newest| newest.as_ref().is_some_and(|release| release.tag == tag))
    }
}

fn with_token(github: &GitHub) -> (Forge, TokenFile) {
    let token = github.create_token("ci", &Rights::public()).unwrap();
    let file = TokenFile::new(&token);
    let client =
        belay_adapters::forge::ForgeClient::new(settings(github, file.credential())).unwrap();
    (Forge::new(client), file)
}

#[tokio::test]
async fn one_reading_serves_all_followers_and_is_repeated() {
    let github = github();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    for number in 0..20 {
        running.follow(&format!("ns/{number:02}"), REPO, latest());
    }
    running.until("the first reading", REPO, shows("v1.0.0")).await;
    github.publish(REPO, NewRelease::new("v1.1.0")).unwrap();
    running.until("the new release", REPO, shows("v1.1.0")).await;
    wait::until("three more readings", wait::SOON, || {
        let totals = running.poller.totals();
        std::future::ready(if totals.polls >= 5 { Ok(()) } else { Err(totals.polls) })
    })
    .await
    .unwrap();
    let totals = running.poller.totals();
    let log = github.log();
    let asked = log.count(|request| request.path.ends_with("/latest"));
    assert!(asked as u64 <= totals.polls + 1, "{} for {totals:?}", log.summary());
    assert!(totals.not_modified + 4 >= totals.polls, "{totals:?}");
    let changes = running.changes.lock().unwrap().clone();
    assert_eq!(changes.len(), 2, "only what changed is told: {changes:?}");
    assert!(changes.iter().all(|(repo, followers)| repo == REPO && followers.len() == 20));
}

#[tokio::test]
async fn a_tag_that_one_follower_wants_wakes_no_other() {
    let github = github();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    running.follow("a", REPO, latest());
    running.until("the latest", REPO, shows("v1.0.0")).await;
    running.follow("b", REPO, WantedReleases { tags: ["v1.0.0".to_owned()].into(), ..latest() });
    running.until("the tag", REPO, |view| !view.result.tags.is_empty()).await;
    running.poller.unfollow("b");
    running.until("less again", REPO, |view| view.result.tags.is_empty()).await;
    let changes = running.changes.lock().unwrap().clone();
    assert_eq!(changes.iter().map(|(_, woken)| woken.join(" ")).collect::<Vec<_>>(), ["a", "b"]);
}

#[tokio::test]
async fn a_budget_that_becomes_low_is_told_although_the_reading_is_the_same() {
    let github = github();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    running.follow("ns/web", REPO, latest());
    let view = running.until("the first reading", REPO, shows("v1.0.0")).await;
    assert!(!view.is_quota_low);
    let reset = jiff::Timestamp::now().as_second() + 7_200;
    let headers = [
        ("x-ratelimit-limit", "5000".to_owned()),
        ("x-ratelimit-remaining", "7".to_owned()),
        ("x-ratelimit-reset", reset.to_string()),
    ];
    let headers = headers.map(|(name, value)| (name.to_owned(), value)).to_vec();
    let reply = Reply::Answer { status: 304, headers, body: String::new() };
    github.script(Matching::path(LATEST), Times::Always, reply).unwrap();
    running.until("a low budget", REPO, |view| view.is_quota_low && shows("v1.0.0")(view)).await;
    assert_eq!(running.changes.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn what_one_follower_wants_beyond_the_others_is_read_at_once() {
    let github = github();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    running.follow("a", REPO, latest());
    let view = running.until("the latest", REPO, shows("v1.0.0")).await;
    assert_eq!(view.result.list, None);
    running.follow("b", REPO, listed());
    let both = |view: &LastPoll| view.result.list.is_some() && view.result.latest.is_some();
    running.until("both", REPO, both).await;
    running.poller.unfollow("b");
    running.until("less again", REPO, |view| view.result.list.is_none()).await;
}

#[rstest]
#[tokio::test]
async fn what_is_wanted_while_a_reading_is_under_way_does_not_wait_for_the_next(
    #[values(false, true)] meets_a_limit: bool,
) {
    let github = github();
    github.script(Matching::any(), Times::Next(1), Reply::Hang).unwrap();
    if meets_a_limit {
        let limit = Reply::SecondaryLimit { status: 429, retry_after: Some(3600) };
        github.script(Matching::any(), Times::Always, limit).unwrap();
    }
    let running =
        Running::every(Duration::from_hours(1), Forge::new(short_timeout_client(&github)));
    running.follow("a", REPO, latest());
    wait::until("the first request", wait::SOON, || {
        std::future::ready(if github.log().is_empty() { Err("none") } else { Ok(()) })
    })
    .await
    .unwrap();
    running.follow("b", REPO, listed());
    let view = running.until("the list", REPO, |view| view.result.list.is_some()).await;
    let is_limited = matches!(view.result.list, Some(Err(ReadFailure::Throttled { .. })));
    let asked = github.log().count(|request| request.path.ends_with("/releases"));
    assert_eq!((is_limited, asked == 0), (meets_a_limit, meets_a_limit));
}

#[tokio::test]
async fn a_new_follower_wakes_a_poller_that_has_nothing_to_do_for_an_hour() {
    let github = github();
    github.create_repository("acme/api").unwrap();
    let (forge, _file) = with_token(&github);
    let running = Running::every(Duration::from_hours(1), forge);
    running.follow("a", REPO, latest());
    running.until("the latest", REPO, shows("v1.0.0")).await;
    running.follow("b", "acme/api", latest());
    let poller = &running.poller;
    // The timeout is well below the longest sleep, after which the poller would poll anyway.
    wait::until("the other", wait::SOON / 3, || {
        std::future::ready(poller.last_poll(&slug("acme/api")).map(|_| ()).ok_or("nothing"))
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn only_a_reading_without_trouble_is_a_success() {
    let github = github();
    let down = Reply::Answer { status: 502, headers: Vec::new(), body: String::new() };
    github.script(Matching::any(), Times::Always, down).unwrap();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    running.follow("a", REPO, latest());
    running.until("the failure", REPO, |view| view.result.first_failure().is_some()).await;
    assert_eq!(running.poller.totals().last_success, None);
    github.clear_scripts();
    let view = running.until("the release", REPO, shows("v1.0.0")).await;
    assert!(running.poller.totals().last_success >= Some(view.result.started_at));
}

#[tokio::test]
async fn a_repository_that_nobody_follows_is_not_read() {
    let github = github();
    github.create_repository("acme/api").unwrap();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    running.follow("a", REPO, latest());
    running.until("the latest", REPO, shows("v1.0.0")).await;
    running.follow("a", "acme/api", latest());
    running.until("the other", "acme/api", |_| true).await;
    assert_eq!(running.poller.last_poll(&slug(REPO)), None);
    let mark = github.mark();
    let readings = running.poller.totals().polls;
    wait::until("two more readings", wait::SOON, || {
        let now = running.poller.totals().polls;
        std::future::ready(if now >= readings + 2 { Ok(()) } else { Err(now) })
    })
    .await
    .unwrap();
    let log = github.log().since(mark);
    assert!(log.requests().iter().all(|request| !request.path.contains(REPO)), "{}", log.summary());
}

#[tokio::test]
async fn a_limit_stops_all_repositories_and_is_no_answer() {
    let github = github();
    for number in 0..10 {
        github.create_repository(&format!("acme/r{number}")).unwrap();
    }
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    let reply = Reply::SecondaryLimit { status: 403, retry_after: Some(600) };
    github.script(Matching::any(), Times::Always, reply).unwrap();
    let repos: Vec<RepoSlug> = (0..10).map(|number| slug(&format!("acme/r{number}"))).collect();
    for repo in &repos {
        running.follow(repo.as_str(), repo.as_str(), latest());
    }
    for repo in &repos {
        let throttled = |view: &LastPoll| {
            let Some(Err(ReadFailure::Throttled { until })) = view.result.latest else {
                return false;
            };
            view.next_due >= until
        };
        running.until("the limit", repo.as_str(), throttled).await;
    }
    let sent = github.log().len();
    assert!(sent <= 2, "those under way at a time, no more: {}", github.log().summary());
}

#[tokio::test]
async fn the_poller_asks_rarely_without_a_credential() {
    let github = github();
    let running = Running::with(forge(&github));
    running.follow("a", REPO, latest());
    let view = running.until("the latest", REPO, shows("v1.0.0")).await;
    let wait = view.next_due.duration_since(view.result.started_at).as_secs();
    assert!(wait >= 60 * i64::from(view.result.requests.total) && wait < 180, "{wait}");
}

#[tokio::test]
async fn a_failure_is_read_again_later_and_told_once() {
    let github = github();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    let bad = Reply::Answer { status: 502, headers: Vec::new(), body: String::new() };
    github.script(Matching::any(), Times::Next(4), bad).unwrap();
    running.follow("a", REPO, latest());
    running.until("the failure", REPO, |view| view.result.first_failure().is_some()).await;
    running.until("the latest", REPO, shows("v1.0.0")).await;
    let changes = running.changes.lock().unwrap().clone();
    assert_eq!(changes.len(), 2, "{changes:?}");
}

#[tokio::test]
async fn fifty_misspelt_repositories_back_off_and_do_not_slow_a_good_one() {
    let github = github();
    let (forge, _file) = with_token(&github);
    let running = Running::with(forge);
    let names: Vec<_> = (0..50).map(|number| format!("acme/misspelt-{number}")).collect();
    for name in &names {
        running.follow(name, name, latest());
    }
    let wait = |view: &LastPoll| view.next_due.duration_since(view.result.started_at).as_secs();
    for name in &names {
        running.until("a longer wait", name, |view| wait(view) >= 1).await;
    }
    running.follow("good", REPO, latest());
    running.until("the usual interval", REPO, |view| wait(view) == 0).await;
}

#[tokio::test]
async fn a_hint_polls_now_and_a_flood_of_them_only_once_more() {
    let github = github();
    let running = Running::every(Duration::from_hours(1), forge(&github));
    running.follow("shop/web", REPO, latest());
    running.until("the first poll", REPO, shows("v1.0.0")).await;
    for (tag, hints) in [("v1.1.0", 1), ("v1.2.0", 100)] {
        github.publish(REPO, NewRelease::new(tag)).unwrap();
        for _ in 0..hints {
            running.poller.hint(&slug(REPO));
            running.poller.hint(&slug("nobody/follows"));
            tokio::task::yield_now().await;
        }
        running.until(tag, REPO, shows(tag)).await;
    }
    assert_eq!(running.poller.totals().polls, 3);
}
