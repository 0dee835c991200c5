//! Which hosts the client may connect to, and which it must not.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use belay_registry::{DnsLookup, Image, Registry, RegistrySettings};
use rstest::rstest;

use crate::fake::{DIGEST, Fake, Trap, answer, basic, bob, demands, found, settings, word};

#[rstest]
#[case::by_name("evil.test:PORT")]
#[case::by_address("127.0.0.1:PORT")]
#[case::by_number("2130706433:PORT")]
#[case::by_short_address("127.1:PORT")]
#[tokio::test]
async fn an_image_on_this_machine_is_not_asked_for(#[case] host: &str) {
    let trap = Trap::new().await;
    let text = format!("{}/acme/web:v1", host.replace("PORT", &trap.address().port().to_string()));
    let client = Registry::new(settings(&[])).unwrap();
    let head = client.head(&Image::parse(&text).unwrap(), Some(&bob())).await;
    assert_eq!(word(&head), "not-allowed Manifest", "{head:?}");
    trap.assert_untouched();
}

#[rstest]
#[case::unspecified("0.0.0.0:PORT")]
#[tokio::test]
async fn an_image_at_the_unspecified_address_is_not_asked_for(#[case] host: &str) {
    let trap = Trap::new().await;
    let host = host.replace("PORT", &trap.address().port().to_string());
    let client = Registry::new(settings(&[])).unwrap();
    let image = Image::parse(&format!("{host}/acme/web:v1")).unwrap();
    assert_eq!(word(&client.head(&image, None).await), "not-allowed Manifest");
    trap.assert_untouched();
}

#[tokio::test]
async fn a_name_is_connected_to_at_the_address_that_was_checked() {
    let trap = Trap::new().await;
    let lookups = Arc::new(AtomicUsize::new(0));
    // DNS rebinding: the name resolves to a different address on each lookup.
    let counted = lookups.clone();
    let lookup = DnsLookup::from_fn(move |_| {
        let first = counted.fetch_add(1, Ordering::SeqCst) == 0;
        let public = IpAddr::V4(Ipv4Addr::new(203, 1, 113, 1));
        let local = IpAddr::V4(Ipv4Addr::LOCALHOST);
        std::future::ready(Ok(if first { vec![public, local] } else { vec![local] }))
    });
    let client = Registry::new(RegistrySettings { lookup, ..settings(&[]) }).unwrap();
    let text = format!("rebind.test:{}/acme/web:v1", trap.address().port());
    let image = Image::parse(&text).unwrap();
    for number in 1..=3 {
        let head = client.head(&image, Some(&bob())).await;
        assert_eq!(word(&head), "not-allowed Manifest", "{head:?}");
        assert_eq!(lookups.load(Ordering::SeqCst), number, "resolved once for each request");
    }
    trap.assert_untouched();
}

#[rstest]
#[case::loopback_by_address("http://TRAP/")]
#[case::loopback_by_tls("https://TRAP/")]
#[case::loopback_by_name("https://evil.test:PORT/")]
#[case::without_a_host("file:///etc/passwd")]
#[tokio::test]
async fn a_redirect_into_the_machine_is_refused(
    #[case] to: &'static str,
    #[values(301, 302, 303, 307, 308)] status: u16,
    #[values(true, false)] has_credential: bool,
) {
    let trap = Trap::new().await;
    let address = trap.address();
    let fake = Fake::start(move |seen| {
        if has_credential && seen.auth.is_empty() {
            return demands("Basic");
        }
        let to = to.replace("TRAP", &address.to_string());
        let to = to.replace("PORT", &address.port().to_string());
        answer(status, &[("location", &to)], "")
    })
    .await;
    let head = fake.head(has_credential.then(bob).as_ref()).await;
    assert_eq!(word(&head), "not-allowed Manifest", "{head:?}");
    trap.assert_untouched();
}

#[tokio::test]
async fn a_redirect_is_followed_without_the_credential() {
    let other = Fake::start(|_| found()).await;
    let to = format!("http://{}/elsewhere", other.address);
    let fake = Fake::start(move |seen| {
        if seen.auth == basic("bob", "hunter2") {
            return answer(307, &[("location", &to)], "");
        }
        demands("Basic")
    })
    .await;
    let named = [fake.address, other.address].map(|address| format!("http://{address}"));
    let client = Registry::new(settings(&named.each_ref().map(String::as_str))).unwrap();
    let head = client.head(&fake.image(), Some(&bob())).await;
    assert_eq!(word(&head), format!("found {DIGEST}"));
    assert_eq!(other.lines(), ["HEAD /elsewhere"]);
}

#[rstest]
#[case::only_for_notifications(false, "not-allowed Token", 0)]
#[case::also_a_registry(true, "unreadable Token", 1)]
#[tokio::test]
async fn a_registry_cannot_name_the_chat_server_as_its_token_server(
    #[case] is_registry: bool,
    #[case] expected: &str,
    #[case] requests: usize,
) {
    let chat = Fake::start(|_| answer(200, &[], "{}")).await;
    let challenge = format!(r#"Bearer realm="http://{}/api/session""#, chat.address);
    let fake = Fake::start(move |_| demands(&challenge)).await;
    let named = [fake.address, chat.address].map(|address| format!("http://{address}"));
    let mut settings = settings(&[&named[0], &named[1]]);
    let folder = tempfile::tempdir().unwrap();
    let registries = is_registry.then(|| chat.address.to_string().parse().unwrap());
    let file = folder.path().join("url");
    settings.hosts =
        settings.hosts.without_webhooks(vec![file.clone()], Vec::from_iter(registries));
    let client = Registry::new(settings).unwrap();
    // The Secret may arrive after the operator's start.
    std::fs::write(file, format!("{}/hooks/abc\n", named[1])).unwrap();
    assert_eq!(word(&client.head(&fake.image(), None).await), expected);
    assert_eq!(chat.lines().len(), requests);
}

#[tokio::test]
async fn a_circle_of_redirects_ends() {
    let fake =
        Fake::start(|seen| answer(302, &[("location", &format!("{}x", seen.path))], "")).await;
    assert_eq!(word(&fake.head(None).await), "upstream Manifest 302");
    assert_eq!(fake.lines().len(), 4);
}

#[tokio::test]
async fn a_host_that_is_allowed_with_tls_is_not_asked_without_tls() {
    let fake = Fake::start(|_| found()).await;
    let client = Registry::new(settings(&[&fake.address.to_string()])).unwrap();
    assert_eq!(word(&client.head(&fake.image(), None).await), "transport");
    assert_eq!(fake.lines(), Vec::<String>::new());
}

#[tokio::test]
async fn a_host_that_is_named_on_one_port_is_not_open_on_others() {
    let trap = Trap::new().await;
    let fake = Fake::start(|_| found()).await;
    let named = format!("http://registry.test:{}", fake.port());
    let client = Registry::new(settings(&[&named])).unwrap();
    let image = |port: u16| Image::parse(&format!("registry.test:{port}/acme/web:v1")).unwrap();
    let head = client.head(&image(fake.port()), None).await;
    assert_eq!(word(&head), format!("found {DIGEST}"));
    let head = client.head(&image(trap.address().port()), None).await;
    assert_eq!(word(&head), "not-allowed Manifest");
    trap.assert_untouched();
}
