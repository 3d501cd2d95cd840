//! The start mode `auto`: a member without data finds out whether to bootstrap a cluster or to join
//! one.
//!
//! In each round it asks all members that it knows of, and the leader among them admits it
//! (`membership/automatic.rs`). It bootstraps only if every initial member responds, none has a
//! cluster, and no cluster dials it. In all other cases it waits. It writes nothing until it has
//! decided.
//!
//! A restore also creates a cluster, so one that runs before each start needs the same evidence as
//! a bootstrap.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_storage::data_dir::Identity;
use tokio::time::{Instant, sleep};

use crate::config::PeerTls;
use crate::member_state::incarnation::random_id;
use crate::peers::DIAL_TIMEOUT;
use crate::peers::member_list::{MemberList, fetch_member_lists};
use crate::serving::PeerListener;
use crate::serving::bootstrap_listener::{BootstrapListener, Contacts};

/// The pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// How long to listen for an existing cluster before a bootstrap. The members of a cluster dial a
/// missing member at least four times a second while they have a leader, and about once a second
/// without one.
const QUIET_PERIOD: Duration = Duration::from_millis(1500);
/// The same for the start mode `new`. It delays the bootstrap, so it is only long enough for a
/// cluster with a leader.
const SHORT_QUIET_PERIOD: Duration = Duration::from_millis(600);

const UNLISTED_CLUSTER: &str = "this member has belonged to a cluster that no member in --initial-cluster has. To join it, \
    list one of its running members. To begin a new cluster, stop its members, empty this data directory and restart";

const NOT_ALLOWED: &str = "this member is in neither --initial-cluster nor --join-peer-urls, so it does not join. With the \
    Helm chart, undo `kubectl scale`, and set `replicas` to 3 or 5 with `helm upgrade`";

/// A member without data.
pub struct EmptyMember<'a> {
    /// The id of the cluster that the initial members would bootstrap.
    pub cluster_id: u64,
    /// The initial members, with the ids that they would have.
    pub initial_members: &'a [Member],
    /// The member's sorted peer URLs. It need not be an initial member.
    pub peer_urls: &'a [String],
    /// Unless empty, the only peer URLs with which members other than the initial ones join. They
    /// are asked too.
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

/// Allows a restore. Until it is dropped, the peer ports report that this member is being restored.
pub struct RestorePermit {
    _listener: BootstrapListener,
}

/// The response at each peer URL, or why there was none.
type Responses = [(String, Result<MemberList, String>)];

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
            let decision = if self.may_join() {
                let responses = self.query_peers(&mut learned, Some(&candidate)).await;
                self.decide(&responses).and_then(|start| match start {
                    Start::Bootstrap(identity) => self
                        .check_bootstrap(identity, bootstrap_listener.contacts(), opened)
                        .map_err(str::to_owned),
                    Start::Join(_) => Ok(start),
                })
            } else {
                Err(NOT_ALLOWED.to_owned())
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

    /// Returns once it is known that no cluster exists, or `None` if there is one that this member
    /// can join. `waiting` gets the reason for each further round.
    ///
    /// # Errors
    /// The peer ports cannot be served.
    pub async fn permit_restore(
        &self,
        waiting: &dyn Fn(&str),
    ) -> io::Result<Option<RestorePermit>> {
        let listener =
            BootstrapListener::open(self.listeners, self.tls, self.restoring_id()).await?;
        let opened = Instant::now();
        let mut learned = BTreeSet::new();
        loop {
            let mut responses = self.query_peers(&mut learned, None).await;
            match self.needs_restore(&mut responses, listener.contacts(), opened) {
                Ok(true) => {
                    return Ok(Some(RestorePermit {
                        _listener: listener,
                    }));
                }
                Ok(false) => return Ok(None),
                Err(reason) => waiting(&reason),
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Listens briefly for an established cluster that lists this member. Returns the id that it
    /// has there.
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

    fn as_initial_member(&self) -> Option<&Member> {
        self.initial_members
            .iter()
            .find(|it| it.peer_urls == self.peer_urls)
    }

    fn may_join(&self) -> bool {
        self.join_peer_urls.is_empty()
            || self.as_initial_member().is_some()
            || self
                .peer_urls
                .iter()
                .any(|url| self.join_peer_urls.contains(url))
    }

    /// The cluster id that a member reports during its restore. No member bootstraps an empty
    /// cluster with such a peer.
    fn restoring_id(&self) -> u64 {
        !self.cluster_id
    }

    /// One round. `learned` holds the peer URLs in the previous responses, because the leader need
    /// not be configured here.
    async fn query_peers(
        &self,
        learned: &mut BTreeSet<String>,
        candidate: Option<&Member>,
    ) -> Box<Responses> {
        let initial = self.initial_members.iter().flat_map(|it| &it.peer_urls);
        learned.extend(initial.chain(self.join_peer_urls).cloned());
        learned.retain(|url| !self.peer_urls.contains(url));
        let urls = Vec::from_iter(learned.iter().cloned());
        let member_lists = fetch_member_lists(&urls, self.tls, candidate, DIAL_TIMEOUT).await;
        let members = member_lists.iter().flatten().flat_map(|it| &it.members);
        *learned = members.flat_map(|it| it.peer_urls.clone()).collect();
        urls.into_iter().zip(member_lists).collect()
    }

    /// Decides as for a start, except that members which are being restored count as empty. The
    /// error is the reason to wait.
    fn needs_restore(
        &self,
        responses: &mut Responses,
        contacts: Contacts,
        opened: Instant,
    ) -> Result<bool, String> {
        let mut had_leader = false;
        for member_list in responses.iter_mut().flat_map(|(_, it)| it) {
            if member_list.has_leader {
                return Ok(false);
            }
            // A restored log ends in term 0.
            had_leader |= member_list.last.0 > 0;
            if member_list.cluster_id == self.restoring_id() {
                member_list.cluster_id = self.cluster_id;
            }
        }
        Ok(match self.decide(responses)? {
            Start::Join(_) => !had_leader,
            start @ Start::Bootstrap(identity) => {
                self.check_bootstrap(identity, contacts, opened)? == start
            }
        })
    }

    /// Checks for a cluster that no initial member has, with the `contacts` since the ports were
    /// `opened`. The error is the reason to wait.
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
    fn decide(&self, responses: &Responses) -> Result<Start, String> {
        let member_lists = Vec::from_iter(
            responses
                .iter()
                .filter_map(|(url, it)| Some((url, it.as_ref().ok()?))),
        );
        for (_, member_list) in &member_lists {
            if let Some(admission) = member_list.admission.clone() {
                let (cluster_id, member_id) = (member_list.cluster_id, admission?);
                return Ok(Start::Join(Identity {
                    cluster_id,
                    member_id,
                }));
            }
        }
        if let Some((url, _)) = member_lists.iter().find(|(_, it)| it.has_leader) {
            return Err(format!(
                "the member at {url} has a cluster, whose leader has not responded yet"
            ));
        }
        let me = self.as_initial_member();
        let expects_me = |member_list: &MemberList| {
            let is_me =
                |it: &Member| Some(it.id) == me.map(|me| me.id) && it.client_urls.is_empty();
            member_list.cluster_id == self.cluster_id && member_list.members.iter().any(is_me)
        };
        if let Some((url, _)) = member_lists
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
        if let Some((url, member_list)) = member_lists
            .iter()
            .find(|(url, it)| is_initial(url) && it.cluster_id != self.cluster_id)
        {
            if member_list.cluster_id == self.restoring_id() {
                return Err(format!("the member at {url} is being restored"));
            }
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
                return Err(format!(
                    "the member at {url} may have a cluster, and cannot be reached: {error}"
                ));
            }
        }
        let (cluster_id, member_id) = (self.cluster_id, me.id);
        Ok(match member_lists.iter().any(|(_, it)| it.has_data()) {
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

    fn empty() -> MemberList {
        MemberList {
            cluster_id: CLUSTER,
            ..MemberList::default()
        }
    }

    fn restoring() -> MemberList {
        MemberList {
            cluster_id: !CLUSTER,
            ..empty()
        }
    }

    fn decide(
        me: u64,
        second: Option<MemberList>,
        third: Option<MemberList>,
    ) -> Result<Start, String> {
        after_round(me, second, third, |member, responses| {
            member.decide(responses)
        })
    }

    /// The decision of member `me`, after members 2 and 3 have responded.
    fn after_round<T>(
        me: u64,
        second: Option<MemberList>,
        third: Option<MemberList>,
        rule: impl Fn(&EmptyMember<'_>, &mut Responses) -> T,
    ) -> T {
        let empty_member = EmptyMember {
            cluster_id: CLUSTER,
            initial_members: &members(&[]),
            peer_urls: &[url(me)],
            join_peer_urls: &[],
            was_removed: false,
            listeners: &[],
            tls: None,
        };
        let response = |id, member_list: Option<MemberList>| {
            (url(id), member_list.ok_or("refused".to_owned()))
        };
        rule(
            &empty_member,
            &mut [response(2, second), response(3, third)],
        )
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
        let ran = MemberList {
            members: members(&[1, 2, 3]),
            last: (2, 9),
            ..empty()
        };
        for (me, third, reason) in [
            (1, None, "cannot be reached: refused"),
            (1, Some(ran.clone()), "`keystead recover`"),
            (
                1,
                Some(MemberList {
                    has_leader: true,
                    ..ran
                }),
                "leader has not responded",
            ),
            (
                1,
                Some(MemberList {
                    cluster_id: 7,
                    ..empty()
                }),
                "another --initial-cluster",
            ),
            (1, Some(restoring()), "is being restored"),
            (4, Some(empty()), "no cluster exists yet"),
        ] {
            let waits = decide(me, Some(empty()), third).unwrap_err();
            assert!(waits.contains(reason), "{waits}");
        }
    }

    #[test]
    fn a_member_is_restored_only_if_no_initial_member_can_have_a_cluster() {
        let with_data = |started: &[u64], term, has_leader| {
            Some(MemberList {
                members: members(started),
                last: (term, 1),
                has_leader,
                ..empty()
            })
        };
        for (third, listed_as, expected) in [
            (Some(restoring()), None, Ok(true)),
            (Some(empty()), None, Ok(true)),
            (with_data(&[], 0, false), Some(1), Ok(true)),
            (with_data(&[2, 3], 2, false), Some(1), Ok(false)),
            (with_data(&[1, 2, 3], 2, true), Some(1), Ok(false)),
            (
                with_data(&[1, 2, 3], 2, false),
                None,
                Err("`keystead recover`"),
            ),
            (None, None, Err("cannot be reached")),
            (Some(restoring()), Some(1), Err(UNLISTED_CLUSTER)),
        ] {
            let contacts = Contacts {
                listed_as,
                ..Contacts::default()
            };
            let decision = after_round(1, Some(restoring()), third.clone(), |member, responses| {
                member.needs_restore(responses, contacts, Instant::now() - QUIET_PERIOD)
            });
            match expected {
                Ok(is_needed) => assert_eq!(decision, Ok(is_needed), "{third:?}"),
                Err(reason) => assert!(decision.unwrap_err().contains(reason), "{third:?}"),
            }
        }
    }

    #[test]
    fn a_member_joins_when_the_leader_admits_it_or_restored_members_expect_it() {
        let leader = |admission| {
            Some(MemberList {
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
        let restored = MemberList {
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
