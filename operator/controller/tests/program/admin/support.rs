//! Both servers with a fake operator, and a raw TCP client.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use belay_operator::{
    admin::{Access, ConnectionLimits, Hung, Inspect, NotReady, serve_admin, serve_health},
    metrics::Metrics,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::oneshot,
    task::JoinHandle,
};

/// The timeout for operations that should finish immediately.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// The size in bytes of a page that is too large for any buffer.
pub(crate) const LARGE: usize = 8 << 20;

/// A fake operator that follows `shop/web` and `shop/large`. The latter has a very large page.
#[derive(Default)]
pub(crate) struct MadeUp {
    pub(crate) dead: Mutex<Option<Hung>>,
    pub(crate) unready: Mutex<Option<NotReady>>,
}

impl Inspect for MadeUp {
    fn check_alive(&self) -> Result<(), Hung> {
        self.dead.lock().unwrap().clone().map_or(Ok(()), Err)
    }

    fn check_ready(&self) -> Result<(), NotReady> {
        self.unready.lock().unwrap().clone().map_or(Ok(()), Err)
    }

    fn debug_page(&self, namespace: &str, name: &str) -> Option<Value> {
        match (namespace, name) {
            ("shop", "web") => Some(json!({ "now": "2026-03-01T12:00:00Z" })),
            ("shop", "large") => Some(json!("x".repeat(LARGE))),
            _ => None,
        }
    }
}

/// A server. Dropping it stops it.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) operator: Arc<MadeUp>,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

impl Server {
    pub(crate) async fn health(bounds: ConnectionLimits) -> Self {
        let metrics = Arc::new(Metrics::new());
        metrics.record_tug_of_war();
        Self::start(|listener, operator, stop| {
            serve_health(listener, operator, metrics, bounds, stop)
        })
        .await
    }

    pub(crate) async fn admin(access: Access) -> Self {
        Self::start(|listener, operator, stop| {
            serve_admin(listener, operator, access, ConnectionLimits::default(), stop)
        })
        .await
    }

    async fn start<F>(serve: impl FnOnce(TcpListener, Arc<MadeUp>, Stop) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let operator = Arc::<MadeUp>::default();
        let (stop, stopped) = oneshot::channel();
        let serving = serve(listener, operator.clone(), Stop(stopped));
        Self { address, operator, stop: Some(stop), task: tokio::spawn(serving) }
    }

    /// Stops the server and waits for it to exit.
    pub(crate) async fn stop(mut self) {
        drop(self.stop.take());
        tokio::time::timeout(TIMEOUT, self.task).await.unwrap().unwrap();
    }

    pub(crate) async fn connect(&self) -> Client {
        Client(TcpStream::connect(self.address).await.unwrap())
    }

    pub(crate) async fn ask(&self, method: &str, path: &str, headers: &[&str]) -> Answer {
        let mut client = self.connect().await;
        let start = format!("{method} {path} HTTP/1.1");
        let lines = [&[start.as_str(), "host: test"], headers, &["", ""]].concat();
        client.send(&lines.join("\r\n")).await;
        client.answer().await
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.ask("GET", path, &[]).await
    }
}

/// Completes when the sender is dropped.
pub(crate) struct Stop(oneshot::Receiver<()>);

impl Future for Stop {
    type Output = ();

    fn poll(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<()> {
        std::pin::Pin::new(&mut self.0).poll(context).map(|_| ())
    }
}

pub(crate) struct Client(TcpStream);

impl Client {
    pub(crate) async fn send(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    /// Reads until the server closes the connection.
    pub(crate) async fn rest(&mut self) -> String {
        let mut bytes = Vec::new();
        let read = tokio::time::timeout(TIMEOUT, self.0.read_to_end(&mut bytes)).await.unwrap();
        // A reset also ends the response. Keep the bytes that arrived before it.
        drop(read);
        String::from_utf8(bytes).unwrap()
    }

    pub(crate) async fn answer(&mut self) -> Answer {
        let text = self.rest().await;
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{text:?}"));
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Answer { status, head: head.to_ascii_lowercase(), body: body.to_owned() }
    }
}

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn has(&self, header: &str) -> bool {
        self.head.lines().any(|line| line == header)
    }
}
