//! Only a signed webhook delivery about a release counts as a hint.

use std::{future::pending, sync::mpsc};

use belay_operator::admin::{Hint, serve_webhook};
use belay_testkit::github::{Event, GitHub, NewRelease, ReleaseAction, Signature};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

#[tokio::test]
async fn deliveries_are_checked_before_anything_is_taken_from_them() {
    let github = GitHub::start().await.unwrap();
    github.create_repository("acme/web").unwrap();
    github.publish("acme/web", NewRelease::new("v1")).unwrap();
    let event = Event::Release {
        repo: "acme/web".to_owned(),
        tag: "v1".to_owned(),
        action: ReleaseAction::Published,
    };
    let good = || github.webhook(&event).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    let (sender, hints) = mpsc::channel();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("http://{address}/");
    let hint = move |hint: Hint| {
        let Hint::Github(repo) = hint else { panic!("{hint:?}") };
        sender.send(repo.to_string()).unwrap();
    };
    tokio::spawn(serve_webhook(listener, file.path().to_owned(), hint, pending()));

    assert_eq!(good().secret("").deliver(&url).await.unwrap(), 503);
    std::fs::write(&file, format!("\u{feff}old\r\n\r\n{}\r\n", github.webhook_secret())).unwrap();
    let form =
        format!("payload={}", form_urlencoded::byte_serialize(good().body()).collect::<String>());
    let cases = [
        (good(), 202, true),
        (good().secret("old"), 202, true),
        (good().body_of(form), 202, true),
        (good().body_of(" ".repeat(1 << 20)), 202, false),
        (good().secret(""), 401, false),
    ];
    for (webhook, status, is_hint) in
        cases.into_iter().chain(Signature::WRONG.map(|wrong| (good().signed(wrong), 401, false)))
    {
        assert_eq!(webhook.deliver(&url).await.unwrap(), status, "{:?}", webhook.headers());
        assert_eq!(hints.try_recv().ok().as_deref(), is_hint.then_some("acme/web"));
    }

    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut answer = String::new();
    let head =
        "POST / HTTP/1.1\r\nX-Hub-Signature-256: sha256=00\r\nContent-Length: 1048577\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");
}

#[tokio::test]
async fn a_registry_needs_the_secret_in_its_path_and_is_heard_unless_it_moves_no_tag() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (sender, hints) = mpsc::channel();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let hint = move |hint| sender.send(hint).unwrap();
    tokio::spawn(serve_webhook(listener, file.path().to_owned(), hint, pending()));
    let send = async |line: &str, body: &str| {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let mut answer = String::new();
        let request = format!("{line} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        answer[9..12].parse::<u16>().unwrap()
    };

    let post = async |path: &str| send(&format!("POST {path}"), "<{").await;

    // A load balancer's health check needs no secret.
    for (line, status) in [("GET /", 200), ("HEAD /", 200), ("GET /registry/new", 404)] {
        assert_eq!(send(line, "").await, status, "{line}");
    }
    assert_eq!(post("/registry/").await, 503);
    std::fs::write(&file, "old\n\nnew\na/b\n").unwrap();
    let web = || Some(Hint::Registry(Some("ghcr.io/acme/web".parse().unwrap())));
    for (path, status, hint) in [
        ("/registry/new", 202, Some(Hint::Registry(None))),
        ("/registry/old?repository=ghcr.io/acme/web", 202, web()),
        ("/registry/new?repository=oci%3A%2F%2Fghcr.io%2Facme%2Fweb:main", 202, web()),
        ("/registry/new/ghcr.io/acme/web", 202, web()),
        ("/registry/a/b/ghcr.io/acme/web/", 202, web()),
        ("/registry/a/b/", 202, Some(Hint::Registry(None))),
        ("/registry/new/acme/web", 400, None),
        ("/registry/newer/ghcr.io/acme/web", 401, None),
        ("/registry/new?repository=acme/web", 400, None),
        ("/registry/new?repo=ghcr.io/acme/web", 400, None),
        ("/registry/", 401, None),
        ("/registry/ne", 401, None),
        ("/registry/wrong?repository=%00", 401, None),
    ] {
        assert_eq!((post(path).await, hints.try_recv().ok()), (status, hint), "{path}");
    }

    let event = |action, target| json!({ "action": action, "target": target });
    let blob = json!({ "digest": "sha256:1" });
    let tagged = json!({ "digest": "sha256:2", "tag": "main" });
    for (body, is_hint) in [
        (json!({ "events": [event("pull", &tagged)] }), false),
        (json!({ "events": [event("push", &blob), event("mount", &blob)] }), false),
        (json!({ "events": [event("pull", &tagged), event("push", &tagged)] }), true),
        (json!({ "events": [{ "action": "push" }] }), true),
        (json!({ "events": "other" }), true),
        (json!({ "type": "PULL_ARTIFACT" }), false),
        (json!({ "type": "PUSH_ARTIFACT" }), true),
        // A sender gets no broken pipe, because the body is read.
        (json!({ "padding": " ".repeat(900_000) }), true),
    ] {
        let body = body.to_string();
        let status = send("POST /registry/new", &body).await;
        assert_eq!((status, hints.try_recv().is_ok()), (202, is_hint), "{body:.200}");
    }
}
