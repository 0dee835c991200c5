//! Servers that must receive no connection, and servers that send raw bytes, which no HTTP library
//! would.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener as StdListener},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::{Result, ensure};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// The delay between two bytes of a slow response.
const TICK: Duration = Duration::from_millis(20);
/// Larger than any request head.
const MAX_HEAD_BYTES: usize = 64 << 10;

/// Counts connections on IPv4 and IPv6 loopback.
pub(crate) struct Trap {
    port: u16,
    came: Arc<AtomicUsize>,
    _accepting: JoinSet<()>,
}

impl Trap {
    pub(crate) fn new() -> Result<Self> {
        let first = StdListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let port = first.local_addr()?.port();
        let came = Arc::<AtomicUsize>::default();
        let mut accepting = JoinSet::new();
        // Without IPv6 on this machine, nothing can connect that way.
        let second = StdListener::bind((Ipv6Addr::LOCALHOST, port)).ok();
        for listener in [Some(first), second].into_iter().flatten() {
            listener.set_nonblocking(true)?;
            let listener = TcpListener::from_std(listener)?;
            let came = came.clone();
            accepting.spawn(async move {
                while listener.accept().await.is_ok() {
                    came.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        Ok(Self { port, came, _accepting: accepting })
    }

    /// Replaces `TRAP` with the port.
    pub(crate) fn in_text(&self, text: &str) -> String {
        text.replace("TRAP", &self.port.to_string())
    }

    /// Fails if anything has connected.
    pub(crate) fn is_untouched(&self) -> Result<()> {
        let came = self.came.load(Ordering::Relaxed);
        ensure!(came == 0, "{came} connections to the trap");
        Ok(())
    }
}

/// What a server sends after the head of a request.
#[derive(Debug, Clone)]
pub(crate) enum Answer {
    /// These bytes, then closes the connection.
    Bytes(Vec<u8>),
    /// These bytes, then one byte at a time, slowly and forever.
    Drip(Vec<u8>),
    /// These bytes, then megabytes for as long as the client reads.
    Endless(Vec<u8>),
    /// Never responds.
    Silence,
}

impl Answer {
    pub(crate) fn whole(status: &str, headers: &[&str], body: &str) -> Self {
        let mut bytes = head(status, headers, Some(body.len()));
        bytes.extend_from_slice(body.as_bytes());
        Self::Bytes(bytes)
    }

    /// An answer that announces more than it sends.
    pub(crate) fn cut(status: &str, headers: &[&str], body: &str) -> Self {
        let mut bytes = head(status, headers, Some(body.len() + 1_000));
        bytes.extend_from_slice(body.as_bytes());
        Self::Bytes(bytes)
    }
}

/// A response head that announces that the connection will close.
pub(crate) fn head(status: &str, headers: &[&str], length: Option<usize>) -> Vec<u8> {
    let first = format!("HTTP/1.1 {status}");
    let mut lines = vec![first.as_str(), "Connection: close"];
    lines.extend(headers);
    let length = length.map(|length| format!("Content-Length: {length}"));
    lines.extend(length.as_deref());
    lines.join("\r\n").into_bytes().into_iter().chain(*b"\r\n\r\n").collect()
}

type Script = dyn Fn(&str) -> Answer + Send + Sync;

/// Dropping it closes every connection.
pub(crate) struct Server {
    address: SocketAddr,
    heads: Arc<Mutex<Vec<String>>>,
    _accepting: JoinSet<()>,
}

impl Server {
    /// Starts a server whose response depends on the request head.
    pub(crate) async fn start(
        answer: impl Fn(&str) -> Answer + Send + Sync + 'static,
    ) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let heads = Arc::<Mutex<Vec<String>>>::default();
        let seen = heads.clone();
        let answer: Arc<Script> = Arc::new(answer);
        let mut accepting = JoinSet::new();
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((connection, _)) = listener.accept().await {
                connections.spawn(serve(connection, seen.clone(), answer.clone()));
            }
        });
        Ok(Self { address, heads, _accepting: accepting })
    }

    /// `HOST:PORT`.
    pub(crate) fn host(&self) -> String {
        self.address.to_string()
    }

    /// The heads of all requests.
    pub(crate) fn heads(&self) -> Vec<String> {
        self.heads.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

async fn serve(mut connection: TcpStream, seen: Arc<Mutex<Vec<String>>>, answer: Arc<Script>) {
    let Some(head) = read_head(&mut connection).await else { return };
    let answer = answer(&head);
    seen.lock().unwrap_or_else(PoisonError::into_inner).push(head);
    // The client may disconnect at any time.
    let _ = send(&mut connection, answer).await;
}

async fn read_head(connection: &mut TcpStream) -> Option<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && head.len() < MAX_HEAD_BYTES {
        head.push(connection.read_u8().await.ok()?);
    }
    String::from_utf8(head).ok()
}

async fn send(connection: &mut TcpStream, answer: Answer) -> std::io::Result<()> {
    match answer {
        Answer::Bytes(bytes) => {
            connection.write_all(&bytes).await?;
            connection.shutdown().await
        }
        Answer::Drip(bytes) => {
            connection.write_all(&bytes).await?;
            let mut ticks = tokio::time::interval(TICK);
            loop {
                ticks.tick().await;
                connection.write_u8(b' ').await?;
            }
        }
        Answer::Endless(bytes) => {
            connection.write_all(&bytes).await?;
            let blanks = vec![b' '; 1 << 20];
            loop {
                connection.write_all(&blanks).await?;
            }
        }
        Answer::Silence => std::future::pending().await,
    }
}
