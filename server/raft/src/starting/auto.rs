//! The start mode `auto`: a member without data finds out whether to bootstrap a cluster or to join one.
//!
//! In each round it asks all members that it knows of, and the leader among them admits it (`membership/automatic.rs`). It
//! bootstraps only if every initial member responds, none has a cluster, and no cluster dials it. In all other cases it
//! waits. It writes nothing until it has decided.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_storage::data_dir::Identity;
use tokio::net::lookup_host;
use tokio::time::{Instant, sleep, timeout};

use crate::config::PeerTls;
use crate::member_state::incarnation::random_id;
use crate::peers::DIAL_TIMEOUT;
use crate::peers::member_list::{Roster, ask_each};
use crate::serving::PeerListener;
use crate::serving::bootstrap_listener::{BootstrapListener, Contacts};

/// The pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// How long to listen for an existing cluster before a bootstrap. The members of a cluster dial a missing member at
/// least four times a second while they have a leader, and about once a second without one.
const QUIET_PERIOD: Duration = Duration::from_millis(1500);
/// The same for the start mode `new`. It delays the bootstrap, so it is only long enough for a cluster with a leader.
const SHORT_QUIET_PERIOD: Duration = Duration::from_millis(600);

const UNLISTED_CLUSTER: &str = "this member has belonged to a cluster that no member in --initial-cluster has. To join it, \
    list one of its running members. To begin a new cluster, stop its members, empty this data directory and restart";

/// A member without data.
pub struct EmptyMember<'a> {
    /// The id of the cluster that the initial members would bootstrap.
    pub cluster_id: u64,
    /// The initial members, with the ids that they would have.
    pub initial_members: &'a [Member],
    /// The member's sorted peer URLs. It need not be an initial member.
    pub peer_urls: &'a [String],
    /// Where members may run that are not initial members. A sole initial member waits for those whose host resolves.
    pub join_peer_urls: &'a [String],
    /// Whether it keeps the data of a cluster from which it was removed.
    pub was_removed: bool,
    /// Its peer ports.
    pub listeners: &'a [PeerListener],
    /// Its certificates for other members.
    pub tls: Option<&'a PeerTls>,
}

/// How a member without data starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// As an initial member of a new cluster.
    Bootstrap(Identity),
    /// As a member that an existing cluster lists and will send its data.
    Join(Identity),
}

impl EmptyMember<'_> {
    /// Returns once the member can start. `waiting` gets the reason for each further round.
    ///
    /// # Errors
    /// The peer ports cannot be served.
    pub async fn find_cluster(&self, waiting: &dyn Fn(&str)) -> io::Result<Start> {
        let bootstrap_listener =
            BootstrapListener::open(self.listeners, self.tls, self.cluster_id).await?;
        let opened = Instant::now();
        let mut learned = BTreeSet::new();
        loop {
            let candidate = Member {
                id: random_id(),
                peer_urls: self.peer_urls.to_vec(),
                ..Member::default()
            };
            let listed = self
                .initial_members
                .iter()
                .flat_map(|it| it.peer_urls.clone())
                .chain(self.join_peer_urls.iter().cloned());
            let mut urls = Vec::from_iter(BTreeSet::from_iter(listed.chain(learned)));
            urls.retain(|url| !self.peer_urls.contains(url));
            let rosters = ask_each(&urls, self.tls, Some(&candidate), DIAL_TIMEOUT).await;
            // The leader need not be an initial member.
            let members = rosters.iter().flatten().flat_map(|it| &it.members);
            learned = members.flat_map(|it| it.peer_urls.clone()).collect();
            let responses = Vec::from_iter(urls.into_iter().zip(rosters));
            let decision = match self.decide(&responses) {
                Ok(Start::Bootstrap(identity)) => {
                    self.check_silent_hosts(&responses).await.and_then(|()| {
                        self.check_bootstrap(identity, bootstrap_listener.contacts(), opened)
                            .map_err(str::to_owned)
                    })
                }
                decision => decision,
            };
            match decision {
                Ok(start) => {
                    bootstrap_listener.close().await;
                    return Ok(start);
                }
                Err(reason) => waiting(&reason),
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Listens briefly for an established cluster that lists this member. Returns the id that it has there.
    ///
    /// # Errors
    /// The peer ports cannot be served.
    pub async fn former_id(&self) -> io::Result<Option<u64>> {
        let bootstrap_listener =
            BootstrapListener::open(self.listeners, self.tls, self.cluster_id).await?;
        sleep(SHORT_QUIET_PERIOD).await;
        let former_id = bootstrap_listener.contacts().listed_as;
        bootstrap_listener.close().await;
        Ok(former_id)
    }

    /// The members at the join URLs may have a quorum without a sole initial member. The error is the reason to wait.
    async fn check_silent_hosts(
        &self,
        responses: &[(String, Result<Roster, String>)],
    ) -> Result<(), String> {
        if self.initial_members.len() > 1 {
            return Ok(());
        }
        for (url, response) in responses {
            if let Err(error) = response
                && self.join_peer_urls.contains(url)
                && resolves(url).await
            {
                return Err(unreachable_reason(url, error));
            }
        }
        Ok(())
    }

    /// Checks for a cluster that no initial member has, with the `contacts` since the ports were `opened`. The error is the
    /// reason to wait.
    fn check_bootstrap(
        &self,
        identity: Identity,
        contacts: Contacts,
        opened: Instant,
    ) -> Result<Start, &'static str> {
        let is_recent = |at: Instant| at.elapsed() < QUIET_PERIOD;
        if let Some(member_id) = contacts.awaited_as {
            Ok(Start::Join(Identity {
                member_id,
                ..identity
            }))
        } else if self.was_removed || contacts.listed_as.is_some() {
            Err(UNLISTED_CLUSTER)
        } else if contacts.last_tls_refusal.is_some_and(is_recent) {
            Err(
                "a caller on the peer port may have a cluster, and fails the TLS handshake: check the certificates",
            )
        } else if is_recent(opened) {
            Err("listening for members of an existing cluster")
        } else {
            Ok(Start::Bootstrap(identity))
        }
    }

    /// Decides from the response at each peer URL. The error is the reason to wait.
    fn decide(&self, responses: &[(String, Result<Roster, String>)]) -> Result<Start, String> {
        let rosters = Vec::from_iter(
            responses
                .iter()
                .filter_map(|(url, it)| Some((url, it.as_ref().ok()?))),
        );
        for (_, roster) in &rosters {
            if let Some(admission) = roster.admission.clone() {
                let (cluster_id, member_id) = (roster.cluster_id, admission?);
                return Ok(Start::Join(Identity {
                    cluster_id,
                    member_id,
                }));
            }
        }
        if let Some((url, _)) = rosters.iter().find(|(_, it)| it.has_leader) {
            return Err(format!(
                "the member at {url} has a cluster, whose leader has not responded yet"
            ));
        }
        let me = self
            .initial_members
            .iter()
            .find(|it| it.peer_urls == self.peer_urls);
        let expects_me = |roster: &Roster| {
            let is_me =
                |it: &Member| Some(it.id) == me.map(|me| me.id) && it.client_urls.is_empty();
            roster.cluster_id == self.cluster_id && roster.members.iter().any(is_me)
        };
        if let Some((url, _)) = rosters
            .iter()
            .find(|(_, it)| it.has_data() && !expects_me(it))
        {
            return Err(format!(
                "the member at {url} has a cluster without a leader. If most of its members have lost their data, run \
                 `keystead recover` on one that has not"
            ));
        }
        let me = me.ok_or(
            "no cluster exists yet, and only the members in --initial-cluster bootstrap one",
        )?;
        let is_initial = |url| {
            self.initial_members
                .iter()
                .any(|it| it.peer_urls.contains(url))
        };
        if let Some((url, _)) = rosters
            .iter()
            .find(|(url, it)| is_initial(url) && it.cluster_id != self.cluster_id)
        {
            return Err(format!(
                "the member at {url} has another --initial-cluster or --initial-cluster-token"
            ));
        }
        for member in self.initial_members.iter().filter(|it| it.id != me.id) {
            let mut own = responses
                .iter()
                .filter(|(url, _)| member.peer_urls.contains(url));
            if own.clone().all(|(_, it)| it.is_err())
                && let Some((url, Err(error))) = own.next()
                && !failpoint!(BootstrapWithoutPeers)
            {
                return Err(unreachable_reason(url, error));
            }
        }
        let (cluster_id, member_id) = (self.cluster_id, me.id);
        Ok(match rosters.iter().any(|(_, it)| it.has_data()) {
            true => Start::Join(Identity {
                cluster_id,
                member_id,
            }),
            false => Start::Bootstrap(Identity {
                cluster_id,
                member_id,
            }),
        })
    }
}

fn unreachable_reason(url: &str, error: &str) -> String {
    format!("the member at {url} may have a cluster, and cannot be reached: {error}")
}

/// Whether the host of a peer URL has an address. The name of a pod has none unless the pod exists.
async fn resolves(url: &str) -> bool {
    let (_, authority) = url.split_once("://").unwrap_or_default();
    let lookup = timeout(DIAL_TIMEOUT, lookup_host(authority.to_owned()));
    matches!(lookup.await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: u64 = 0xc1;

    fn url(id: u64) -> String {
        format!("http://m{id}:2380")
    }

    /// Members 1 to 3, of which those in `started` have published their client URLs.
    fn members(started: &[u64]) -> Vec<Member> {
        let member = |id| Member {
            id,
            peer_urls: vec![url(id)],
            client_urls: Vec::from_iter(started.contains(&id).then(|| url(id))),
            ..Member::default()
        };
        (1..=3).map(member).collect()
    }

    fn empty() -> Roster {
        Roster {
            cluster_id: CLUSTER,
            ..Roster::default()
        }
    }

    /// The decision of member `me`, after members 2 and 3 have responded.
    fn decide(me: u64, second: Option<Roster>, third: Option<Roster>) -> Result<Start, String> {
        let empty_member = EmptyMember {
            cluster_id: CLUSTER,
            initial_members: &members(&[]),
            peer_urls: &[url(me)],
            join_peer_urls: &[],
            was_removed: false,
            listeners: &[],
            tls: None,
        };
        let response = |id, roster: Option<Roster>| (url(id), roster.ok_or("refused".to_owned()));
        empty_member.decide(&[response(2, second), response(3, third)])
    }

    fn id(member_id: u64) -> Identity {
        Identity {
            cluster_id: CLUSTER,
            member_id,
        }
    }

    #[test]
    fn a_member_bootstraps_only_if_all_initial_members_are_known_to_be_empty() {
        assert_eq!(
            decide(1, Some(empty()), Some(empty())),
            Ok(Start::Bootstrap(id(1)))
        );
        let ran = Roster {
            members: members(&[1, 2, 3]),
            last: (2, 9),
            ..empty()
        };
        for (me, third, reason) in [
            (1, None, "cannot be reached: refused"),
            (1, Some(ran.clone()), "`keystead recover`"),
            (
                1,
                Some(Roster {
                    has_leader: true,
                    ..ran
                }),
                "leader has not responded",
            ),
            (
                1,
                Some(Roster {
                    cluster_id: 7,
                    ..empty()
                }),
                "another --initial-cluster",
            ),
            (4, Some(empty()), "no cluster exists yet"),
        ] {
            let waits = decide(me, Some(empty()), third).unwrap_err();
            assert!(waits.contains(reason), "{waits}");
        }
    }

    #[tokio::test]
    async fn a_sole_initial_member_waits_for_a_silent_join_url_that_resolves() {
        let members = members(&[]);
        for (listed, join_url, response, waits) in [
            (1, "http://127.0.0.1:1", None, true),
            (1, "http://127.0.0.1:1", Some(empty()), false),
            (3, "http://127.0.0.1:1", None, false),
            // Without a port, the lookup fails before it asks a name server.
            (1, "http://absent", None, false),
        ] {
            let empty_member = EmptyMember {
                cluster_id: CLUSTER,
                initial_members: &members[..listed],
                peer_urls: &[url(1)],
                join_peer_urls: &[join_url.to_owned()],
                was_removed: false,
                listeners: &[],
                tls: None,
            };
            let responses = [(join_url.to_owned(), response.ok_or("refused".to_owned()))];
            let checked = empty_member.check_silent_hosts(&responses).await;
            assert_eq!(checked.is_err(), waits, "{listed} {responses:?}");
        }
    }

    #[test]
    fn a_member_joins_when_the_leader_admits_it_or_restored_members_expect_it() {
        let leader = |admission| {
            Some(Roster {
                admission: Some(admission),
                has_leader: true,
                ..empty()
            })
        };
        assert_eq!(decide(4, None, leader(Ok(77))), Ok(Start::Join(id(77))));
        assert_eq!(
            decide(1, None, leader(Err("later".into()))),
            Err("later".into())
        );
        let restored = Roster {
            members: members(&[]),
            last: (0, 1),
            ..empty()
        };
        assert_eq!(
            decide(1, Some(empty()), Some(restored)),
            Ok(Start::Join(id(1)))
        );
    }
}
