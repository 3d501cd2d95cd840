//! The leader's part of the start mode `auto`: it admits the members that ask to join
//! (`starting/auto.rs`), and removes those that have left for good.
//!
//! Neither can cost the quorum. A new member is a learner until it has caught up, only members that
//! are down are removed, and every change passes the checks in `rules.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_proto::etcdserverpb::Member;
use keystead_state::Refusal;
use tokio::time::Instant;

use super::{MemberChange, Members};

/// A member that is not permanent is removed after it was down for this many election timeouts. A
/// restart with stale DNS takes half as long.
const DEPARTURE_TIMEOUTS: u32 = 60;

impl Members {
    /// Makes `candidate` a member, in place of a former one with its peer URLs. Returns the id that
    /// it must use, or why it must wait. `None` if this member does not lead. Safe to repeat.
    pub(crate) async fn admit(&self, candidate: Member) -> Option<Result<u64, String>> {
        if !self.leads() {
            return None;
        }
        if self.permanent_peer_urls.is_none() {
            return Some(Err(
                "the leader does not run with --initial-cluster-state=auto".to_owned(),
            ));
        }
        let shares_url = |member: &Member| {
            member
                .peer_urls
                .iter()
                .any(|url| candidate.peer_urls.contains(url))
        };
        if let Some(former) = self.list().into_iter().find(shares_url) {
            let id = former.id;
            if id == self.peers.shared.me.member_id || self.peers.connected_for(id).is_some() {
                return Some(Err(format!(
                    "member {id:x} is running with the same peer URL"
                )));
            }
            if former.client_urls.is_empty() && !self.has_responded(id) {
                return Some(Ok(id));
            }
            // It may have voted or acknowledged entries, so it must not return without them under
            // the same id.
            if let Err(refusal) = self.change(&MemberChange::Remove(id)).await {
                return Some(Err(format!(
                    "the former member {id:x} cannot be removed yet: {refusal}"
                )));
            }
            tracing::warn!(
                member = format!("{id:x}"),
                "removed a member that has lost its data"
            );
        }
        let id = candidate.id;
        let learner = Member {
            id,
            peer_urls: candidate.peer_urls,
            is_learner: true,
            ..Member::default()
        };
        Some(match self.change(&MemberChange::Add(learner)).await {
            Ok(_) => Ok(id),
            Err(Refusal::TooManyLearners) => {
                Err("another new member must catch up first".to_owned())
            }
            Err(refusal) => Err(format!("the cluster cannot add a member yet: {refusal}")),
        })
    }

    /// While this member leads, removes the members that are not permanent and stay down. Returns
    /// at once in other start modes.
    pub(crate) async fn remove_departed(self: Arc<Self>) {
        let Some(permanent) = &self.permanent_peer_urls else {
            return;
        };
        let me = self.peers.shared.me.member_id;
        let mut down_since = BTreeMap::new();
        let cadence = self.peers.shared.member_state.cadence;
        loop {
            cadence.tick(self.silence).await;
            let mut down = if self.leads() {
                self.list()
            } else {
                Vec::new()
            };
            down.retain(|member| {
                member.id != me
                    && !member.peer_urls.iter().any(|url| permanent.contains(url))
                    && self.peers.connected_for(member.id).is_none()
            });
            down_since.retain(|id, _| down.iter().any(|member| member.id == *id));
            for member in down {
                let since = *down_since.entry(member.id).or_insert_with(Instant::now);
                if since.elapsed() >= DEPARTURE_TIMEOUTS * self.silence
                    && self.change(&MemberChange::Remove(member.id)).await.is_ok()
                {
                    tracing::warn!(
                        member = format!("{:x}", member.id),
                        name = member.name,
                        "removed a member that stayed down and is not listed in --initial-cluster"
                    );
                }
            }
        }
    }

    /// Whether a member has ever responded to a ping or a vote request of this one, or acknowledged
    /// an entry.
    fn has_responded(&self, id: u64) -> bool {
        let progress = self.metrics().replication.unwrap_or_default();
        matches!(progress.get(&id), Some(Some(_)))
            || self.peers.shared.older_copy_check.seen(id).is_some()
    }

    fn leads(&self) -> bool {
        self.peers
            .shared
            .member_state
            .leads(&self.metrics(), self.silence)
    }
}
