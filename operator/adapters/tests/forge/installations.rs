//! An App that is installed for several owners. The node's clock is five minutes ahead of GitHub's.

use std::{sync::Arc, time::Duration};

use belay_adapters::forge::{
    AppKey, Forge, ForgeClient, ForgeCredential, ForgeSettings, ReadFailure, WantedReleases,
};
use belay_clock::Clock;
use belay_testkit::{
    fault::{Calls, Fault, FaultPlan, Nth, Relay},
    github::{self, GitHub, NewRelease, Rights},
};
use jiff::{SignedDuration, Timestamp};
use rstest::rstest;

use crate::support::{TokenFile, settings, slug};

struct World {
    github: Arc<GitHub>,
    settings: ForgeSettings,
    _key: TokenFile,
}

impl World {
    fn new() -> Self {
        let clock = github::Clock::Fixed(Timestamp::now() - SignedDuration::from_mins(5));
        let github = Arc::new(GitHub::builder().clock(clock).start().unwrap());
        for repo in ["acme/web", "beta/web", "other/private", "other/public"] {
            github.create_private_repository(repo).unwrap();
            github.publish(repo, NewRelease::new("v1.0.0")).unwrap();
        }
        github.set_private("other/public", false).unwrap();
        let app = github.create_app("belay", "acme").unwrap();
        let key = TokenFile::new(&app.private_key.pem().replace('\n', "\r\n"));
        let time = github.clone();
        let credential =
            ForgeCredential::App(AppKey { app: app.id, installation: None, key_file: key.path() });
        let settings = ForgeSettings {
            clock: Clock::from_fn(move || time.now()),
            ..settings(&github, credential)
        };
        Self { github, settings, _key: key }
    }

    fn install(&self, owner: &str) -> u64 {
        self.github
            .install_app("belay", owner, &Rights::read(Vec::<String>::new()).everywhere())
            .unwrap()
    }

    fn forge(&self) -> Forge {
        Forge::new(ForgeClient::new(self.settings.clone()).unwrap())
    }

    /// Returns the repository's error, if any, a minute later.
    async fn problem(&self, forge: &Forge, repo: &str) -> Option<ReadFailure> {
        self.github.advance(Duration::from_mins(1));
        forge
            .read(&slug(repo), &WantedReleases { needs_latest: true, ..WantedReleases::default() })
            .await
            .first_failure()
            .cloned()
    }
}

#[tokio::test]
async fn each_owner_has_its_own_installation_and_its_own_troubles() {
    let world = World::new();
    let forge = world.forge();
    let problem = |repo| world.problem(&forge, repo);
    assert!(format!("{:?}", problem("acme/web").await).contains("installed nowhere"));
    let acme = world.install("acme");
    let beta = world.install("beta");
    for repo in ["acme/web", "Beta/web", "other/public"] {
        assert_eq!(problem(repo).await, None, "{repo}");
    }
    assert_eq!(problem("other/private").await, Some(ReadFailure::Hidden));

    world.github.suspend_installation(acme, true).unwrap();
    world.github.revoke(&format!("installation-{acme}")).unwrap();
    assert!(matches!(problem("acme/web").await, Some(ReadFailure::Denied { .. })));
    assert_eq!([problem("beta/web").await, problem("other/public").await], [None, None]);

    world.github.suspend_installation(acme, false).unwrap();
    world.github.exhaust(&format!("installation-{beta}"));
    assert!(matches!(problem("beta/web").await, Some(ReadFailure::Throttled { .. })));
    assert_eq!(problem("acme/web").await, None);
}

#[rstest]
#[tokio::test]
async fn no_fault_of_signing_in_hides_a_repository_or_outlasts_its_cause(
    #[values("/app/installations", "/app/installations/")] path: &str,
) {
    let mut world = World::new();
    let plan = FaultPlan::new();
    let relay =
        Relay::start(&plan, world.github.base_url().trim_start_matches("http://")).await.unwrap();
    world.settings.base = relay.url().parse().unwrap();
    world.settings.timeout = Duration::from_secs(2);
    world.install("acme");
    for (fault, nth) in Fault::matrix() {
        let forge = world.forge();
        plan.inject(Calls::any().path(path), nth, fault);
        assert!(
            world.problem(&forge, "acme/web").await.is_some_and(|why| why != ReadFailure::Hidden),
            "{plan}"
        );
        if nth == Nth::Every {
            plan.clear();
        }
        assert_eq!(world.problem(&forge, "acme/web").await, None, "{plan}");
    }
}
