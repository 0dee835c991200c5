//! The poll of a mutable tag, and the labels of its images.

use belay_registry::WorkloadCredentials;
use data_encoding::HEXLOWER;
use rstest::rstest;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::fake::{DIGEST, Fake, access, answer, basic, bob, demands, found};

fn digest_of(text: &str) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(text)))
}

#[tokio::test]
async fn after_the_login_a_poll_is_one_head() {
    let fake = Fake::start(|seen| match &*seen.auth {
        "" => demands("Basic realm=\"registry\""),
        _ => found(),
    })
    .await;
    let client = fake.client();
    let image = fake.image();
    for _ in 0..3 {
        let credentials =
            WorkloadCredentials { pod: vec![bob()], may_use_operator_credentials: false };
        let tried = client.poll_digest(&image, credentials).await.unwrap();
        assert_eq!(tried.outcome.unwrap().as_deref(), Some(DIGEST));
    }
    let head = format!("HEAD /v2/acme/web/manifests/v1 {}", basic("bob", "hunter2"));
    assert_eq!(fake.lines()[1..], [&*head; 3]);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Header {
    Right,
    Absent,
    Wrong,
}

#[rstest]
#[case::labels(Header::Right, 5, Ok((Some(5), Some("annotated"))))]
#[case::megabytes(Header::Right, 3 << 20, Ok((None, Some("annotated"))))]
#[case::no_header(Header::Absent, 5, Ok((Some(5), Some("annotated"))))]
#[case::wrong_header(Header::Wrong, 5, Err("digest"))]
#[tokio::test]
async fn only_verified_and_short_labels_are_read(
    #[case] header: Header,
    #[case] length: usize,
    #[case] expected: Result<(Option<usize>, Option<&str>), &str>,
) {
    let version = "org.opencontainers.image.version";
    let revision = "org.opencontainers.image.revision";
    let labels = json!({ version: "1".repeat(length), revision: "inherited" });
    let config = json!({ "os": "linux", "architecture": "amd64", "config": { "Labels": labels } })
        .to_string();
    let kind = "application/vnd.oci.image.config.v1+json";
    let manifest = json!({
        "schemaVersion": 2, "layers": [], "annotations": { revision: "annotated" },
        "config": { "mediaType": kind, "digest": digest_of(&config), "size": config.len() },
    });
    let manifest = manifest.to_string();
    let fake = Fake::start(move |seen| {
        let named = if header == Header::Wrong { DIGEST.to_owned() } else { digest_of(&manifest) };
        let headers = [
            ("content-type", "application/vnd.oci.image.manifest.v1+json"),
            ("docker-content-digest", &*named),
        ];
        if seen.path.contains("/blobs/") {
            return answer(200, &[], &config);
        }
        answer(200, &headers[..if header == Header::Absent { 1 } else { 2 }], &manifest)
    })
    .await;
    let (digest, access) = access(fake.head(None).await);
    match (fake.client().read_details(&fake.image(), &digest, &access).await, expected) {
        (Ok(details), Ok(expected)) => {
            assert_eq!(
                (details.version.map(|version| version.len()), details.revision.as_deref()),
                expected
            );
        }
        (Err(error), Err(words)) => assert!(error.to_string().contains(words), "{error}"),
        (other, _) => panic!("{other:?}"),
    }
}
