//! Lists of tags from registries that page in their own ways, or misbehave.

use std::sync::atomic::{AtomicUsize, Ordering};

use belay_adapters::registry::{Credentials, Image, PullCredential, Registry};
use belay_engine::{selection::TagFilter, version::Version};
use bytes::Bytes;
use futures::stream;
use http::Response;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use rstest::rstest;
use serde_json::json;

use crate::fake::{Body, Fake, Seen, Trap, answer, bob, demands};

/// The highest version of a repository, or why it is not known.
pub(crate) async fn highest(client: &Registry, image: &Image, pod: &[PullCredential]) -> String {
    let credentials = Credentials { pod: pod.to_vec(), as_operator: false };
    match client.tags(image, credentials, &[TagFilter::default()]).await.unwrap().found {
        Ok(Some(mut lists)) => {
            let tags = lists.remove(0).items.into_iter().map(|one| one.tag);
            tags.max_by_key(|tag| Version::find(tag)).unwrap_or_else(|| "empty".to_owned())
        }
        Ok(None) => "missing".to_owned(),
        Err(error) => error.to_string(),
    }
}

fn page(tags: &[&str], next: Option<&str>) -> Response<Body> {
    let link = next.map(|next| format!("<{next}>; rel=\"next\""));
    let headers: Vec<_> = link.iter().map(|link| ("link", link.as_str())).collect();
    answer(200, &headers, &json!({ "name": "acme/web", "tags": tags }).to_string())
}

fn numbered(count: usize) -> Response<Body> {
    let tags: Vec<_> = (0..count).map(|number| format!("1.0.{number}")).collect();
    answer(200, &[], &json!({ "tags": tags }).to_string())
}

/// A first page with 1.1.0, and then `second`.
fn then(seen: &Seen, second: Response<Body>) -> Response<Body> {
    if seen.query == "page=2" { second } else { page(&["1.1.0"], Some("?page=2")) }
}

fn hundred_megabytes() -> Response<Body> {
    let chunk = Bytes::from("\"1.2.3\",".repeat(12_500));
    let chunks = [Bytes::from("{\"tags\":[")].into_iter().chain(std::iter::repeat_n(chunk, 1_000));
    Response::new(StreamBody::new(stream::iter(chunks.map(|one| Ok(Frame::data(one))))).boxed())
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
#[case::no_list(|_: &Seen| answer(200, &[], r#"{"errors":[]}"#), "no list of tags", 1)]
#[case::cut_off(|_: &Seen| answer(200, &[], r#"{"tags":["1.1.0""#), "no list of tags", 1)]
#[case::a_page_fails(|seen: &Seen| then(seen, answer(500, &[], "")), "500", 2)]
#[case::a_page_is_missing(|seen: &Seen| then(seen, answer(404, &[], "")), "404", 2)]
#[case::a_link_loops(|_: &Seen| page(&["1.1.0"], Some("?page=2")), "circle", 2)]
#[case::last_is_ignored(|_: &Seen| numbered(1_000), "1.0.999", 3)]
#[case::a_link_without_a_query(|seen: &Seen| if seen.path == "/2" { page(&["1.2.0"], None) } else { page(&[], Some("/2")) }, "1.2.0", 2)]
#[case::no_gzip(|_: &Seen| answer(200, &[("content-encoding", "gzip")], "{}"), "decompressed", 1)]
#[case::too_many_pages(|seen: &Seen| endless(seen, 1), "longer than", 1_000)]
#[case::too_many_bytes(|seen: &Seen| endless(seen, 3 << 20), "longer than", 11)]
#[case::one_huge_page(|_: &Seen| hundred_megabytes(), "too large", 1)]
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
async fn a_link_to_another_host_is_not_followed_even_if_that_host_is_allowed() {
    let trap = Trap::new().await;
    let other = format!("http://{}", trap.address());
    let link = format!("{other}/v2/acme/web/tags/list");
    let fake = Fake::start(move |_| page(&["1.1.0"], Some(&link))).await;
    let settings = crate::fake::settings(&[&other, &format!("http://{}", fake.address)]);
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
