//! How much of GitHub's rate limit polling uses, on a clock that the test controls.

use std::{sync::Arc, time::Duration};

use belay_adapters::{
    egress::{self, Proxy, ProxyLogin},
    forge::{Forge, ForgeClient, ForgeCredential, ForgeSettings, PollResult, WantedReleases},
};
use belay_clock::Clock;
use belay_testkit::{
    github::{GitHub, MakeLatest, Matching, NewRelease, Reply, Rights, Times},
    proxy::EgressProxy,
};
use rstest::rstest;

use crate::support::{REPO, TokenFile, github, settings, slug};

struct Polled {
    github: Arc<GitHub>,
    forge: Forge,
    token: TokenFile,
}

impl Polled {
    fn new() -> Self {
        let github = Arc::new(github());
        github.advance(Duration::from_hours(1));
        github.publish(REPO, NewRelease::new("v1.1.0").asset("web.tgz")).unwrap();
        github.create_repository("acme/empty").unwrap();
        let token = TokenFile::new(&github.create_token("ci", &Rights::public()).unwrap());
        let settings = settings(&github, token.credential());
        let time = github.clone();
        let client = ForgeClient::new(ForgeSettings {
            clock: Clock::from_fn(move || time.now()),
            ..settings
        });
        Self { github, forge: Forge::new(client.unwrap()), token }
    }

    async fn a_minute_later(&self, repo: &str, running: &str) -> PollResult {
        self.github.advance(Duration::from_mins(1));
        let tags = [running.to_owned()].into();
        let wants = WantedReleases {
            needs_latest: true,
            needs_backport_check: true,
            tags,
            ..WantedReleases::default()
        };
        self.forge.read(&slug(repo), &wants).await
    }

    async fn latest(&self, repo: &str) -> String {
        self.a_minute_later(repo, "v1.0.0").await.latest.unwrap().unwrap().unwrap().tag.to_string()
    }

    fn answer(&self, matching: Matching, status: u16) {
        let reply = Reply::Answer { status, headers: Vec::new(), body: String::new() };
        self.github.script(matching, Times::Always, reply).unwrap();
    }
}

#[rstest]
#[case::up_to_date(REPO, "v1.1.0")]
#[case::behind(REPO, "v1.0.0")]
#[case::running_no_release(REPO, "edge")]
#[case::without_releases("acme/empty", "edge")]
#[tokio::test]
async fn a_repository_at_rest_costs_at_most_two_requests_an_hour(
    #[case] repo: &str,
    #[case] running: &str,
) {
    let polled = Polled::new();
    polled.a_minute_later(repo, running).await;
    let mark = polled.github.mark();
    for _ in 0..120 {
        assert_eq!(polled.a_minute_later(repo, running).await.first_failure(), None);
    }
    let counted = polled.github.log().since(mark).count(|request| request.counted);
    assert!(counted <= 4, "{counted}");
    polled.github.publish(repo, NewRelease::new("v2.0.0")).unwrap();
    assert_eq!(polled.latest(repo).await, "v2.0.0");
}

#[tokio::test]
async fn recent_releases_and_commits_cost_little_at_rest_although_assets_are_downloaded() {
    let polled = Polled::new();
    let wants = WantedReleases {
        needs_latest: true,
        needs_first_page: true,
        needs_commits: true,
        ..WantedReleases::default()
    };
    let newest = async || {
        polled.github.advance(Duration::from_mins(1));
        let reading = polled.forge.read(&slug(REPO), &wants).await;
        let newest = reading.first_page.unwrap().unwrap().remove(0).tag;
        assert_eq!(reading.commits.unwrap().unwrap()[newest.as_str()].len(), 40);
        newest
    };
    newest().await;
    newest().await;
    let mark = polled.github.mark();
    for _ in 0..120 {
        assert_eq!(newest().await, "v1.1.0");
    }
    let counted = polled.github.log().since(mark).count(|request| request.counted);
    assert!(counted <= 4, "{counted}");
    polled.github.publish(REPO, NewRelease::new("v1.0.1")).unwrap();
    assert_eq!(newest().await, "v1.0.1");
    newest().await;
    polled.github.publish(REPO, NewRelease::new("v1.2.0").make_latest(MakeLatest::False)).unwrap();
    polled.github.advance(Duration::from_hours(1));
    assert_eq!(newest().await, "v1.2.0");
}

#[tokio::test]
async fn a_new_latest_release_is_checked_once_and_a_backport_stays_cheap() {
    let polled = Polled::new();
    let page = async || polled.a_minute_later(REPO, "v1.1.0").await.backport.unwrap().unwrap();
    for _ in 0..3 {
        assert_eq!(page().await, []);
    }
    let lists = polled.github.log().count(|request| request.path.ends_with("/releases"));
    assert_eq!(lists, 1);
    polled.github.publish(REPO, NewRelease::new("v1.2.0").asset("web.tgz")).unwrap();
    polled.github.publish(REPO, NewRelease::new("v1.1.1")).unwrap();
    page().await;
    page().await;
    let mark = polled.github.mark();
    for _ in 0..120 {
        assert!(page().await.iter().any(|release| release.tag == "v1.2.0"));
    }
    // The idle cost, plus requests for the running release, which is no longer the latest.
    let counted = polled.github.log().since(mark).count(|request| request.counted);
    assert!(counted <= 5, "{counted}");
    polled.github.withdraw(REPO, "v1.2.0").unwrap();
    polled.github.advance(Duration::from_hours(1));
    assert_eq!(page().await, []);
}

#[tokio::test]
async fn a_withdrawn_release_is_noticed_although_the_one_before_is_older() {
    let polled = Polled::new();
    assert_eq!(polled.latest(REPO).await, "v1.1.0");
    polled.github.withdraw(REPO, "v1.1.0").unwrap();
    assert_eq!(polled.latest(REPO).await, "v1.0.0");
}

#[tokio::test]
async fn a_misspelt_repository_costs_one_request_a_reading() {
    let polled = Polled::new();
    polled.a_minute_later("acme/wbe", "edge").await;
    assert_eq!(polled.a_minute_later("acme/wbe", "edge").await.requests.total, 1);
    polled.github.rename_repository(REPO, "acme/wbe").unwrap();
    assert_eq!(polled.latest("acme/wbe").await, "v1.1.0");
}

#[tokio::test]
async fn a_revoked_token_is_tried_rarely_and_a_new_one_at_once() {
    let polled = Polled::new();
    polled.github.revoke("ci").unwrap();
    for _ in 0..60 {
        assert!(polled.a_minute_later(REPO, "edge").await.first_failure().is_some());
    }
    assert!(polled.github.log().len() <= 12, "{}", polled.github.log().summary());
    polled.token.write(&polled.github.create_token("new", &Rights::public()).unwrap());
    assert_eq!(polled.latest(REPO).await, "v1.1.0");
}

#[tokio::test]
async fn releases_that_the_token_may_not_read_are_unknown() {
    let polled = Polled::new();
    polled.answer(Matching::path("/repos/acme/web/releases*"), 404);
    let reading = polled.a_minute_later(REPO, "edge").await;
    assert!(format!("{:?}", reading.first_failure()).contains("Contents: read"), "{reading:?}");
}

#[tokio::test]
async fn a_page_that_github_gives_up_on_gets_shorter_for_an_hour() {
    let polled = Polled::new();
    polled.answer(Matching::any().query("per_page=100"), 504);
    for _ in 0..2 {
        let reading = polled
            .forge
            .read(
                &slug(REPO),
                &WantedReleases { needs_all_pages: true, ..WantedReleases::default() },
            )
            .await;
        assert_eq!(reading.list.unwrap().unwrap().items.len(), 2);
    }
    assert_eq!(polled.github.log().count(|request| request.status == Some(504)), 1);
    polled.github.advance(Duration::from_hours(1));
    polled
        .forge
        .read(&slug(REPO), &WantedReleases { needs_all_pages: true, ..WantedReleases::default() })
        .await;
    assert_eq!(polled.github.log().count(|request| request.status == Some(504)), 2);
}

#[tokio::test]
async fn a_long_list_at_rest_costs_one_request_although_assets_are_downloaded() {
    let polled = Polled::new();
    for patch in 1..=120 {
        let release = NewRelease::new(format!("v1.1.{patch}")).asset("web.tgz");
        polled.github.publish(REPO, release).unwrap();
    }
    let wants = WantedReleases { needs_all_pages: true, ..WantedReleases::default() };
    let releases_and_requests = async |minutes| {
        polled.github.advance(Duration::from_mins(minutes));
        let reading = polled.forge.read(&slug(REPO), &wants).await;
        (reading.list.unwrap().unwrap().items.len(), reading.requests.total)
    };
    assert_eq!(releases_and_requests(1).await, (122, 3));
    assert_eq!(releases_and_requests(1).await, (122, 1));

    polled.github.publish(REPO, NewRelease::new("v1.0.1").make_latest(MakeLatest::False)).unwrap();
    assert_eq!(releases_and_requests(1).await, (123, 3));

    polled.github.withdraw(REPO, "v1.0.0").unwrap();
    assert_eq!(releases_and_requests(59).await, (123, 1));
    assert_eq!(releases_and_requests(1).await, (122, 3));
}

#[rstest]
#[tokio::test]
async fn a_proxys_refused_password_is_sent_once(#[values("http", "https")] scheme: &str) {
    let server = EgressProxy::start(0).await.unwrap();
    let proxy = Proxy::new(&server.url.parse().unwrap(), &[], ProxyLogin::parse("belay:stale"));
    let http = egress::builder(&[], Some(&proxy)).unwrap().build().unwrap();
    let base = format!("{scheme}://github.example").parse().unwrap();
    let settings = ForgeSettings::new(base, ForgeCredential::Anonymous, http);
    let forge =
        Forge::new(ForgeClient::new(ForgeSettings { proxy: Some(proxy), ..settings }).unwrap());

    let wants = WantedReleases { needs_latest: true, ..WantedReleases::default() };
    let repos = ["acme/a", "acme/b", "acme/c"].map(slug);
    for reading in
        futures::future::join_all(repos.iter().map(|repo| forge.read(repo, &wants))).await
    {
        assert!(format!("{reading:?}").contains("refused the password"), "{reading:?}");
        let failure = reading.first_failure();
        assert!(matches!(
            failure,
            Some(belay_adapters::forge::ReadFailure::ProxyRefusedPassword { .. })
        ));
    }
    assert_eq!(server.refusals(), 1);
}
