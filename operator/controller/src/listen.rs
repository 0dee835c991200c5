//! Opens listening sockets. The kubelet probes a pod's primary address, which may be IPv4 or IPv6.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, TcpSocket};

/// How many connections may wait to be accepted.
const BACKLOG: u32 = 128;

/// Listens on `address`. `[::]` means IPv6 and IPv4, or IPv4 alone on a host without IPv6.
pub(crate) async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        listen_on_all(dual_stack(), address.port()).await
    } else {
        TcpListener::bind(address).await
    }
}

/// Creates a socket for both IPv6 and IPv4, whatever the host's default is.
fn dual_stack() -> io::Result<TcpSocket> {
    let socket = Socket::new(Domain::IPV6, Type::STREAM, None)?;
    socket.set_only_v6(false)?;
    // As in the standard library, this lets a restarted process use its port at once. On Windows,
    // the option would instead let it take a port that another process is using.
    socket.set_reuse_address(cfg!(unix))?;
    socket.set_nonblocking(true)?;
    Ok(TcpSocket::from_std_stream(socket.into()))
}

async fn listen_on_all(dual_stack: io::Result<TcpSocket>, port: u16) -> io::Result<TcpListener> {
    let bound = dual_stack.and_then(|socket| {
        socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
        socket.listen(BACKLOG)
    });
    match bound {
        // A port that is in use does not mean that IPv6 is missing, so that error is returned.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            tracing::info!(%error, port, "IPv6 is not available; listening on IPv4 only");
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await
        }
        bound => bound,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn ipv4_and_ipv6_reach_the_same_listener() {
        let listener = listen("[::]:0".parse().unwrap()).await.unwrap();
        let address = listener.local_addr().unwrap();
        for host in ["::1", "127.0.0.1"] {
            TcpStream::connect((host, address.port())).await.expect(host);
        }
        assert_eq!(listen(address).await.unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn a_host_without_ipv6_listens_on_ipv4() {
        let listener = listen_on_all(Err(io::ErrorKind::Unsupported.into()), 0).await.unwrap();
        TcpStream::connect(("127.0.0.1", listener.local_addr().unwrap().port())).await.unwrap();
    }
}
