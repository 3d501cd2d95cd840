//! A TCP relay in front of a member. It forwards bytes in both directions, or drops them or breaks connections, so that
//! a client sees a failing network while the member keeps running.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// What the relay does with bytes and connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Forwards all bytes.
    Open,
    /// Drops the bytes of both directions. The connections stay open, so neither side notices.
    Swallow,
    /// Forwards requests and drops the member's answers.
    Deafen,
    /// Closes existing and new connections.
    Cut,
}

/// A running relay. It stops when it is dropped.
pub struct Relay {
    address: SocketAddr,
    mode: watch::Sender<Mode>,
    /// The number of calls of `break_connections`.
    breaks: watch::Sender<u64>,
    accepting: AbortHandle,
}

impl Relay {
    /// Starts a relay that forwards to `target`.
    pub async fn before(target: SocketAddr) -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let (mode, modes) = watch::channel(Mode::Open);
        let breaks = watch::Sender::new(0);
        let breaking = breaks.clone();
        let accepting = tokio::spawn(async move {
            // Aborting this task also aborts its connections.
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                let carried = carry_connection(socket, target, modes.clone());
                let mut breaks = breaking.subscribe();
                connections.spawn(async move {
                    tokio::select! {
                        () = carried => {}
                        _ = breaks.changed() => {}
                    }
                });
                while connections.try_join_next().is_some() {}
            }
        });
        Relay {
            address,
            mode,
            breaks,
            accepting: accepting.abort_handle(),
        }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Changes the mode, also for open connections.
    pub fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    /// Closes all open connections. New ones are accepted.
    pub fn break_connections(&self) {
        self.breaks.send_modify(|count| *count += 1);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn carry_connection(near: TcpStream, target: SocketAddr, modes: watch::Receiver<Mode>) {
    let mut cut = modes.clone();
    let carried = async {
        let Ok(far) = TcpStream::connect(target).await else {
            return;
        };
        for socket in [&near, &far] {
            socket.set_nodelay(true).expect("the socket is open");
        }
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        tokio::select! {
            () = carry(near_in, far_out, &modes, &[Mode::Swallow]) => {}
            () = carry(far_in, near_out, &modes, &[Mode::Swallow, Mode::Deafen]) => {}
        }
    };
    tokio::select! {
        () = carried => {}
        _ = cut.wait_for(|mode| *mode == Mode::Cut) => {}
    }
}

/// Forwards bytes in one direction until a side closes the connection. Drops them in the modes `swallowing`.
/// TCP leaves no gaps, so the first bytes after such a loss break the connection.
async fn carry(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    modes: &watch::Receiver<Mode>,
    swallowing: &[Mode],
) {
    let mut buffer = vec![0; 64 << 10];
    let mut has_gap = false;
    loop {
        let read = from.read(&mut buffer).await.unwrap_or(0);
        if swallowing.contains(&modes.borrow()) {
            // Do not forward the end of the stream either.
            if read == 0 {
                std::future::pending::<()>().await;
            }
            has_gap = true;
            continue;
        }
        if read == 0 || has_gap || to.write_all(&buffer[..read]).await.is_err() {
            return;
        }
    }
}
