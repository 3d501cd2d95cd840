//! Compares the stored data with the other members' before the member takes part in the cluster
//! (etcd's `InitialCorruptCheck`). Called by `Consensus::start` if the configuration asks for it.
//!
//! Only hashes of the same revision after the same compaction can be compared. Members that do not
//! respond, are behind or have compacted the revision are skipped.

use std::io;

use keystead_mvcc::{HashKv, ReadError, StorageError};
use keystead_state::Reader;
use tokio::runtime::Builder;

use crate::advice::REPLACE_MEMBER;
use crate::checks::peer_hashes::{MemberHash, fetch_hashes};
use crate::config::Config;

/// Why the check failed.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// The member could not compute the hash of its own history.
    #[error("{member:x} failed to fetch hash ({error})")]
    Unhashable {
        /// The member.
        member: u64,
        /// The reason.
        error: ReadError,
    },
    /// Another member's data differ.
    #[error("{0:x} found data inconsistency with peers: {REPLACE_MEMBER}")]
    Inconsistent(u64),
    /// The system refused a resource.
    #[error("could not ask the other members for their hashes: {0}")]
    Runtime(io::Error),
}

/// Runs the check. Blocks for at most a proposal's deadline.
///
/// # Errors
/// [`CheckError::Inconsistent`], [`CheckError::Unhashable`] or [`CheckError::Runtime`].
pub(crate) fn check(config: &Config, reader: &Reader) -> Result<(), CheckError> {
    let members = reader.members();
    let me = config.identity;
    if members.iter().all(|member| member.id == me.member_id) {
        return Ok(());
    }
    tracing::info!(
        member = format!("{:016x}", me.member_id),
        "starting initial corruption check"
    );
    let own = match reader.store().hash_kv(0) {
        // A mistake in the manifest must not keep all members from starting.
        Err(error @ ReadError::Storage(StorageError::Mismatch(_))) => {
            tracing::warn!(%error, "skipped the initial corruption check");
            return Ok(());
        }
        hashed => hashed.map_err(|error| {
            let member = me.member_id;
            CheckError::Unhashable { member, error }
        })?,
    };
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(CheckError::Runtime)?;
    let max_wait = config.proposal_deadline();
    let tls = config.tls.clone();
    let fetching = fetch_hashes(me, tls, members, own.hash_revision, max_wait);
    let responses = runtime.block_on(fetching);
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();
    responses.iter().for_each(|response| tell(&own, response));
    if responses.iter().any(|response| differs(&own, response)) {
        return Err(CheckError::Inconsistent(me.member_id));
    }
    let compared = responses.iter().filter_map(|it| comparable(&own, it));
    tracing::info!(
        member = format!("{:016x}", me.member_id),
        number_of_peers_checked = compared.count(),
        "initial corruption checking passed; no corruption"
    );
    Ok(())
}

/// Whether another member's data differ.
fn differs(own: &HashKv, other: &MemberHash) -> bool {
    comparable(own, other).is_some_and(|it| it.hash != own.hash)
}

/// Another member's hash, if it can be compared.
fn comparable<'a>(own: &HashKv, other: &'a MemberHash) -> Option<&'a HashKv> {
    let hash = &other.response.as_ref().ok()?.hash;
    (hash.compact_revision == own.compact_revision).then_some(hash)
}

fn tell(
    own: &HashKv,
    MemberHash {
        member_id,
        response,
    }: &MemberHash,
) {
    let peer = format!("{member_id:016x}");
    match response {
        Ok(other) if other.hash.hash == own.hash => {}
        Ok(other) => tracing::warn!(
            peer,
            revision = own.hash_revision,
            hash = own.hash,
            compact_revision = own.compact_revision,
            peer_hash = other.hash.hash,
            peer_compact_revision = other.hash.compact_revision,
            "found different hash or compact revision values from remote peer"
        ),
        Err(error) => tracing::warn!(
            peer,
            revision = own.hash_revision,
            %error,
            "cannot fetch hash from remote peer"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::peer_hashes::{HashError, PeerHash};

    #[test]
    fn only_a_different_hash_after_the_same_compaction_is_an_inconsistency() {
        let own = HashKv {
            hash: 7,
            compact_revision: 5,
            hash_revision: 9,
        };
        let member_hash = |response: Result<(u32, i64), HashError>| MemberHash {
            member_id: 2,
            response: response.map(|(hash, compact_revision)| PeerHash {
                hash: HashKv {
                    hash,
                    compact_revision,
                    hash_revision: 9,
                },
                current_revision: 12,
            }),
        };
        for (response, expected) in [
            (Ok((7, 5)), false),
            (Ok((8, 5)), true),
            (Ok((8, 6)), false),
            (Err(HashError::Future), false),
            (Err(HashError::Compacted), false),
            (Err(HashError::NoResponse("gone".to_owned())), false),
        ] {
            let response = member_hash(response);
            assert_eq!(differs(&own, &response), expected, "{response:?}");
        }
    }
}
