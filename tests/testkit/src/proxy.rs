//! An egress proxy that demands a password and never leaves loopback.

use std::{
    io,
    net::Ipv4Addr,
    sync::{Arc, Mutex, PoisonError},
};

use data_encoding::BASE64;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// The user and the password.
pub const LOGIN: &str = "belay:p@ss:word";

/// A running proxy. Dropping it stops it.
#[derive(Debug)]
pub struct EgressProxy {
    pub url: String,
    asked: Arc<Mutex<Vec<String>>>,
    _accepting: JoinSet<()>,
}

impl EgressProxy {
    /// Starts a proxy that connects port 443 of any host to the loopback port `https`. Other ports
    /// are unchanged.
    pub async fn start(https: u16) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("http://localhost:{}", listener.local_addr()?.port());
        let asked = Arc::default();
        let mut accepting = JoinSet::new();
        let log = Arc::clone(&asked);
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(serve(client, https, Arc::clone(&log)));
            }
        });
        Ok(Self { url, asked, _accepting: accepting })
    }

    /// `HOST:PORT` of each connection so far.
    pub fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

async fn serve(mut client: TcpStream, https: u16, log: Arc<Mutex<Vec<String>>>) -> io::Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(client.read_u8().await?.into());
    }

    let target: http::Uri =
        head.split(' ').nth(1).unwrap_or_default().parse().map_err(io::Error::other)?;
    log.lock()
        .unwrap_or_else(PoisonError::into_inner)
        .extend(target.authority().map(ToString::to_string));
    if !head.contains(&BASE64.encode(LOGIN.as_bytes())) {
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
