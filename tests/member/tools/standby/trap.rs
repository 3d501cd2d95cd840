//! A TCP relay that holds back one request, and cuts its sender off. The request arrives when the test says so.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::task::{AbortHandle, JoinSet};

/// Whether these bytes begin with the wanted request.
pub type Request = fn(&[u8]) -> bool;

#[derive(Clone, Copy)]
enum State {
    Open,
    Armed(Request),
    /// It has caught a request, and closes all connections.
    Shut,
}

/// The connection to the server, and the bytes that it has not received.
type Held = Arc<Mutex<Option<(TcpStream, Vec<u8>)>>>;

/// A running relay. It stops when it is dropped.
pub struct Trap {
    pub address: SocketAddr,
    state: watch::Sender<State>,
    held: Held,
    accepting: AbortHandle,
}

impl Trap {
    pub async fn before(target: SocketAddr) -> Trap {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let (state, held) = (watch::Sender::new(State::Open), Held::default());
        let shared = (state.clone(), held.clone());
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                connections.spawn(forward(socket, target, shared.0.clone(), shared.1.clone()));
            }
        });
        Trap {
            address,
            state,
            held,
            accepting: accepting.abort_handle(),
        }
    }

    /// Relays until this request comes.
    pub fn arm(&self, request: Request) {
        self.state.send_replace(State::Armed(request));
    }

    pub fn open(&self) {
        self.state.send_replace(State::Open);
    }

    pub fn has_sprung(&self) -> bool {
        matches!(*self.state.borrow(), State::Shut)
    }

    /// Shuts the relay, and sends the last request that was caught. The server handles it while the returned connection
    /// is open.
    pub async fn deliver(&self) -> TcpStream {
        self.state.send_replace(State::Shut);
        let (mut server, bytes) = self.held.lock().await.take().expect("a request");
        server.write_all(&bytes).await.expect("the server reads");
        server
    }
}

impl Drop for Trap {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn forward(
    mut client: TcpStream,
    target: SocketAddr,
    state: watch::Sender<State>,
    held: Held,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut up, mut down, mut changes) = (vec![0; 1 << 16], vec![0; 1 << 16], state.subscribe());
    while !matches!(*state.borrow(), State::Shut) {
        tokio::select! {
            _ = changes.changed() => {}
            read = server.read(&mut down) => match read? {
                0 => break,
                length => client.write_all(&down[..length]).await?,
            },
            read = client.read(&mut up) => {
                let (bytes, now) = (&up[..read?], *state.borrow());
                match now {
                    _ if bytes.is_empty() => break,
                    State::Armed(is_wanted) if (0..bytes.len()).any(|at| is_wanted(&bytes[at..])) => {
                        *held.lock().await = Some((server, bytes.to_vec()));
                        state.send_replace(State::Shut);
                        break;
                    }
                    _ => server.write_all(bytes).await?,
                }
            }
        }
    }
    Ok(())
}
