//! The shards: threads that each serve their own connections on a single-threaded runtime. Shards
//! share only what their handlers share. `RunningMember` starts and stops them.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use keystead_tls::Handshakes;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::acceptor::{self, NewConnection};
use super::listener::Bound;
use super::{ConnectionLimits, Handler, HandshakeQueue, Traffic, connection, thread};
use crate::threads::task::{boxed, spawn_local};

/// The running shards and the acceptor.
pub struct Shards {
    threads: Vec<JoinHandle<()>>,
}

/// The options for starting shards. Each shard's handler is created on its own thread.
pub struct StartShards<F> {
    /// The number of shards.
    pub count: usize,
    /// The limits of connections.
    pub limits: ConnectionLimits,
    /// Performs the TLS handshakes of encrypted addresses.
    pub tls: Option<Arc<Handshakes>>,
    /// The clients that wait for those handshakes.
    pub handshake_queue: Arc<HandshakeQueue>,
    /// The maximum number of open connections. Further ones wait in the listen backlog until one
    /// closes.
    pub connections: usize,
    /// Creates the handler of the shard with this number.
    pub handler: F,
    /// Becomes true when the shards must accept no more connections and end the open ones.
    pub stopping: watch::Receiver<bool>,
}

impl<F, H> StartShards<F>
where
    F: Fn(usize) -> H + Send + Sync + 'static,
    H: Handler,
{
    /// Starts the threads. Calls may arrive from then on.
    ///
    /// # Errors
    /// A thread or a runtime could not be created.
    pub fn start(self, ports: Vec<(Bound, Traffic)>) -> io::Result<Shards> {
        let handler = Arc::new(self.handler);
        let mut threads = Vec::with_capacity(self.count + 1);
        let mut senders = Vec::with_capacity(self.count);
        for index in 0..self.count {
            // The channel needs no limit, because every connection in it holds a permit.
            let (sender, accepted) = mpsc::unbounded_channel();
            senders.push(sender);
            let (limits, handler, stopping) =
                (self.limits.clone(), handler.clone(), self.stopping.clone());
            let handshake_queue = self.handshake_queue.clone();
            threads.push(thread::spawn(format!("shard-{index}"), move |runtime| {
                runtime.block_on(async move {
                    spawn_local(handshake_queue.grant_turns());
                    serve(accepted, limits, Rc::new(handler(index)), stopping).await
                });
            })?);
        }
        threads.push(acceptor::start(
            ports,
            senders,
            self.tls,
            self.handshake_queue,
            self.connections,
            self.limits.drain,
            self.stopping,
        )?);
        Ok(Shards { threads })
    }
}

impl Shards {
    /// Waits until the threads have exited. That is some time after `stopping` became true.
    pub fn join(self) {
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("a network thread panicked");
            }
        }
    }
}

async fn serve(
    mut accepted: mpsc::UnboundedReceiver<NewConnection>,
    limits: ConnectionLimits,
    handler: Rc<impl Handler>,
    stopping: watch::Receiver<bool>,
) {
    let limits = Rc::new(limits);
    let mut connections = JoinSet::new();
    // The acceptor drops its sender when the member stops.
    loop {
        tokio::select! {
            connection = accepted.recv() => {
                let Some((connection, traffic, permit)) = connection else { break };
                let (limits, handler, stopping) = (limits.clone(), handler.clone(), stopping.clone());
                connections.spawn_local(boxed(async move {
                    let served = connection::serve(connection, traffic, limits, handler, stopping);
                    if let Err(error) = served.await {
                        tracing::warn!(%error, "could not register a connection with the runtime; closing it");
                    }
                    drop(permit);
                }));
            }
            Some(_ended) = connections.join_next() => {}
        }
    }
    while connections.join_next().await.is_some() {}
}
