//! The operator's own credentials, and the proxy. Every name resolves to loopback, and the mock
//! cloud controls the clock.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use belay_clock::Clock;
use belay_connect::error_chain;
use belay_registry::{
    Cloud, CloudIdentity, DnsLookup, HostPolicy, Image, ImagePresence, PullCredential, Registry,
    RegistryError, RegistrySettings, WorkloadCredentials,
    support::egress::{Proxy, ProxyLogin},
};
use belay_testkit::{
    cloud::{ECR, SECRET, ScriptedCloud},
    exhaustive,
    fault::{Calls, Fault, FaultPlan, Nth, Relay},
    proxy::{EgressProxy, LOGIN},
};
use jiff::{SignedDuration, Timestamp};
use rstest::rstest;
use serde_json::json;

/// An authentication method.
#[derive(Clone, Copy)]
struct Way {
    cloud: Cloud,
    host: &'static str,
    endpoints: &'static [&'static str],
    /// The lifetime of a token.
    hours: u16,
}

const IRSA: Way = Way { cloud: Cloud::Aws, host: ECR, endpoints: &["/sts", "/ecr"], hours: 12 };
const POD_IDENTITY: Way = Way { endpoints: &["/v1/credentials"], ..IRSA };
const GOOGLE: Way = Way {
    cloud: Cloud::Google,
    host: "test-docker.pkg.dev",
    endpoints: &["/computeMetadata"],
    hours: 1,
};
const AZURE: Way = Way {
    cloud: Cloud::Azure,
    host: "test.azurecr.io",
    endpoints: &["/tenant", "/oauth2"],
    hours: 3,
};

struct Pod {
    cloud: Arc<ScriptedCloud>,
    plan: FaultPlan,
    registry: Registry,
    host: String,
    _relay: Relay,
}

impl Pod {
    async fn new(way: Way, change: impl FnOnce(&mut RegistrySettings)) -> Self {
        let cloud = Arc::new(ScriptedCloud::start(None).unwrap());
        let plan = FaultPlan::new();
        let relay = Relay::start(&plan, &format!("127.0.0.1:{}", cloud.server.port)).await.unwrap();
        let host = relay.host().replace("127.0.0.1", way.host);
        let mut environment = cloud.environment(&relay.url());
        let time = cloud.clone();
        environment.retain(|name, _| {
            name != "AWS_WEB_IDENTITY_TOKEN_FILE" || way.endpoints == IRSA.endpoints
        });
        let mut settings = RegistrySettings {
            lookup: DnsLookup::from_fn(|_| async { Ok(vec![Ipv4Addr::LOCALHOST.into()]) }),
            clock: Clock::from_fn(move || time.state().now()),
            identity: Some(CloudIdentity { cloud: way.cloud, environment }),
            timeout: Duration::from_secs(6),
            ..RegistrySettings::new(HostPolicy::new([format!("http://{host}").parse().unwrap()]))
        };
        change(&mut settings);
        Self { cloud, plan, registry: Registry::new(settings).unwrap(), host, _relay: relay }
    }

    /// `found`, or why not. The pod's own pull secret, `a:b`, is refused unless a test adds it.
    async fn check_after(&self, minutes: u16) -> String {
        self.cloud.state().ahead += SignedDuration::from_mins(minutes.into());
        let image = Image::parse(&format!("{}/acme/web:1", self.host)).unwrap();
        let text = match self
            .registry
            .check_for_workload(
                &image,
                WorkloadCredentials {
                    pod: vec![PullCredential::new("weak", "a", "b")],
                    may_use_operator_credentials: true,
                },
            )
            .await
        {
            Ok(checked) => match checked.presence {
                Ok(ImagePresence::Found { .. }) => "found".to_owned(),
                head => {
                    format!("{}: {}", checked.secret_name.unwrap(), error_chain(&head.unwrap_err()))
                }
            },
            Err(error) => error.to_string(),
        };
        assert!(!text.contains(SECRET), "{text}");
        text
    }
}

#[rstest]
#[tokio::test]
async fn thirty_days_pass_with_one_token_for_each_half_life(
    #[values(IRSA, exhaustive(POD_IDENTITY), exhaustive(GOOGLE), exhaustive(AZURE))] way: Way,
) {
    let pod = Pod::new(way, |_| {}).await;
    assert_eq!(
        futures::future::join_all([0; 8].map(|now| pod.check_after(now))).await,
        ["found"; 8]
    );
    let halves = 30 * 24 * 2 / way.hours;
    for _ in 0..2 * halves {
        assert_eq!(pod.check_after(way.hours * 15).await, "found");
    }
    for endpoint in way.endpoints {
        let requests = pod.plan.trace().count(&Calls::any().path(endpoint));
        assert!((1..=usize::from(halves) + 1).contains(&requests), "{requests}");
    }
}

#[rstest]
#[tokio::test]
async fn under_every_fault_the_old_token_serves_until_it_expires(
    #[values(exhaustive(IRSA), POD_IDENTITY, GOOGLE, exhaustive(AZURE))] way: Way,
) {
    let pod = Pod::new(way, |_| {}).await;
    for endpoint in way.endpoints {
        for (fault, nth) in Fault::matrix() {
            assert_eq!(pod.check_after(way.hours * 60).await, "found", "before {fault}");
            let before = pod.plan.trace().faults().calls().len();
            pod.plan.inject(Calls::any().path(endpoint), nth, fault);
            assert_eq!(pod.check_after(way.hours * 40).await, "found", "{}", pod.plan);
            let expired = pod.check_after(way.hours * 20).await;
            assert!(
                expired.contains(if nth == Nth::Every {
                    "(registry.identity) gets no token"
                } else {
                    "found"
                }),
                "{}: {expired}",
                pod.plan
            );
            assert_eq!(pod.check_after(0).await, expired);
            assert!(
                (1..=2).contains(&(pod.plan.trace().faults().calls().len() - before)),
                "it backs off: {}",
                pod.plan
            );
            pod.plan.clear();
        }
    }
}

#[rstest]
#[case("AWS_ROLE_ARN", "", "the pod has no AWS_ROLE_ARN")]
#[case("AWS_ROLE_ARN", "wrong", "AWS STS answered 403 (AccessDenied)")]
#[case("AWS_WEB_IDENTITY_TOKEN_FILE", "/dev/null", "names the empty file")]
#[case("AWS_ENDPOINT_URL_ECR", "/no-host", "AWS_ENDPOINT_URL_ECR is not a URL")]
#[tokio::test]
async fn an_identity_that_is_set_up_wrongly_says_how(
    #[case] name: &str,
    #[case] value: &str,
    #[case] expected: &str,
) {
    let pod = Pod::new(IRSA, |settings| {
        settings.identity.as_mut().unwrap().environment.insert(name.to_owned(), value.to_owned());
    });
    let text = pod.await.check_after(0).await;
    assert!(text.contains(expected), "{text}");
}

#[tokio::test]
async fn no_token_is_fetched_if_the_pods_pull_secret_finds_the_image() {
    let pod = Pod::new(IRSA, |_| {}).await;
    pod.cloud.state().logins.insert("a:b".to_owned(), Timestamp::MAX);
    assert_eq!(pod.check_after(0).await, "found");
    assert_eq!(pod.plan.trace().count(&Calls::any().path("/sts")), 0);
}

#[tokio::test]
async fn the_mounted_file_is_read_for_each_check() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let pod = Pod::new(IRSA, |settings| {
        settings.identity = None;
        settings.credentials_file = Some(file.path().into());
    })
    .await;
    pod.cloud.state().logins.insert(format!("robot:{SECRET}"), Timestamp::MAX);
    let good =
        json!({ "auths": { &pod.host: { "username": "robot", "password": SECRET } } }).to_string();
    for (content, expected) in [
        (good.trim_end_matches('}'), "read the pull secret of the operator (registry.credentials)"),
        ("", "expected JSON"),
        (&good.replace("robot", "expired"), "of the operator (registry.credentials): ask"),
        (&format!("\u{feff}{good}\r\n"), "found"),
    ] {
        std::fs::write(&file, content).unwrap();
        let text = pod.check_after(0).await;
        assert!(text.contains(expected), "{text}");
    }
}

/// Requests to the metadata server never go through the proxy.
#[rstest]
#[case::through_it(LOGIN, "other.example", "found", true)]
#[case::no_proxy(LOGIN, ".pkg.dev", "found", false)]
#[case::no_proxy_with_a_star(LOGIN, "*.PKG.dev", "found", false)]
#[case::no_proxy_for_another_port(LOGIN, ".pkg.dev:1", "found", true)]
#[case::wrong_password("belay:wrong", "", "407", true)]
#[tokio::test]
async fn a_named_registry_is_asked_through_the_proxy(
    #[case] login: &str,
    #[case] direct: &str,
    #[case] expected: &str,
    #[case] is_used: bool,
) {
    let proxy = EgressProxy::start(0).await.unwrap();
    let pod = Pod::new(GOOGLE, |settings| {
        settings.proxy = Some(Proxy::new(
            &proxy.url.parse().unwrap(),
            &[direct.to_owned()],
            ProxyLogin::parse(login),
        ));
        settings.hosts = settings.hosts.clone().closed(Vec::new());
    })
    .await;
    let text = pod.check_after(0).await;
    assert!(text.contains(expected), "{text}");
    let sibling = pod.registry.head(&Image::parse("other.pkg.dev/a:1").unwrap(), None).await;
    assert!(matches!(sibling, Err(RegistryError::NotAllowed { .. })), "{sibling:?}");
    let mut asked = proxy.asked();
    asked.dedup();
    assert_eq!(asked, Vec::from_iter(is_used.then_some(pod.host)));
}
