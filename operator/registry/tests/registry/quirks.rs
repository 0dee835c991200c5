//! Registries that nodes can pull from although they redirect, hide images or have no HEAD.

use belay_registry::{Image, Registry};
use http::Response;
use rstest::rstest;

use crate::fake::{
    Body, DIGEST, Fake, Seen, answer, basic, bob, check, demands, eve, found, settings, word,
};

fn with_token(seen: &Seen) -> Response<Body> {
    match (&*seen.path, &*seen.auth) {
        ("/token", _) => answer(200, &[], r#"{"token":"t"}"#),
        (_, "Bearer t") => found(),
        _ => demands(&format!(
            r#"Bearer realm="http://{}/token""#,
            seen.headers["host"].to_str().unwrap()
        )),
    }
}

#[rstest]
#[case::no_head(|seen: &Seen| (seen.method == "HEAD").then(|| answer(405, &[], "")), "pull-bob")]
#[case::another_path(|seen: &Seen| seen.path.starts_with("/v2").then(|| answer(302, &[("location", "/proxy")], "")), "pull-bob")]
#[case::hidden_from_the_first_secret(|seen: &Seen| Some(match &*seen.auth {
    "" => demands("Basic"),
    auth if auth == basic("eve", "letmein") => found(),
    _ => answer(404, &[], ""),
}), "pull-eve")]
#[tokio::test]
async fn an_image_is_found_despite_each_quirk_of_its_registry(
    #[case] quirk: fn(&Seen) -> Option<Response<Body>>,
    #[case] secret: &str,
) {
    let fake = Fake::start(move |seen| quirk(seen).unwrap_or_else(|| with_token(seen))).await;
    let checked = check(&fake.client(), &fake.image(), &[bob(), eve()]).await;
    assert_eq!(
        (word(&checked.presence), checked.secret_name.as_deref()),
        (format!("found {DIGEST}"), Some(secret))
    );
}

#[tokio::test]
async fn another_host_gets_its_own_token_and_never_the_pull_secret() {
    let other = Fake::start(with_token).await;
    let host = format!("http://other.test:{}", other.port());
    let to = format!("{host}/v2/vendor/web/manifests/v1");
    let first = Fake::start(move |_| answer(307, &[("location", &to)], "")).await;
    let client = Registry::new(settings(&[&host, &format!("http://{}", first.address)])).unwrap();
    assert_eq!(word(&client.head(&first.image(), Some(&bob())).await), format!("found {DIGEST}"));
    assert_eq!(first.lines(), ["HEAD /v2/acme/web/manifests/v1"; 2]);
    let token = &other.seen()[1];
    assert_eq!(
        (&*token.line(), &*token.query),
        ("GET /token", "scope=repository%3Avendor%2Fweb%3Apull")
    );
}

#[tokio::test]
async fn a_mirror_gets_its_path_and_the_name_of_the_registry() {
    let fake = Fake::start(|_| found()).await;
    let image =
        Image::parse("upstream.test/web:1").unwrap().on_mirror(&format!("{}/hub", fake.address));
    fake.client().head(&image, None).await.unwrap();
    let seen = &fake.seen()[0];
    assert_eq!((&*seen.path, &*seen.query), ("/v2/hub/web/manifests/1", "ns=upstream.test"));
}
