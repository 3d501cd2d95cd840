//! Decides whether a member's disk fault stops that member or the cluster.
//!
//! An alarm is replicated, and makes every member refuse writes. So a member with a full disk or a damaged store raises
//! one only if no healthy majority is left, and otherwise withdraws from service (`withdrawal.rs`). The leader disarms
//! the alarms of members that have withdrawn or were removed (`obsolete.rs`).
//!
//! Both propose etcd's ordinary alarm records, so members of all releases apply them alike.

mod obsolete;
mod withdrawal;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest};
use keystead_proto::internal::{Record, RecordKind};
use keystead_proto::peer::{Ping, Pong};
use keystead_state::{Outcome, Reader};
use prost::Message as _;
use tokio::sync::Notify;

use crate::callbacks::ReplySink;
use crate::config::Config;
use crate::leading::transfer::LeadershipTransfer;
use crate::peers::Peers;
use crate::proposing::queue::ProposalQueue;
use crate::raft_handle::Raft;

/// The task that raises and disarms the alarms of disk faults.
pub(crate) struct Alarms {
    raft: Raft,
    peers: Peers,
    reader: Reader,
    queue: Arc<ProposalQueue>,
    transfer: LeadershipTransfer,
    data_dir: PathBuf,
    proposal: Arc<Proposal>,
    /// How many reads had found damage at the last check.
    damaged_reads: u64,
}

impl Alarms {
    pub(crate) fn new(
        raft: Raft,
        peers: Peers,
        reader: Reader,
        queue: Arc<ProposalQueue>,
        config: &Config,
    ) -> Self {
        Self {
            transfer: LeadershipTransfer::new(raft.clone(), config),
            raft,
            peers,
            reader,
            queue,
            data_dir: config.data_dir.clone(),
            proposal: Arc::default(),
            damaged_reads: 0,
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(mut self) {
        let shared = self.peers.shared.clone();
        loop {
            self.look_for_damage().await;
            self.withdraw_or_raise().await;
            self.disarm_obsolete().await;
            tokio::select! {
                () = shared.member_state.faults.alarm_requested.notified() => {}
                // The next check must see a raised alarm before an operator can disarm it.
                () = self.proposal.applied.notified() => {}
                () = shared.member_state.cadence.tick(shared.timing.election / 5) => {}
            }
        }
    }

    /// Does not wait for a dial.
    async fn ping(&self, member: u64) -> Option<Pong> {
        if !self.peers.connected().contains(&member) {
            return None;
        }
        self.peers.ping(member, Ping::default()).await
    }

    /// Does nothing while the previous proposal is in progress. The next check repeats what is still needed.
    fn propose(&self, action: AlarmAction, AlarmMember { member_id, alarm }: AlarmMember) {
        if self.proposal.in_progress.swap(true, Ordering::AcqRel) {
            return;
        }
        let action = action.into();
        let request = AlarmRequest {
            action,
            member_id,
            alarm,
        };
        let record = Record {
            kind: RecordKind::Alarm.into(),
            payload: request.encode_to_vec().into(),
            ..Record::default()
        };
        let sink: Arc<dyn ReplySink> = self.proposal.clone();
        self.queue.push(&sink, vec![(0, record)]);
    }
}

/// The latest proposal.
#[derive(Default)]
struct Proposal {
    in_progress: AtomicBool,
    applied: Notify,
}

impl ReplySink for Proposal {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        self.in_progress.store(false, Ordering::Release);
        if replies.iter().all(|(_, outcome)| outcome.is_ok()) {
            self.applied.notify_one();
        }
    }
}
