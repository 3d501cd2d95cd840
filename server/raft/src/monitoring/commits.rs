//! Finds out on request whether a write through this member would commit. It adds no log entry, so
//! a probe changes nothing in an idle cluster.
//!
//! A linearizable read proves nothing about writes: members confirm their votes from memory, even
//! while their disks hang. The evidence is that an entry commits, or that none waits and the logs of
//! this member and of a quorum sync.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use keystead_proto::peer::Ping;
use keystead_storage::Position;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{LogIdOptionExt as _, LogIndexOptionExt as _};
use tokio::time::{Instant, sleep, timeout};

use crate::disks::{Disks, SYNC_VALIDITY, hung_after};
use crate::peers::Peers;
use crate::raft_handle::Raft;

/// The pause between two requests for a sync. It doubles up to the longest one.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
/// A member reports a sync only for a short time, so a request does not wait for the last response.
const LONGEST_PAUSE: Duration = SYNC_VALIDITY.checked_div(3).expect("3 is not 0");

pub(crate) struct CommitSensor {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) disks: Arc<Disks>,
}

impl CommitSensor {
    /// Runs until it is dropped.
    pub(crate) async fn run(self) {
        let shared = &self.peers.shared;
        let evidence = &shared.member_state.commit_evidence;
        let limit = hung_after(shared.timing.election);
        loop {
            evidence.until_wanted().await;
            // Each attempt forgets the syncs of the last one, and its unanswered requests.
            while timeout(limit, self.find_evidence()).await.is_err() {}
            evidence.confirm();
        }
    }

    async fn find_evidence(&self) {
        let (me, state) = (
            self.peers.shared.me.member_id,
            &self.peers.shared.member_state,
        );
        let (first, _) = self.committed_and_last();
        let (mut synced, mut requests) = (Vec::new(), FuturesUnordered::new());
        let (mut pause, mut next) = (FIRST_PAUSE, std::pin::pin!(sleep(Duration::ZERO)));
        loop {
            if !synced.contains(&me) && self.disks.sync() {
                synced.push(me);
            }
            let (committed, last) = self.committed_and_last();
            let is_idle = last <= committed;
            if committed > first || is_idle && state.table.lock().would_commit(me, &synced) {
                return;
            }

            tokio::select! {
                Some(confirmed) = requests.next() => synced.extend::<Option<u64>>(confirmed),
                () = &mut next => {
                    let missing = self.peers.connected().into_iter().filter(|id| !synced.contains(id));
                    requests.extend(missing.map(|id| self.request_sync(id)));
                    next.as_mut().reset(Instant::now() + pause);
                    pause = LONGEST_PAUSE.min(2 * pause);
                }
            }
        }
    }

    /// The positions up to which the log is known to be committed, and up to which it is written.
    fn committed_and_last(&self) -> (Position, Position) {
        let (state, metrics) = (&self.peers.shared.member_state, self.raft.metrics());
        let metrics = metrics.borrow_watched();
        let told = state.leader_committed.load(Relaxed);
        let committed = metrics.local_committed.next_index().max(told);
        (
            committed.max(state.applied()),
            metrics.last_log_index.next_index(),
        )
    }

    /// Returns `member` if its log has just synced.
    async fn request_sync(&self, member: u64) -> Option<u64> {
        let ping = Ping {
            sync: true,
            ..Ping::default()
        };
        let disks = self.peers.ping(member, ping).await?.disks?;
        disks.synced.then_some(member)
    }
}
