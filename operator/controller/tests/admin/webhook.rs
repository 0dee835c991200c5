//! Only a signed webhook delivery about a release counts as a hint.

use std::{future::pending, sync::mpsc};

use belay_adapters::forge::RepoSlug;
use belay_operator::admin::serve_webhook;
use belay_testkit::github::{Event, GitHub, NewRelease, ReleaseAction, Signature};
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
    let (file, (sender, hints)) = (tempfile::NamedTempFile::new().unwrap(), mpsc::channel());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (url, hint) = (format!("http://{address}/"), move |repo: &RepoSlug| {
        sender.send(repo.to_string()).unwrap();
    });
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

    let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
    let head =
        "POST / HTTP/1.1\r\nX-Hub-Signature-256: sha256=00\r\nContent-Length: 1048577\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");
}
