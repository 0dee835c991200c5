//! An egress proxy, for HTTP and SOCKS 5, that demands a password and never leaves loopback.

use std::{
    io,
    net::Ipv4Addr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use data_encoding::BASE64;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// The user and the password.
pub const LOGIN: &str = "belay:p@ss:word";

const SOCKS_VERSION: u8 = 5;

/// A running proxy. Dropping it stops it.
#[derive(Debug)]
pub struct EgressProxy {
    pub url: String,
    log: Arc<Log>,
    _accepting: JoinSet<()>,
}

#[derive(Debug, Default)]
struct Log {
    asked: Mutex<Vec<String>>,
    refusals: AtomicUsize,
}

impl EgressProxy {
    /// Starts a proxy that connects port 443 of any host to the loopback port `https`. Other ports
    /// are unchanged.
    pub async fn start(https: u16) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("http://localhost:{}", listener.local_addr()?.port());
        let log = Arc::default();
        let mut accepting = JoinSet::new();
        let shared = Arc::clone(&log);
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(serve(client, https, Arc::clone(&shared)));
            }
        });
        Ok(Self { url, log, _accepting: accepting })
    }

    /// `HOST:PORT` of each connection so far.
    pub fn asked(&self) -> Vec<String> {
        self.log.asked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// How many logins have failed so far.
    pub fn refusals(&self) -> usize {
        self.log.refusals.load(Ordering::Relaxed)
    }
}

async fn serve(mut client: TcpStream, https: u16, log: Arc<Log>) -> io::Result<()> {
    let first = client.read_u8().await?;
    if first == SOCKS_VERSION {
        return serve_socks(client, https, &log).await;
    }

    let mut head = String::from(char::from(first));
    while !head.ends_with("\r\n\r\n") {
        head.push(client.read_u8().await?.into());
    }

    let target: http::Uri =
        head.split(' ').nth(1).unwrap_or_default().parse().map_err(io::Error::other)?;
    log.asked
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .extend(target.authority().map(ToString::to_string));
    if !head.contains(&BASE64.encode(LOGIN.as_bytes())) {
        log.refusals.fetch_add(1, Ordering::Relaxed);
        return client.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").await;
    }

    let port = target.port_u16().filter(|port| *port != 443).unwrap_or(https);
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    if head.starts_with("CONNECT") {
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    } else {
        server.write_all(head.as_bytes()).await?;
    }
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}

/// Answers the handshake of RFC 1928 and RFC 1929, after its first byte. It takes only names.
async fn serve_socks(mut client: TcpStream, https: u16, log: &Log) -> io::Result<()> {
    let _methods = read_counted(&mut client).await?;
    client.write_all(&[SOCKS_VERSION, 2]).await?;

    let _version = client.read_u8().await?;
    let user = read_counted(&mut client).await?;
    let password = read_counted(&mut client).await?;
    if format!("{user}:{password}") != LOGIN {
        log.refusals.fetch_add(1, Ordering::Relaxed);
        return client.write_all(&[1, 1]).await;
    }
    client.write_all(&[1, 0]).await?;

    let mut request = [0; 4];
    client.read_exact(&mut request).await?;
    if request[3] != 3 {
        return Err(io::Error::other("the client has resolved the name itself"));
    }
    let host = read_counted(&mut client).await?;
    let port = client.read_u16().await?;
    log.asked.lock().unwrap_or_else(PoisonError::into_inner).push(format!("{host}:{port}"));

    let port = if port == 443 { https } else { port };
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.write_all(&[SOCKS_VERSION, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}

/// Reads a length, and then that many bytes.
async fn read_counted(client: &mut TcpStream) -> io::Result<String> {
    let mut bytes = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
