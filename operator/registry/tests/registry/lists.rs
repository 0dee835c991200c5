//! Lists of tags as real registries serve them, and from servers that misbehave. Each model of a
//! real registry says where its behaviour is described.

use std::{
    io::Write as _,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use belay_registry::{Image, Registry};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use futures::stream;
use http::Response;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use rstest::rstest;
use serde_json::{Map, Value, json};

use crate::fake::{
    Body, Fake, Seen, Trap, answer, basic, bob, demands, eve, found, full, highest, settings, word,
};

const PATH: &str = "/v2/acme/web/tags/list";

fn parameter(seen: &Seen, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(seen.query.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

fn size(seen: &Seen) -> usize {
    parameter(seen, "n").map_or(usize::MAX, |n| n.parse().unwrap())
}

fn tags(numbers: impl Iterator<Item = usize>) -> Vec<String> {
    numbers.map(|number| format!("1.0.{number}")).collect()
}

/// Serves `count` tags in pages of at most `most`, with links to `link`. `HOST` stands for the
/// server's own address.
fn paged(seen: &Seen, count: usize, most: usize, link: Option<&str>) -> Response<Body> {
    if seen.path != PATH {
        return answer(404, &[], "");
    }
    let start = parameter(seen, "last").map_or(0, |last| last[4..].parse::<usize>().unwrap() + 1);
    let end = count.min(start + size(seen).min(most));
    let link = if end < count { link } else { None };
    let link = link.map(|link| {
        let link = link.replace("HOST", seen.headers["host"].to_str().unwrap());
        format!("<{link}?n={most}&last=1.0.{}>; rel=\"next\", ", end - 1)
    });
    let headers: Vec<_> = link.iter().map(|link| ("link", link.as_str())).collect();
    answer(200, &headers, &json!({ "tags": tags(start..end) }).to_string())
}

/// Serves one page as Google's registry does. It is cut at `n` or 10,000 images, of which the first
/// `untagged` have no tag. See github.com/google/go-containerregistry/pull/1645.
fn google(seen: &Seen, count: usize, untagged: usize) -> Response<Body> {
    let shown = count.min(size(seen)).min(10_000);
    let images: Map<_, _> =
        (0..shown).map(|number| (format!("sha256:{number}"), Value::Null)).collect();
    let body = json!({ "child": [], "manifest": images, "tags": tags(untagged..shown) });
    answer(200, &[], &body.to_string())
}

fn gzipped(seen: &Seen, padding: usize) -> Response<Body> {
    assert_eq!(seen.headers["accept-encoding"], "gzip");
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    write!(encoder, r#"{{"tags":["1.0.7"]}}{}"#, " ".repeat(padding)).unwrap();
    let response = Response::builder().header("content-encoding", "gzip");
    response.body(full(encoder.finish().unwrap())).unwrap()
}

fn page(tags: &[&str], next: Option<&str>) -> Response<Body> {
    let link = next.map(|next| format!("<{next}>; rel=\"next\""));
    let headers: Vec<_> = link.iter().map(|link| ("link", link.as_str())).collect();
    answer(200, &headers, &json!({ "name": "acme/web", "tags": tags }).to_string())
}

fn numbered(count: usize) -> Response<Body> {
    answer(200, &[], &json!({ "tags": tags(0..count) }).to_string())
}

/// A first page with 1.1.0, and then `second`.
fn then(seen: &Seen, second: Response<Body>) -> Response<Body> {
    if seen.query == "page=2" { second } else { page(&["1.1.0"], Some("?page=2")) }
}

fn hundred_megabytes() -> Response<Body> {
    let chunk = Bytes::from("\"1.2.3\",".repeat(12_500));
    let chunks = [Bytes::from("{\"tags\":[")].into_iter().chain(std::iter::repeat_n(chunk, 1_000));
    Response::new(StreamBody::new(stream::iter(chunks.map(|chunk| Ok(Frame::data(chunk))))).boxed())
}

fn endless(seen: &Seen, padding: usize) -> Response<Body> {
    let number: usize = seen.query.strip_prefix("page=").map_or(0, |text| text.parse().unwrap());
    page(&["1.1.0", &"x".repeat(padding)], Some(&format!("?page={}", number + 1)))
}

#[rstest]
#[case::linked(|seen: &Seen| then(seen, page(&["1.10.0"], None)), "1.10.0", 2)]
#[case::an_empty_last_page(|seen: &Seen| then(seen, page(&[], None)), "1.1.0", 2)]
#[case::all_at_once(|_: &Seen| numbered(2_500), "1.0.2499", 1)]
#[case::no_tags(|_: &Seen| answer(200, &[], r#"{"tags":null}"#), "empty", 1)]
#[case::no_repository(|_: &Seen| answer(404, &[], ""), "missing", 1)]
#[case::no_list(|_: &Seen| answer(200, &[], r#"{"errors":[]}"#), "not a list of tags", 1)]
#[case::cut_off(|_: &Seen| answer(200, &[], r#"{"tags":["1.1.0""#), "not a list of tags", 1)]
#[case::a_page_fails(|seen: &Seen| then(seen, answer(500, &[], "")), "500", 2)]
#[case::a_page_is_missing(|seen: &Seen| then(seen, answer(404, &[], "")), "404", 2)]
#[case::a_link_loops(|_: &Seen| page(&["1.1.0"], Some("?page=2")), "circle", 2)]
#[case::last_is_ignored(|_: &Seen| numbered(1_000), "1.0.999", 3)]
#[case::a_link_without_a_query(|seen: &Seen| if seen.path == "/2" { page(&["1.2.0"], None) } else { page(&[], Some("/2")) }, "1.2.0", 2)]
#[case::no_gzip(|_: &Seen| answer(200, &[("content-encoding", "gzip")], "{}"), "decompressed", 1)]
#[case::too_many_pages(|seen: &Seen| endless(seen, 1), "longer than", 1_000)]
#[case::too_many_bytes(|seen: &Seen| endless(seen, 3 << 20), "longer than", 11)]
#[case::one_huge_page(|_: &Seen| hundred_megabytes(), "too large", 1)]
// github.com/renovatebot/renovate/issues/15030
#[case::artifactory(|request: &Seen| paged(request, 2_500, 1_000, Some("/v2/web/tags/list")), "1.0.2499", 3)]
// github.com/sonatype/nexus-public/issues/1011
#[case::nexus_with_its_own_path(
    |request: &Seen| paged(request, 2_500, 1_000, Some("http://HOST/repository/hub/v2/acme/web/tags/list")),
    "1.0.2499", 3
)]
// github.com/fluxcd/image-reflector-controller/issues/343
#[case::nexus_under_another_address(
    |request: &Seen| paged(request, 2_500, 1_000, Some("https://nexus.test/v2/acme/web/tags/list")),
    "1.0.2499", 3
)]
// github.com/sonatype/nexus-public/issues/117
#[case::nexus_group_without_links(|request: &Seen| paged(request, 2_500, 1_000, None), "1.0.2499", 3)]
#[case::only_n_is_obeyed(|request: &Seen| numbered(size(request).min(1_200)), "1.0.1199", 3)]
#[case::google_small(|request: &Seen| google(request, 999, 0), "1.0.998", 1)]
#[case::google_large(|request: &Seen| google(request, 2_000, 0), "1.0.1999", 2)]
#[case::google_mostly_untagged(|request: &Seen| google(request, 2_000, 990), "1.0.1999", 2)]
#[case::google_cut(|request: &Seen| google(request, 10_500, 9_000), "incomplete", 2)]
#[case::compressed(|request: &Seen| gzipped(request, 0), "1.0.7", 1)]
#[case::compressed_and_huge(|request: &Seen| gzipped(request, 9 << 20), "too large", 1)]
#[tokio::test]
async fn a_list_is_whole_or_unknown(
    #[case] script: fn(&Seen) -> Response<Body>,
    #[case] expected: &str,
    #[case] requests: usize,
) {
    let fake = Fake::start(script).await;
    let found = highest(&fake.client(), &fake.image(), &[]).await;
    assert!(found.contains(expected), "{found}");
    assert_eq!(fake.seen().len(), requests);
}

#[tokio::test]
async fn a_mirror_is_told_its_upstream_with_every_page() {
    let fake = Fake::start(|seen| paged(seen, 250, 100, Some(PATH))).await;
    let image = Image::parse("ghcr.io/acme/web").unwrap().on_mirror(&fake.address.to_string());
    assert_eq!(highest(&fake.client(), &image, &[]).await, "1.0.249");
    assert!(fake.seen().iter().all(|seen| parameter(seen, "ns").unwrap() == "ghcr.io"));
}

fn challenge(seen: &Seen, scope: &str) -> Response<Body> {
    let host = seen.headers["host"].to_str().unwrap();
    demands(&format!(r#"Bearer realm="http://{host}/token",scope="{scope}""#))
}

/// github.com/argoproj-labs/argocd-image-updater/issues/1502
#[rstest]
#[case("repository:acme/web:metadata_read", "pull,metadata_read")]
#[case("repository:acme/web:push,metadata_read,delete", "pull,metadata_read")]
#[case("repository:acme/other:metadata_read registry:catalog:*", "pull")]
#[tokio::test]
async fn azures_action_is_asked_for_and_no_other(#[case] scope: &'static str, #[case] asked: &str) {
    let fake = Fake::start(move |seen| match seen.auth.as_str() {
        _ if seen.path == "/token" => answer(200, &[], r#"{"access_token":"t"}"#),
        "" => challenge(seen, scope),
        _ => paged(seen, 3, 100, None),
    })
    .await;
    assert_eq!(highest(&fake.client(), &fake.image(), &[bob()]).await, "1.0.2");
    assert_eq!(
        parameter(&fake.seen()[1], "scope").unwrap(),
        format!("repository:acme/web:{asked}")
    );
}

#[rstest]
#[tokio::test]
async fn a_token_serves_its_own_credential_until_it_is_refused(#[values(401, 403)] refusal: u16) {
    let valid = Arc::new(AtomicUsize::new(0));
    let current = valid.clone();
    let fake = Fake::start(move |seen| {
        let token = format!("t{}", current.load(Ordering::Relaxed));
        match seen.auth.as_str() {
            auth if auth == basic("bob", "hunter2") && token != "t2" => {
                answer(200, &[], &json!({ "token": token }).to_string())
            }
            _ if seen.path == "/token" => answer(401, &[], ""),
            auth if auth == format!("Bearer {token}") => paged(seen, 3, 100, None),
            auth if auth.is_empty() || refusal == 401 => challenge(seen, ""),
            _ => answer(refusal, &[], ""),
        }
    })
    .await;
    let client = fake.client();
    let image = fake.image();
    for requests in [3, 4, 5] {
        assert_eq!(highest(&client, &image, &[bob()]).await, "1.0.2");
        assert_eq!(fake.seen().len(), requests);
    }
    assert!(highest(&client, &image, &[eve()]).await.contains("401"));
    assert!(highest(&client, &image, &[]).await.contains("401"));
    valid.store(1, Ordering::Relaxed);
    assert_eq!(highest(&client, &image, &[bob()]).await, "1.0.2", "it has expired");
    valid.store(2, Ordering::Relaxed);
    assert!(highest(&client, &image, &[bob()]).await.contains("401"), "the password is revoked");
}

/// Quay has pages of 100, and its nginx refuses without `Retry-After`.
/// github.com/quay/quay, conf/nginx/rate-limiting.conf.jnj
#[rstest]
#[case::quay(&[])]
#[case::with_a_delay(&[("retry-after", "1")])]
#[tokio::test]
async fn only_the_refused_page_is_repeated(#[case] headers: &'static [(&str, &str)]) {
    let asked = AtomicUsize::new(1);
    let fake = Fake::start(move |seen| match asked.fetch_add(1, Ordering::Relaxed) % 5 {
        0 => answer(429, headers, ""),
        _ => paged(seen, 900, 100, Some(PATH)),
    })
    .await;
    assert_eq!(highest(&fake.client(), &fake.image(), &[]).await, "1.0.899");
    assert_eq!(fake.seen().len(), 9 + 2);
}

#[tokio::test]
async fn a_link_to_another_host_is_not_followed_even_if_that_host_is_allowed() {
    let trap = Trap::new().await;
    let other = format!("http://{}", trap.address());
    let link = format!("{other}/v2/acme/web/tags/list");
    let fake = Fake::start(move |_| page(&["1.1.0"], Some(&link))).await;
    let settings = settings(&[&other, &format!("http://{}", fake.address)]);
    let found = highest(&Registry::new(settings).unwrap(), &fake.image(), &[bob()]).await;
    assert!(found.contains("another host"), "{found}");
    trap.assert_untouched();
}

#[tokio::test]
async fn a_token_that_expires_between_pages_is_renewed() {
    let issued = AtomicUsize::new(0);
    let fake = Fake::start(move |seen| {
        if seen.path == "/token" {
            assert!(seen.query.ends_with("repository%3Aacme%2Fweb%3Apull"), "{}", seen.query);
            let token = format!("t{}", issued.fetch_add(1, Ordering::Relaxed));
            return answer(200, &[], &json!({ "token": token }).to_string());
        }
        if seen.auth == format!("Bearer t{}", usize::from(seen.query == "page=2")) {
            return then(seen, page(&["1.2.0"], None));
        }
        let host = seen.headers["host"].to_str().unwrap();
        demands(&format!("Bearer realm=\"http://{host}/token\""))
    })
    .await;
    assert_eq!(highest(&fake.client(), &fake.image(), &[bob()]).await, "1.2.0");
}

#[tokio::test]
async fn nothing_is_sent_before_retry_after() {
    let fake = Fake::start(|seen| then(seen, answer(429, &[("retry-after", "600")], ""))).await;
    let client = fake.client();
    for _ in 0..3 {
        let found = highest(&client, &fake.image(), &[]).await;
        assert!(found.contains("until"), "{found}");
    }
    assert_eq!(fake.seen().len(), 2);
}

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn a_list_that_has_begun_outlasts_a_longer_delay() {
        let has_refused = AtomicBool::new(false);
        let fake = Fake::start(move |seen| {
            if seen.query.contains("last") && !has_refused.swap(true, Ordering::Relaxed) {
                return answer(429, &[("retry-after", "6")], "");
            }
            paged(seen, 200, 100, Some(PATH))
        })
        .await;
        assert_eq!(highest(&fake.client(), &fake.image(), &[]).await, "1.0.199");
        assert_eq!(fake.seen().len(), 3);
    }

    #[tokio::test]
    async fn a_list_that_stays_throttled_gives_up_and_stops_no_image_check() {
        let script = |seen: &Seen| if seen.path == PATH { answer(429, &[], "") } else { found() };
        let fake = Fake::start(script).await;
        let client = fake.client();
        let image = fake.image();
        for _ in 0..2 {
            assert!(highest(&client, &image, &[]).await.contains("rate limited"));
            assert_eq!(fake.seen().len(), 5);
        }
        assert!(word(&client.head(&image, None).await).starts_with("found"));
    }
}
