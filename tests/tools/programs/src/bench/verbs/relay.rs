//! Counts the bytes that the API server sends, with their TLS and compression.

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::Result;
use belay_testkit::{Cluster, server::Server};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

pub(super) struct Relay {
    /// The administrator's kubeconfig, with the relay's address.
    pub(super) kubeconfig: PathBuf,
    received: Arc<AtomicUsize>,
    _server: Server,
}

impl Relay {
    pub(super) fn start(cluster: &Cluster) -> Result<Self> {
        let mut access = cluster.admin_access().clone();
        let upstream = access.server.trim_start_matches("https://").to_owned();
        let received = Arc::new(AtomicUsize::new(0));

        let counter = received.clone();
        let server = Server::on_thread("relay", move |client| {
            let forwarding = forward(client, upstream.clone(), counter.clone());
            // A client that exits resets its connection.
            async { drop(forwarding.await) }
        })?;

        access.server = format!("https://{}", server.address);
        let kubeconfig = cluster.write_kubeconfig("relay", &access)?;
        Ok(Self { kubeconfig, received, _server: server })
    }

    /// Returns the bytes since the last call.
    pub(super) fn take_bytes(&self) -> Result<f64> {
        Ok(u32::try_from(self.received.swap(0, Ordering::Relaxed))?.into())
    }
}

async fn forward(
    mut client: TcpStream,
    upstream: String,
    received: Arc<AtomicUsize>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(upstream).await?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();

    let answers = async {
        let mut buffer = vec![0; 1 << 16];
        while let count @ 1.. = from_server.read(&mut buffer).await? {
            received.fetch_add(count, Ordering::Relaxed);
            to_client.write_all(&buffer[..count]).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = answers => ended,
        ended = tokio::io::copy(&mut from_client, &mut to_server) => ended.map(drop),
    }
}
