//! Keeps a simple token that is in use valid on every member and through restarts. Otherwise all password clients would
//! log in at once after a fault, and their leases would expire while they wait for bcrypt.
//!
//! Each member saves its list of token digests in its data directory, and each follower exchanges it with the leader. The
//! lists are not replicated state, so they are in no snapshot or backup. When one is lost, clients only log in again.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use keystead_proto::peer::TokenList;
use keystead_storage::data_dir::token_file;
use prost::Message as _;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::auth::SimpleTokens;
use crate::cluster::leader_request;
use crate::member::local_member::LocalMember;

/// How often to look for work. A crash may lose the logins of this time.
const TICK: Duration = Duration::from_secs(1);
/// A use takes two exchanges to reach another follower. The rest of the TTL is for failed exchanges and for downtime.
const ROUNDS_PER_TTL: u32 = 5;
/// Limits the rate of exchanges while a member catches up with many logins.
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// Adds the tokens that the member has saved before its start.
pub(super) fn load(tokens: &SimpleTokens, data_dir: &Path) {
    if let Some((list, age)) = token_file::read(data_dir, SystemTime::now())
        && let Ok(list) = TokenList::decode(&*list)
    {
        tokens.merge(list, age);
    }
}

/// Saves the member's tokens, and blocks meanwhile.
pub(super) fn save(member: &LocalMember) {
    let list = member.tokens.simple().map(|tokens| tokens.list());
    // Without tokens, those of an earlier file have expired or are from an earlier auth revision.
    if let Some(list) = list.filter(|list| !list.tokens.is_empty())
        && let Err(error) = token_file::write(
            &member.config.data_dir,
            &list.encode_to_vec(),
            SystemTime::now(),
        )
    {
        tracing::warn!(%error, "could not save the auth tokens; clients may have to log in again after a restart");
    }
}

/// Expires, saves and exchanges tokens until it is dropped.
pub(super) async fn run(member: Arc<LocalMember>) {
    if let Some(tokens) = member.tokens.simple() {
        tokio::join!(keep_saved(&member, tokens), keep_shared(&member, tokens));
    }
}

async fn keep_saved(member: &Arc<LocalMember>, tokens: &SimpleTokens) {
    let mut saved = Instant::now();
    loop {
        member.consensus.cadence().tick(TICK).await;
        tokens.sweep();
        let is_due = tokens.take_unsaved() || saved.elapsed() >= tokens.ttl() / ROUNDS_PER_TTL;
        if is_due && member.reader.auth_enabled() {
            // Leases expire on this thread, so it must not wait for a disk.
            let member = member.clone();
            spawn_blocking(move || save(&member)).await.ok();
            saved = Instant::now();
        }
    }
}

async fn keep_shared(member: &LocalMember, tokens: &SimpleTokens) {
    let interval = tokens.ttl() / ROUNDS_PER_TTL;
    let mut backoff = TICK;
    loop {
        let is_current = catch_up(member, tokens).await;
        let is_merged = tokens.gaps.close_by(exchange(member, tokens)).await;
        // A leader of an earlier release refuses every exchange.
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
