//! Serves the peer port of a member that has no data yet and is still looking for its cluster.
//!
//! It responds to inquiries with an empty member list, so that other empty members know that it has no cluster. It refuses
//! all other connections, and notes if one comes from a cluster in which this member has run before.

use std::io;
use std::sync::Arc;

use keystead_proto::peer::{Hello, Line, Relation, Roster, Welcome};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::listener::{HANDSHAKE_TIMEOUT, PeerListener, Port};
use crate::config::PeerTls;
use crate::peers::encryption::Accepted;
use crate::peers::handshake::{send, welcome};
use crate::peers::socket::OpenConnection;
use crate::task::boxed;

/// The most open connections of one port. Each lasts one round trip.
const MAX_CONNECTIONS: usize = 64;

/// Serves the ports until it is closed or dropped.
pub(crate) struct BootstrapListener {
    ports: JoinSet<()>,
    responder: Arc<Responder>,
}

struct Responder {
    cluster_id: u64,
    tls: Option<PeerTls>,
    former_id: Mutex<Option<u64>>,
}

impl BootstrapListener {
    /// Begins to serve. `cluster_id` is the id that this member would bootstrap.
    pub(crate) async fn open(
        listeners: &[PeerListener],
        tls: Option<&PeerTls>,
        cluster_id: u64,
    ) -> io::Result<Self> {
        let responder = Arc::new(Responder {
            cluster_id,
            tls: tls.cloned(),
            former_id: Mutex::default(),
        });
        let mut ports = JoinSet::new();
        for listener in listeners {
            let port = Port::of(listener.try_clone()?).await?;
            ports.spawn(boxed(responder.clone().accept_all(port)));
        }
        Ok(Self { ports, responder })
    }

    /// The id under which a cluster in which this member has run before has dialled it.
    pub(crate) fn former_id(&self) -> Option<u64> {
        *self.responder.former_id.lock()
    }

    /// Returns when the ports are free for consensus. Callers wait in the sockets' backlogs meanwhile.
    pub(crate) async fn close(mut self) {
        self.ports.shutdown().await;
    }
}

impl Responder {
    async fn accept_all(self: Arc<Self>, port: Port) {
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= MAX_CONNECTIONS {
                connections.join_next().await;
            }
            let Ok(accepted) = port.accept().await else {
                tokio::time::sleep(super::RETRY_INTERVAL).await;
                continue;
            };
            let responding = timeout(HANDSHAKE_TIMEOUT, self.clone().respond(accepted));
            // The caller tries again after a failure.
            connections.spawn(boxed(async move { drop(responding.await) }));
        }
    }

    async fn respond(self: Arc<Self>, accepted: Accepted) -> io::Result<()> {
        let opened = accepted.open(self.tls.as_ref()).await?;
        let OpenConnection {
            mut frames,
            mut writer,
        } = OpenConnection::over(opened.socket);
        let hello: Hello = frames.next().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        if hello
            .claim
            .is_some_and(|it| it.relation() == Relation::Started)
        {
            *self.former_id.lock() = Some(hello.to);
        }
        let response = match hello.line() {
            Line::Inquiry => Welcome {
                roster: Some(Roster {
                    cluster_id: self.cluster_id,
                    ..Roster::default()
                }),
                ..welcome(None)
            },
            _ => welcome(Some(
                "this member has no data, and has not joined a cluster yet".to_owned(),
            )),
        };
        send(&mut writer, &response).await
    }
}
