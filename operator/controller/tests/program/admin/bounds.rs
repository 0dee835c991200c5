//! Limits on the resources that a client can hold.

use std::time::Duration;

use belay_operator::admin::ConnectionLimits;
use belay_testkit::wait;
use rstest::rstest;

use super::support::{Server, TIMEOUT};

const SHORT_BOUNDS: ConnectionLimits = ConnectionLimits {
    head_timeout: Duration::from_millis(100),
    connection_timeout: Duration::from_mins(10),
    max_connections: 64,
};

#[rstest]
#[case::nothing("")]
#[case::half_a_line("GET /heal")]
#[case::half_a_head("GET /healthz HTTP/1.1\r\nhost: test\r\n")]
#[case::not_http("hello\r\n\r\n")]
#[case::unknown_version("GET /healthz HTTP/9.9\r\n\r\n")]
#[case::invalid_length("GET /healthz HTTP/1.1\r\ncontent-length: x\r\n\r\n")]
#[case::tls_handshake("\u{16}\u{3}\u{1}\u{2}")]
#[tokio::test]
async fn a_slow_or_malformed_request_ends_only_its_own_connection(#[case] sent: &str) {
    let server = Server::health(SHORT_BOUNDS).await;
    let mut client = server.connect().await;
    client.send(sent).await;
    let rest = client.rest().await;
    assert!(!rest.contains("200 OK"), "{rest}");
    assert_eq!(server.get("/healthz").await.status, 200);
}

#[tokio::test]
async fn a_connection_times_out_whatever_it_waits_for() {
    let bounds = ConnectionLimits {
        connection_timeout: Duration::from_millis(100),
        ..ConnectionLimits::default()
    };
    let server = Server::health(bounds).await;
    let mut client = server.connect().await;
    assert_eq!(client.rest().await, "");
}

#[rstest]
#[case::one_large(1, 20_000)]
#[case::many(100, 10)]
#[tokio::test]
async fn a_huge_head_is_refused(#[case] count: usize, #[case] length: usize) {
    let server = Server::health(ConnectionLimits::default()).await;
    let headers: Vec<_> = (0..count).map(|n| format!("x-{n}: {}", "a".repeat(length))).collect();
    let headers: Vec<_> = headers.iter().map(String::as_str).collect();
    let answer = server.ask("GET", "/healthz", &headers).await;
    assert_eq!(answer.status, 431, "{answer:?}");
}

#[tokio::test]
async fn a_long_path_is_refused() {
    let server = Server::health(ConnectionLimits::default()).await;
    let answer = server.get(&format!("/{}", "a".repeat(20_000))).await;
    assert!([414, 431].contains(&answer.status), "{answer:?}");
}

#[tokio::test]
async fn a_body_is_not_waited_for() {
    let server = Server::health(ConnectionLimits::default()).await;
    let mut client = server.connect().await;
    client.send("GET /healthz HTTP/1.1\r\nhost: test\r\ncontent-length: 1000000\r\n\r\n").await;
    assert_eq!(client.answer().await.status, 200);
}

#[tokio::test]
async fn a_second_request_needs_a_second_connection() {
    let server = Server::health(ConnectionLimits::default()).await;
    let mut client = server.connect().await;
    let request = "GET /healthz HTTP/1.1\r\nhost: test\r\n\r\n";
    client.send(&format!("{request}{request}")).await;
    assert_eq!(client.rest().await.matches("200 OK").count(), 1);
}

#[tokio::test]
async fn the_oldest_idle_connections_are_closed_to_make_room() {
    let bounds = ConnectionLimits {
        head_timeout: TIMEOUT * 10,
        connection_timeout: TIMEOUT * 10,
        max_connections: 8,
    };
    let server = Server::health(bounds).await;
    let mut idle = Vec::new();
    for _ in 0..50 {
        idle.push(server.connect().await);
    }
    assert_eq!(server.get("/healthz").await.status, 200);
    for client in idle.iter_mut().take(42) {
        assert_eq!(client.rest().await, "", "the oldest are closed");
    }
    let youngest = idle.last_mut().unwrap();
    youngest.send("GET /healthz HTTP/1.1\r\nhost: test\r\n\r\n").await;
    assert_eq!(youngest.answer().await.status, 200, "the youngest is not");
}

#[tokio::test]
async fn many_concurrent_requests_are_all_answered() {
    let server =
        Server::health(ConnectionLimits { max_connections: 256, ..ConnectionLimits::default() })
            .await;
    let answers = futures::future::join_all((0..200).map(|_| server.get("/metrics"))).await;
    assert!(answers.iter().all(|answer| answer.status == 200));
}

#[tokio::test]
async fn the_server_stops_although_connections_are_open() {
    let server = Server::health(ConnectionLimits::default()).await;
    let address = server.address;
    let mut client = server.connect().await;
    client.send("GET /healthz HTTP/1.1\r\n").await;
    server.stop().await;
    assert_eq!(client.rest().await, "");
    wait::until("the port to be closed", wait::SOON, || async {
        match tokio::net::TcpStream::connect(address).await {
            Ok(_) => Err("somebody answers"),
            Err(_) => Ok(()),
        }
    })
    .await
    .unwrap();
}
