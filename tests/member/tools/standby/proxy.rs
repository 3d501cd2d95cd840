//! A TCP proxy that moves from one member to another, like a load balancer in front of two clusters.

use std::net::SocketAddr;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// A running proxy. It stops when it is dropped.
pub struct Proxy {
    pub address: SocketAddr,
    target: watch::Sender<SocketAddr>,
    accepting: AbortHandle,
}

impl Proxy {
    /// Starts a proxy that forwards to `target`.
    pub async fn before(target: SocketAddr) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let (target, targets) = watch::channel(target);
        let accepting = tokio::spawn(async move {
            // Aborting this task also aborts its connections.
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                connections.spawn(forward(socket, targets.clone()));
            }
        });
        Proxy {
            address,
            target,
            accepting: accepting.abort_handle(),
        }
    }

    /// Closes all connections, and forwards new ones to `target`.
    pub fn move_to(&self, target: SocketAddr) {
        self.target.send_replace(target);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn forward(
    mut client: TcpStream,
    mut targets: watch::Receiver<SocketAddr>,
) -> std::io::Result<()> {
    let target = *targets.borrow_and_update();
    let mut member = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    member.set_nodelay(true)?;
    tokio::select! {
        copied = copy_bidirectional(&mut client, &mut member) => copied.map(drop),
        _ = targets.changed() => Ok(()),
    }
}
