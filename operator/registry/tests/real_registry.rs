//! Tests the operator's registry client against a real registry, that of go-containerregistry.

#![expect(clippy::unwrap_used, reason = "a helper of a test fails as the test does")]

#[expect(dead_code, reason = "most of it serves the tests against mocks")]
#[path = "registry/fake.rs"]
mod fake;

use belay_components::{Binary, Component, Components};
use belay_registry::{Image, ImagePresence, PullCredential, Registry};
use belay_testkit::{process::Run, registry};

use crate::fake::{access, bob, eve, highest, platforms_of, settings};

struct World {
    server: registry::Registry,
    client: Registry,
    // Stopped after the server.
    _run: Run,
}

impl World {
    async fn new() -> Self {
        let components = Components::from_env().unwrap();
        components.ensure(&[Component::Registry]).unwrap();
        let run = Run::start(components.cache(), "adapters-registry").unwrap();
        let binary = components.binary(Binary::Registry).unwrap();
        let server = registry::Registry::start_with(binary, &run).await.unwrap();
        let client = Registry::new(settings(&[&format!("http://{}", server.host())])).unwrap();
        Self { server, client, _run: run }
    }

    fn image(&self, rest: &str) -> Image {
        Image::parse(&format!("{}/{rest}", self.server.host())).unwrap()
    }
}

#[tokio::test]
async fn what_was_pushed_is_found_under_its_digest_and_for_its_platform() {
    let world = World::new().await;
    let pushed = world.server.push("acme/web", "v1").await.unwrap();
    let image = world.image("acme/web:v1");
    let (digest, access) = access(world.client.head(&image, None).await);
    assert_eq!(digest, pushed);
    let content = world.client.read_content(&image, &digest, &access, true).await.unwrap();
    assert_eq!(platforms_of(&content), ["linux/amd64"]);

    let by_digest = world.image(&format!("acme/web@{pushed}"));
    let (digest, _) = fake::access(world.client.head(&by_digest, None).await);
    assert_eq!(digest, pushed);
    for missing in ["acme/web:v2", "acme/nothing:v1"] {
        let head = world.client.head(&world.image(missing), None).await;
        assert!(matches!(head, Ok(ImagePresence::Missing)), "{head:?}");
    }
}

#[tokio::test]
async fn an_index_is_found_as_an_index() {
    let world = World::new().await;
    let single = world.server.push("acme/web", "single").await.unwrap();
    let kind = "application/vnd.oci.image.index.v1+json";
    let entry = |architecture: &str| {
        format!(
            r#"{{"mediaType":"application/vnd.oci.image.manifest.v1+json","size":1,"digest":"{single}",
                "platform":{{"os":"linux","architecture":"{architecture}"}}}}"#
        )
    };
    let index = format!(
        r#"{{"schemaVersion":2,"mediaType":"{kind}","manifests":[{},{}]}}"#,
        entry("arm64"),
        entry("amd64")
    );
    let url = format!("http://{}/v2/acme/web/manifests/multi", world.server.host());
    let put = reqwest::Client::new().put(url).header("content-type", kind).body(index);
    assert_eq!(put.send().await.unwrap().status(), 201);
    let image = world.image("acme/web:multi");
    let head = world.client.head(&image, None).await.unwrap();
    let ImagePresence::Found { digest, access } = head else { panic!("{head:?}") };
    let content = world.client.read_content(&image, &digest, &access, true).await.unwrap();
    let platforms: Vec<_> = platforms_of(&content);
    assert_eq!(platforms, ["linux/amd64", "linux/arm64"]);
}

/// This registry sends no `Link`, and the number of tags is a multiple of the page size.
#[rstest::rstest]
#[case::three(3)]
#[case::exhaustive_twenty(20)]
#[tokio::test]
async fn thousands_of_tags_are_listed_with_a_password(#[case] thousands: usize) {
    let world = World::new().await;
    let signatures = (0..thousands * 250).map(|number| format!("sha256-{number:064x}.sig"));
    let versions =
        (0..thousands * 750 - 1).map(|number| format!("1.{}.{}", number / 100, number % 100));
    // The highest version is on the last page.
    let tags = signatures.chain(versions).chain(["v2.0.0".to_owned()]);
    world.server.push_tags("acme/web", tags).await.unwrap();
    let front = world.server.front("acme/web", Some(("bob", "hunter2"))).unwrap();
    let client = Registry::new(settings(&[&format!("http://{}", front.host())])).unwrap();
    let image = Image::parse(&format!("{}/acme/web", front.host())).unwrap();
    let list = async |pod: &[PullCredential]| highest(&client, &image, pod).await;
    assert_eq!(list(&[eve(), bob()]).await, "v2.0.0");
    assert_eq!(front.pages(), thousands + 1);
    assert!(list(&[eve()]).await.contains("401"));
    assert!(list(&[]).await.contains("401"));
    assert_eq!(highest(&world.client, &world.image("acme/nothing"), &[]).await, "missing");
}

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn three_thousand_throttled_tags_are_listed_without_a_second_start() {
        let world = World::new().await;
        let tags = (0..3_000).map(|number| format!("1.0.{number}"));
        world.server.push_tags("acme/web", tags).await.unwrap();
        let front = world.server.front("acme/web", None).unwrap();
        front.throttle();
        let client = Registry::new(settings(&[&format!("http://{}", front.host())])).unwrap();
        let image = Image::parse(&format!("{}/acme/web", front.host())).unwrap();
        assert_eq!(highest(&client, &image, &[]).await, "1.0.2999");
        assert_eq!(front.pages(), 31);
    }
}
