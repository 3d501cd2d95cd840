//! Keeps a simple token that is in use valid on every member and through restarts. Otherwise all
//! password clients would log in at once after a fault, and their leases would expire while they
//! wait for bcrypt.
//!
//! Each member saves its list of token digests in its data directory, and each follower exchanges
//! it with the leader. The lists are not replicated state, so they are in no snapshot or backup.
//! When one is lost, clients only log in again.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use keystead_proto::peer::TokenList;
use keystead_storage::data_dir::{DataDirError, token_file};
use prost::Message as _;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::auth::SimpleTokens;
use crate::cluster::leader_request;
use crate::member::local_member::LocalMember;

/// How often to look for work. A crash may lose the logins of this time.
const TICK: Duration = Duration::from_secs(1);
/// A use takes two exchanges to reach another follower. The rest of the TTL is for failed exchanges
/// and for downtime.
const ROUNDS_PER_TTL: u32 = 5;
/// Limits the rate of exchanges while a member catches up with many logins.
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// The whole list is saved once this many logins were appended, which take less than 1 MB.
const MAX_APPENDED: usize = 10_000;

/// Adds the tokens that the member has saved before its start.
pub(super) fn load(tokens: &SimpleTokens, data_dir: &Path) {
    let saved = token_file::read(data_dir, SystemTime::now()).into_iter();
    tokens.merge_all(saved.filter_map(|(list, age)| Some((TokenList::decode(&*list).ok()?, age))));
}

/// Saves all the member's tokens, and blocks meanwhile. Returns whether it has written a list.
pub(super) fn save(member: &LocalMember) -> bool {
    let list = member.tokens.simple().map(|tokens| tokens.list());
    // Without tokens, those of an earlier file have expired or are from an earlier auth revision.
    list.is_some_and(|list| !list.tokens.is_empty() && store(member, &list, token_file::write))
}

fn store(
    member: &LocalMember,
    list: &TokenList,
    write: fn(&Path, &[u8], SystemTime) -> Result<(), DataDirError>,
) -> bool {
    let stored = write(
        &member.config.data_dir,
        &list.encode_to_vec(),
        SystemTime::now(),
    );
    if let Err(error) = &stored {
        tracing::warn!(%error, "could not save the auth tokens; clients may have to log in again after a restart");
    }
    stored.is_ok()
}

/// Expires, saves and exchanges tokens until it is dropped.
pub(super) async fn run(member: Arc<LocalMember>) {
    if let Some(tokens) = member.tokens.simple() {
        tokio::join!(keep_saved(&member, tokens), keep_shared(&member, tokens));
    }
}

/// Appends new logins at each tick, and saves the whole list once per round to record the uses.
async fn keep_saved(member: &Arc<LocalMember>, tokens: &SimpleTokens) {
    let mut saved = Instant::now();
    // How many logins may be appended. None may follow a write that can have been torn.
    let mut room = 0;
    loop {
        member.consensus.cadence().tick(TICK).await;
        tokens.sweep();
        if !member.reader.auth_enabled() {
            continue;
        }

        let logins = tokens.take_logins();
        let (count, member) = (logins.tokens.len(), member.clone());
        let is_due = tokens.take_unsaved() || saved.elapsed() >= tokens.ttl() / ROUNDS_PER_TTL;
        // Leases expire on this thread, so it must not wait for a disk.
        let writing = if is_due || count > room {
            (saved, room) = (Instant::now(), MAX_APPENDED);
            spawn_blocking(move || save(&member))
        } else if count > 0 {
            room -= count;
            spawn_blocking(move || store(&member, &logins, token_file::append))
        } else {
            continue;
        };
        if !writing.await.unwrap_or(false) {
            room = 0;
        }
    }
}

async fn keep_shared(member: &LocalMember, tokens: &SimpleTokens) {
    let interval = tokens.ttl() / ROUNDS_PER_TTL;
    let mut backoff = TICK;
    loop {
        let is_current = catch_up(member, tokens).await;
        let is_merged = tokens.gaps.close_by(exchange(member, tokens)).await;
        // A leader of a release before 0.3.0 refuses every exchange.
        let pause;
        (pause, backoff) = match is_current && is_merged {
            true => (interval, TICK),
            false => (backoff.min(interval), backoff.saturating_mul(2)),
        };
        let _ = tokio::join!(sleep(MIN_PAUSE), timeout(pause, tokens.gaps.opened()));
    }
}

/// Passes a read barrier, which dates the logins after it. It does so while authentication is off
/// too, because a login may directly follow the entry that enables it.
async fn catch_up(member: &LocalMember, tokens: &SimpleTokens) -> bool {
    let began = Instant::now().into_std();
    let passed = member.consensus.read_barrier().await;
    passed.inspect(|()| tokens.passed_barrier(began)).is_ok()
}

/// Returns false if the exchange should be repeated soon.
async fn exchange(member: &LocalMember, tokens: &SimpleTokens) -> bool {
    if !member.reader.auth_enabled() || member.consensus.leads() {
        return true;
    }
    let (own, timeout) = (tokens.list(), member.config.request_timeout());
    let (auth_revision, sent) = (own.auth_revision, Instant::now());
    let Some(leaders) = leader_request::exchange_tokens(&member.consensus, own, timeout).await
    else {
        return false;
    };
    let is_merged = leaders.auth_revision == auth_revision;
    tokens.merge(leaders, sent.elapsed());
    is_merged
}
