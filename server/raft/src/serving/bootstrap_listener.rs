//! Serves the peer port of a member that has no data yet and is still looking for its cluster.
//!
//! It responds to inquiries with an empty member list, so that other empty members know that it has
//! no cluster. It refuses all other connections, and notes what they reveal about an established
//! cluster.

use std::io;
use std::sync::Arc;

use keystead_proto::peer::{Claim, ConnectionPurpose, Hello, MemberList, Relation, Welcome};
use keystead_storage::data_dir::Incarnation;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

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

/// What the callers have revealed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Contacts {
    /// The id under which an established cluster has dialled this member.
    pub(crate) listed_as: Option<u64>,
    /// The id under which the leader of this member's cluster waits for a member that has never
    /// run.
    pub(crate) awaited_as: Option<u64>,
    /// When a TLS handshake was last refused, by either side. Such a caller may have a cluster.
    pub(crate) last_tls_refusal: Option<Instant>,
}

struct Responder {
    cluster_id: u64,
    tls: Option<PeerTls>,
    contacts: Mutex<Contacts>,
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
            contacts: Mutex::default(),
        });
        let mut ports = JoinSet::new();
        for listener in listeners {
            let port = Port::of(listener.try_clone()?).await?;
            ports.spawn(boxed(responder.clone().accept_all(port)));
        }
        Ok(Self { ports, responder })
    }

    pub(crate) fn contacts(&self) -> Contacts {
        *self.responder.contacts.lock()
    }

    /// Returns when the ports are free for consensus. Callers wait in the sockets' backlogs
    /// meanwhile.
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
        let opened = accepted
            .open(self.tls.as_ref())
            .await
            .inspect_err(|error| {
                // The other kinds come from callers that only test the port.
                if matches!(
                    error.kind(),
                    io::ErrorKind::InvalidData | io::ErrorKind::Other
                ) {
                    self.contacts.lock().last_tls_refusal = Some(Instant::now());
                }
            })?;
        let OpenConnection {
            mut frames,
            mut writer,
        } = OpenConnection::over(opened.socket);
        let hello: Hello = frames.next().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        self.contacts.lock().note(&hello, self.cluster_id);
        let response = match hello.purpose() {
            ConnectionPurpose::Inquiry => Welcome {
                member_list: Some(MemberList {
                    cluster_id: self.cluster_id,
                    ..MemberList::default()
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

impl Contacts {
    fn note(&mut self, hello: &Hello, cluster_id: u64) {
        let is_bootstrapping = |it: Claim| (it.origin, it.id) == (Incarnation::EMPTY, 0);
        if hello.purpose() == ConnectionPurpose::Inquiry
            || hello.claim.is_some_and(is_bootstrapping)
        {
            return;
        }
        self.listed_as = Some(hello.to);
        // Only a leader sends the log.
        if hello.purpose() == ConnectionPurpose::Log && hello.cluster_id == cluster_id {
            let is_unpublished = hello
                .claim
                .is_some_and(|it| it.relation() == Relation::Listed);
            self.awaited_as = (is_unpublished && hello.seen.is_none()).then_some(hello.to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_established_cluster_is_noted_and_only_its_leader_can_offer_an_unused_id() {
        use Relation::{Listed, Started};
        const EMPTY: u64 = Incarnation::EMPTY;
        for (purpose, cluster_id, claim, expected) in [
            (ConnectionPurpose::Inquiry, 0, None, (None, None)),
            (
                ConnectionPurpose::Calls,
                1,
                Some((EMPTY, 0, Listed)),
                (None, None),
            ),
            (ConnectionPurpose::Calls, 1, None, (Some(9), None)),
            (
                ConnectionPurpose::Calls,
                1,
                Some((50, 0, Listed)),
                (Some(9), None),
            ),
            (
                ConnectionPurpose::Calls,
                1,
                Some((EMPTY, 7, Listed)),
                (Some(9), None),
            ),
            (
                ConnectionPurpose::Log,
                1,
                Some((EMPTY, 7, Started)),
                (Some(9), None),
            ),
            (
                ConnectionPurpose::Log,
                2,
                Some((EMPTY, 7, Listed)),
                (Some(9), None),
            ),
            (
                ConnectionPurpose::Log,
                1,
                Some((EMPTY, 7, Listed)),
                (Some(9), Some(9)),
            ),
        ] {
            let claim = claim.map(|(origin, id, relation)| Claim {
                origin,
                id,
                relation: relation.into(),
                ..Claim::default()
            });
            let hello = Hello {
                purpose: purpose.into(),
                cluster_id,
                to: 9,
                claim,
                ..Hello::default()
            };
            let mut contacts = Contacts::default();
            contacts.note(&hello, 1);
            assert_eq!(
                (contacts.listed_as, contacts.awaited_as),
                expected,
                "{hello:?}"
            );
        }
    }
}
