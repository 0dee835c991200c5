//! The platforms and dates of images, and artifacts that are not images. Content is trusted only if
//! it matches its digest.

use belay_registry::{Access, Content, RegistryError};
use data_encoding::HEXLOWER;
use rstest::rstest;
use sha2::{Digest as _, Sha256};

use crate::fake::{
    Fake, Seen, Trap, access, answer, bob, demands, platforms_of, settings, trouble_word,
};

const INDEX: &str = r#"{"schemaVersion":2,"manifests":[
  {"mediaType":"a","size":1,"digest":"sha256:1","platform":{"os":"linux","architecture":"arm","variant":"v7"}},
  {"mediaType":"a","size":1,"digest":"sha256:2","platform":{"os":"linux","architecture":"amd64"}},
  {"mediaType":"a","size":1,"digest":"sha256:3","platform":{"os":"unknown","architecture":"unknown"}},
  {"mediaType":"a","size":1,"digest":"sha256:4","annotations":{"vnd.docker.reference.type":"attestation-manifest"}},
  {"mediaType":"a","size":1,"digest":"sha256:5","platform":{"os":"linux","architecture":"amd64"}}]}"#;
const CONFIG: &str = r#"{"os":"linux","architecture":"arm64","rootfs":{}}"#;

fn sha256(text: &str) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(text)))
}

fn manifest(config: &str) -> String {
    format!(
        r#"{{"schemaVersion":2,"config":{{"mediaType":"application/vnd.oci.image.config.v1+json","size":1,"digest":"{config}"}},"layers":[]}}"#
    )
}

/// A registry with one manifest and one blob, which requires a token.
fn with(
    manifest: String,
    blob: &'static str,
) -> impl Fn(&Seen) -> http::Response<crate::fake::Body> {
    move |seen| {
        let host = seen.headers["host"].to_str().unwrap();
        match (seen.path.as_str(), seen.auth.as_str()) {
            ("/token", _) => answer(200, &[], r#"{"token":"t"}"#),
            (_, "") => demands(&format!(r#"Bearer realm="http://{host}/token""#)),
            (path, _) if path.contains("/manifests/") => {
                answer(200, &[("docker-content-digest", &sha256(&manifest))], &manifest)
            }
            _ => answer(200, &[], blob),
        }
    }
}

async fn platforms(fake: &Fake) -> Result<Vec<String>, RegistryError> {
    let client = fake.client();
    let (digest, access): (String, Access) = access(client.head(&fake.image(), Some(&bob())).await);
    Ok(platforms_of(&client.read_content(&fake.image(), &digest, &access, false).await?))
}

#[tokio::test]
async fn an_index_lists_its_platforms_and_is_all_that_is_read() {
    let fake = Fake::start(with(INDEX.to_owned(), "")).await;
    assert_eq!(platforms(&fake).await.unwrap(), ["linux/amd64", "linux/arm/v7"]);
    let lines = fake.lines();
    assert_eq!(lines.len(), 4, "three for the digest, one for the index: {lines:?}");
    let path = format!("GET /v2/acme/web/manifests/{} Bearer t", sha256(INDEX));
    assert_eq!(lines[3], path, "by digest, with the token that was there");
}

#[tokio::test]
async fn a_single_image_has_the_platform_of_its_configuration() {
    let fake = Fake::start(with(manifest(&sha256(CONFIG)), CONFIG)).await;
    assert_eq!(platforms(&fake).await.unwrap(), ["linux/arm64"]);
    let last = fake.lines().pop().unwrap();
    assert_eq!(last, format!("GET /v2/acme/web/blobs/{} Bearer t", sha256(CONFIG)));
}

#[rstest]
#[case::other_blob(manifest(&sha256(CONFIG)), r#"{"os":"linux","architecture":"amd64"}"#, "unreadable Blob")]
#[case::no_platform(manifest(&sha256("{}")), "{}", "unreadable Blob")]
#[case::path_in_a_digest(manifest("../../../secret"), CONFIG, "unreadable Manifest")]
#[case::no_manifest("{}".to_owned(), "", "unreadable Manifest")]
#[case::wrong_types(r#"{"schemaVersion":2,"manifests":"x"}"#.to_owned(), "", "unreadable Manifest")]
#[tokio::test]
async fn an_inconsistent_image_is_not_believed(
    #[case] manifest: String,
    #[case] blob: &'static str,
    #[case] expected: &str,
) {
    let fake = Fake::start(with(manifest, blob)).await;
    assert_eq!(trouble_word(&platforms(&fake).await.unwrap_err()), expected);
}

#[tokio::test]
async fn a_manifest_with_another_digest_is_not_believed() {
    let fake = Fake::start(|seen| {
        let digest = sha256(INDEX);
        let headers = [("docker-content-digest", digest.as_str())];
        let other = r#"{"schemaVersion":2,"manifests":[]}"#;
        answer(200, &headers, if seen.method == "HEAD" { "" } else { other })
    })
    .await;
    assert_eq!(trouble_word(&platforms(&fake).await.unwrap_err()), "unreadable Manifest");
}

#[rstest]
#[case(true)]
#[case(false)]
#[tokio::test]
async fn a_blob_elsewhere_is_fetched_without_the_token_and_only_where_that_may_be(
    #[case] allowed: bool,
) {
    let trap = Trap::new().await;
    let store = Fake::start(|_| answer(200, &[], CONFIG)).await;
    let to = if allowed { store.address } else { trap.address() };
    let manifest = with(manifest(&sha256(CONFIG)), "");
    let fake = Fake::start(move |seen| {
        if seen.path.contains("/blobs/") {
            return answer(307, &[("location", &format!("http://{to}/signed?x=1"))], "");
        }
        manifest(seen)
    })
    .await;
    let named = [fake.address, store.address].map(|address| format!("http://{address}"));
    let settings = settings(&named.each_ref().map(String::as_str));
    let client = belay_registry::Registry::new(settings).unwrap();
    let (digest, access) = access(client.head(&fake.image(), Some(&bob())).await);
    let found = client.read_content(&fake.image(), &digest, &access, false).await;
    if allowed {
        assert_eq!(platforms_of(&found.unwrap()), ["linux/arm64"]);
        assert_eq!(store.lines(), ["GET /signed"]);
    } else {
        assert_eq!(trouble_word(&found.unwrap_err()), "not-allowed Blob");
    }
    trap.assert_untouched();
}

#[tokio::test]
async fn an_entry_without_a_platform_may_be_for_any() {
    let fake = Fake::start(with(INDEX.replace("vnd.docker.reference.type", "other"), "")).await;
    assert!(platforms(&fake).await.unwrap().is_empty());
}

#[tokio::test]
async fn thirty_workloads_cost_one_pull() {
    let fake = Fake::start(with(INDEX.to_owned(), "")).await;
    let client = fake.client();
    let image = fake.image();
    let (digest, access) = access(client.head(&image, None).await);
    futures::future::try_join_all(
        (0..30).map(|_| client.read_content(&image, &digest, &access, false)),
    )
    .await
    .unwrap();
    assert_eq!(fake.lines().iter().filter(|line| line.starts_with("GET /v2")).count(), 1);
}

const IMAGE: &str = "application/vnd.oci.image.config.v1+json";
const DATED: &str =
    r#"{"os":"linux","architecture":"arm64","created":"2021-05-06T09:08:09.123456789+02:00"}"#;

#[rstest]
#[case::dated(IMAGE, DATED.to_owned(), 200, "2021-05-06")]
#[case::undated(IMAGE, CONFIG.to_owned(), 200, "no date")]
#[case::no_date(IMAGE, DATED.replace("2021-05", "May"), 200, "no date")]
#[case::huge(IMAGE, DATED.to_owned() + &" ".repeat(5 << 20), 200, "too large")]
#[case::failing(IMAGE, DATED.to_owned(), 502, "502")]
#[case::chart("application/vnd.cncf.helm.config.v1+json", "{}".to_owned(), 200, "is_chart: true")]
#[case::flux("application/vnd.cncf.flux.config.v1+json", "{}".to_owned(), 200, "is_chart: false")]
#[case::empty("application/vnd.oci.empty.v1+json", "{}".to_owned(), 200, "is_chart: false")]
#[tokio::test]
async fn the_configuration_gives_the_content_type_and_build_time(
    #[case] kind: &str,
    #[case] config: String,
    #[case] status: u16,
    #[case] expected: &str,
    #[values(false, true)] is_in_index: bool,
) {
    let single = manifest(&sha256(&config)).replace(IMAGE, kind);
    let member = sha256(&single);
    let entry = format!(r#"{{"mediaType":"a","size":1,"digest":"{member}"}}"#);
    let index = format!(r#"{{"schemaVersion":2,"manifests":[{entry}]}}"#);
    let fake = Fake::start(move |seen| {
        let body = if is_in_index && !seen.path.ends_with(&member) { &index } else { &single };
        if seen.path.contains("/blobs/") {
            return answer(status, &[], &config);
        }
        answer(200, &[("docker-content-digest", &sha256(body))], body)
    })
    .await;
    let client = fake.client();
    let image = fake.image();
    let (digest, access) = access(client.head(&image, None).await);
    let content = client.read_content(&image, &digest, &access, true).await;
    let found = match &content {
        Ok(Content::Image { built, .. }) => {
            built.map_or("no date".to_owned(), |time| time.to_string())
        }
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    };
    assert!(found.contains(expected), "{found}");
    let asked = fake.seen().len();
    assert_eq!(client.read_content(&image, &digest, &access, true).await.is_ok(), content.is_ok());
    assert_eq!(fake.seen().len() == asked, content.is_ok(), "only a failure is asked for again");
}

#[tokio::test]
async fn an_index_whose_member_is_not_served_has_no_date() {
    let index = INDEX.replace("sha256:2", &sha256("gone"));
    let fake = Fake::start(move |seen| {
        let status = if seen.path.ends_with(&sha256("gone")) { 404 } else { 200 };
        answer(status, &[("docker-content-digest", &sha256(&index))], &index)
    })
    .await;
    let client = fake.client();
    let image = fake.image();
    let (digest, access) = access(client.head(&image, None).await);
    let content = client.read_content(&image, &digest, &access, true).await.unwrap();
    assert!(matches!(content, Content::Image { built: None, .. }), "{content:?}");
    assert_eq!(fake.seen().len(), 3);
}
