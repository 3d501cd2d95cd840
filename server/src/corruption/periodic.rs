//! `--corrupt-check-time`: the leader periodically compares the history of every member with its
//! own.

use std::time::Duration;

use keystead_mvcc::HashKv;
use keystead_raft::{MemberHash, PeerHash};
use keystead_state::Refusal;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::{id, raise_alarm};
use crate::member::local_member::LocalMember;

/// Runs the check at the configured interval while this member leads.
pub(super) async fn run(member: &LocalMember) {
    let Some(period) = member.config.corrupt_check_interval else {
        return;
    };
    tracing::info!(?period, "enabled corruption checking");
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut timeout = HashTimeout {
        base: member.config.request_timeout(),
        period,
        last_wait: Duration::ZERO,
    };
    loop {
        ticks.tick().await;
        if member.consensus.leads()
            && let Err(refusal) = check(member, &mut timeout).await
        {
            tracing::warn!(%refusal, "failed to check hash KV");
        }
    }
}

/// How long to wait for the other members' hashes. A member sends nothing while it reads its whole
/// store, so a fixed limit would exclude a large store or a slow disk from every check.
struct HashTimeout {
    base: Duration,
    /// Bounds the growth, so that a member whose disk hangs does not stop the checks of the others.
    period: Duration,
    /// How long the previous check has waited.
    last_wait: Duration,
}

impl HashTimeout {
    /// The limit, if this member's own hash has taken `own`.
    fn after(&self, own: Duration) -> Duration {
        self.base + 2 * own.max(self.last_wait.min(self.period))
    }
}

async fn check(member: &LocalMember, timeout: &mut HashTimeout) -> Result<(), Refusal> {
    let consensus = &member.consensus;
    let began = Instant::now();
    let before = consensus.hash_at(0).await?;
    let hashed = Instant::now();
    let responses = consensus
        .hashes_of_others(before.hash_revision, timeout.after(hashed - began))
        .await;
    timeout.last_wait = hashed.elapsed();
    // After this barrier, the leader has applied every revision that a correct response can
    // mention.
    consensus.read_barrier().await?;
    let after = consensus.hash_at(0).await?;
    let own = OwnHashes {
        id: member.headers.member_id(),
        before,
        after,
    };
    if let Some((culprit, why)) = own.culprit(&responses) {
        tracing::error!(
            member = id(culprit),
            ?own,
            ?responses,
            "data corruption detected: {why}"
        );
        // If this fails, the next check tries again.
        raise_alarm(member, culprit).await;
    }
    let checked = responses.iter().filter(|it| it.response.is_ok()).count();
    tracing::info!(
        number_of_peers_checked = checked,
        "finished peer corruption check"
    );
    Ok(())
}

/// The leader's hashes of its own history: before it asked the other members and after it got all
/// responses.
#[derive(Debug)]
struct OwnHashes {
    id: u64,
    before: HashKv,
    after: HashKv,
}

impl OwnHashes {
    /// Returns a corrupt member and the reason. As in etcd, the leader's data counts as right and
    /// one member is reported at a time. Only if a majority agrees on other data is the leader
    /// itself corrupt.
    fn culprit(&self, responses: &[MemberHash]) -> Option<(u64, &'static str)> {
        let Self { id, before, after } = self;
        if (before.hash_revision, before.compact_revision)
            == (after.hash_revision, after.compact_revision)
            && before.hash != after.hash
        {
            return Some((*id, "its hash changed and its revision did not"));
        }
        let responded = || {
            let hash = |it: &MemberHash| Some((it.member_id, it.response.clone().ok()?));
            responses.iter().filter_map(hash)
        };
        for (peer, response) in responded() {
            if response.current_revision > after.hash_revision {
                let why = "revision from follower must be less than or equal to leader's";
                return Some((peer, why));
            }
            if response.hash.compact_revision > after.compact_revision {
                let why = "compact revision from follower must be less than or equal to leader's";
                return Some((peer, why));
            }
            if !self.differs(&response) {
                continue;
            }
            let agree = responded()
                .filter(|(_, other)| self.differs(other) && other.hash.hash == response.hash.hash);
            let majority = responses.len().div_ceil(2) + 1;
            let culprit = if agree.count() >= majority { *id } else { peer };
            return Some((culprit, "same compact revision then hashes must match"));
        }
        None
    }

    /// Whether another member's hash differs from this member's after the same compaction.
    fn differs(&self, other: &PeerHash) -> bool {
        other.hash.compact_revision == self.before.compact_revision
            && other.hash.hash != self.before.hash
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_raft::HashError;

    const ME: u64 = 1;

    fn kv(hash: u32, compact_revision: i64, hash_revision: i64) -> HashKv {
        HashKv {
            hash,
            compact_revision,
            hash_revision,
        }
    }

    /// Responses of the members 2, 3, ..., each as (hash, compact revision, current revision).
    fn hashes(said: &[Result<(u32, i64, i64), HashError>]) -> Vec<MemberHash> {
        let response = |(member_id, said): (u64, &Result<(u32, i64, i64), HashError>)| MemberHash {
            member_id,
            response: said
                .clone()
                .map(|(hash, compacted, current_revision)| PeerHash {
                    hash: kv(hash, compacted, 20),
                    current_revision,
                }),
        };
        (2..).zip(said).map(response).collect()
    }

    #[test]
    fn a_member_whose_hash_differs_after_the_same_compaction_is_corrupt() {
        let own = OwnHashes {
            id: ME,
            before: kv(7, 5, 20),
            after: kv(9, 6, 25),
        };
        let equal = Ok((7, 5, 20));
        let missing = Err(HashError::NoResponse("unreachable".to_owned()));
        for (said, expected) in [
            (vec![], None),
            (vec![equal.clone(), equal.clone()], None),
            (vec![equal.clone(), missing.clone()], None),
            // Compacted since the leader's hash was taken, so the two cannot be compared.
            (vec![Ok((8, 6, 20)), equal.clone()], None),
            (
                vec![Err(HashError::Future), Err(HashError::Compacted)],
                None,
            ),
            (vec![equal.clone(), Ok((8, 5, 20))], Some(3)),
            // No majority agrees on other data, so the leader's data counts as right.
            (vec![Ok((8, 5, 20)), Ok((4, 5, 20))], Some(2)),
            (vec![Ok((8, 5, 20)), missing.clone()], Some(2)),
            (vec![Ok((8, 5, 20)), Ok((8, 5, 20))], Some(ME)),
            (
                vec![Ok((8, 5, 20)), Ok((8, 5, 20)), equal.clone(), equal.clone()],
                Some(2),
            ),
            // Member 2 has a revision that the leader lacks, but the leader has all acknowledged
            // ones.
            (vec![Ok((7, 5, 26)), equal.clone()], Some(2)),
            (vec![Ok((7, 5, 25)), Ok((7, 7, 25))], Some(3)),
        ] {
            let culprit = own.culprit(&hashes(&said)).map(|(culprit, _)| culprit);
            assert_eq!(culprit, expected, "{said:?}");
        }
    }

    #[test]
    fn a_leader_whose_hash_changes_without_a_new_revision_is_corrupt() {
        let own = |after| OwnHashes {
            id: ME,
            before: kv(7, 5, 20),
            after,
        };
        let equal = hashes(&[Ok((7, 5, 20))]);
        assert_eq!(own(kv(7, 5, 20)).culprit(&equal), None);
        assert_eq!(own(kv(8, 6, 20)).culprit(&equal), None);
        assert_eq!(own(kv(8, 5, 21)).culprit(&equal), None);
        let changed = own(kv(8, 5, 20)).culprit(&equal);
        assert_eq!(changed.map(|(culprit, _)| culprit), Some(ME));
    }

    #[test]
    fn the_wait_for_hashes_grows_with_the_store_and_after_each_timeout_up_to_a_bound() {
        let secs = Duration::from_secs;
        let mut timeout = HashTimeout {
            base: secs(7),
            period: secs(60),
            last_wait: Duration::ZERO,
        };
        assert_eq!(timeout.after(secs(100)), secs(207));
        for expected in [9, 25, 57, 121, 127, 127] {
            timeout.last_wait = timeout.after(secs(1));
            assert_eq!(timeout.last_wait, secs(expected));
        }
    }
}
