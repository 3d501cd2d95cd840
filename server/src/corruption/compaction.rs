//! `CompactHashCheck`: compares the hashes that each compaction stores, while this member leads.
//! The hashes must be equal on all members. Unlike the periodic check, this one reads no data.

use std::collections::BTreeMap;

use keystead_mvcc::HashKv;
use keystead_raft::MemberHash;
use tokio::time::sleep;

use super::{id, raise_alarm};
use crate::member::local_member::LocalMember;

/// Runs the check at the configured interval while this member leads.
pub(super) async fn run(member: &LocalMember) {
    let Some(period) = member.config.compact_hash_check_interval else {
        return;
    };
    let mut checked_up_to = 0;
    loop {
        sleep(period).await;
        if member.consensus.leads() {
            check(member, &mut checked_up_to).await;
        }
    }
}

/// Compares the newest hash that all members have. Older revisions are not compared again.
async fn check(member: &LocalMember, checked_up_to: &mut i64) {
    let me = member.headers.member_id();
    let timeout = member.config.request_timeout();
    let hashes = unchecked(member.reader.store().compaction_hashes(), *checked_up_to);
    let (mut checked, count) = (0, hashes.len());
    for own in hashes {
        let requested = member
            .consensus
            .hashes_of_others(own.hash_revision, timeout);
        let responses = requested.await;
        if responses.is_empty() {
            break;
        }
        checked += 1;
        match compare(me, &own, &responses) {
            Verdict::Equal => {
                tracing::info!(
                    revision = own.hash_revision,
                    "successfully checked hash on whole cluster"
                );
                *checked_up_to = own.hash_revision;
                break;
            }
            Verdict::Incomplete => tracing::warn!(
                revision = own.hash_revision,
                ?responses,
                "skipped revision in compaction hash check; was not able to check all peers"
            ),
            Verdict::Corrupt(culprits) => {
                for culprit in culprits {
                    tracing::error!(
                        member = id(culprit),
                        ?own,
                        ?responses,
                        "Detected compaction hash mismatch"
                    );
                    // If this fails, the next check tries again.
                    raise_alarm(member, culprit).await;
                }
                break;
            }
        }
    }
    tracing::info!(
        number_of_hashes = count,
        number_of_hashes_checked = checked,
        "finished compaction hash check"
    );
}

/// Returns the hashes of compactions since the last one that was compared, newest first.
fn unchecked(mut hashes: Vec<HashKv>, checked_up_to: i64) -> Vec<HashKv> {
    hashes.retain(|hash| hash.hash_revision > checked_up_to);
    hashes.sort_unstable_by_key(|hash| std::cmp::Reverse(hash.hash_revision));
    hashes
}

/// The result of comparing one compaction's hashes.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// All members have the same hash.
    Equal,
    /// All responses agree, but some members did not respond. An older compaction may be known to
    /// all of them.
    Incomplete,
    /// The members whose hash differs from the majority's, or 0 if no hash has a majority.
    Corrupt(Vec<u64>),
}

/// Compares the hashes with etcd's rule: the hash of a quorum of all members is right.
fn compare(me: u64, own: &HashKv, responses: &[MemberHash]) -> Verdict {
    let mut members = BTreeMap::from([(own.hash, vec![me])]);
    for MemberHash {
        member_id,
        response,
    } in responses
    {
        if let Ok(peer) = response
            && peer.hash.compact_revision == own.compact_revision
        {
            members.entry(peer.hash.hash).or_default().push(*member_id);
        }
    }
    if members.len() == 1 {
        let responded = members.values().flatten().count() - 1;
        return if responded == responses.len() {
            Verdict::Equal
        } else {
            Verdict::Incomplete
        };
    }
    let quorum = responses.len().div_ceil(2) + 1;
    let right = members.iter().find(|(_, ids)| ids.len() >= quorum);
    Verdict::Corrupt(match right.map(|(hash, _)| *hash) {
        Some(right) => {
            members.remove(&right);
            members.into_values().flatten().collect()
        }
        None => vec![0],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_raft::{HashError, PeerHash};

    const ME: u64 = 1;
    const COMPACTED: i64 = 5;

    fn kv(hash: u32, compact_revision: i64) -> HashKv {
        HashKv {
            hash,
            compact_revision,
            hash_revision: 20,
        }
    }

    fn peer_hash(hash: u32, compact_revision: i64) -> Result<PeerHash, HashError> {
        Ok(PeerHash {
            hash: kv(hash, compact_revision),
            current_revision: 30,
        })
    }

    #[test]
    fn members_whose_hash_differs_from_the_majoritys_are_corrupt() {
        let (equal, other) = (peer_hash(7, COMPACTED), peer_hash(8, COMPACTED));
        let third = peer_hash(9, COMPACTED);
        let (later, missing) = (
            peer_hash(8, COMPACTED + 1),
            Err(HashError::NoResponse("unreachable".into())),
        );
        for (given, expected) in [
            (vec![&equal, &equal], Verdict::Equal),
            (vec![&equal, &missing], Verdict::Incomplete),
            (vec![&equal, &later], Verdict::Incomplete),
            (vec![&missing, &missing], Verdict::Incomplete),
            (vec![&equal, &other], Verdict::Corrupt(vec![3])),
            (vec![&other, &other], Verdict::Corrupt(vec![ME])),
            (vec![&other, &third], Verdict::Corrupt(vec![0])),
            // One of three members did not respond and the other two differ, so there is no
            // majority.
            (vec![&missing, &other], Verdict::Corrupt(vec![0])),
            (vec![&other], Verdict::Corrupt(vec![0])),
            (
                vec![&equal, &other, &equal, &third],
                Verdict::Corrupt(vec![3, 5]),
            ),
            (
                vec![&equal, &other, &missing, &missing],
                Verdict::Corrupt(vec![0]),
            ),
        ] {
            let responses: Vec<_> = (2..)
                .zip(&given)
                .map(|(member_id, &response)| MemberHash {
                    member_id,
                    response: response.clone(),
                })
                .collect();
            assert_eq!(
                compare(ME, &kv(7, COMPACTED), &responses),
                expected,
                "{given:?}"
            );
        }
    }

    #[test]
    fn only_new_hashes_are_compared_and_the_newest_comes_first() {
        let at = |hash_revision| HashKv {
            hash: 7,
            compact_revision: 1,
            hash_revision,
        };
        let hashes = unchecked(vec![at(3), at(9), at(6)], 3);
        assert_eq!(hashes, [at(9), at(6)]);
    }
}
