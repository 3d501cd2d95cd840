//! Takes a member with a disk fault out of service, or raises its alarm if the cluster cannot do without it.
//!
//! A withdrawn member gives up its leadership and its clients. It still votes, and replicates for as long as its disk
//! allows: disks of equal size fill at about the same time, and it then needs the deletions that free them all.

use futures::future::join_all;
use keystead_proto::etcdserverpb::AlarmMember;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_storage::blocking::run_blocking;
use keystead_storage::data_dir::Marker;
use openraft::async_runtime::WatchReceiver as _;

use super::Alarms;
use crate::member_state::faults::DiskFault;
use crate::types::member_info::is_quorum;

/// What the other voters can do without this member.
enum Others {
    /// These have no fault, and are a quorum.
    Suffice(Vec<u64>),
    /// A quorum responds, but it includes a member with a fault.
    DoNotSuffice,
    /// No quorum responds. An alarm would be committed only after that has changed, when it may be wrong.
    Unknown,
}

impl Alarms {
    /// Each new read of damaged data needs the alarm, even if an operator has disarmed it before.
    pub(super) async fn look_for_damage(&mut self) {
        let found = self.reader.store().counters().damaged_reads;
        if std::mem::replace(&mut self.damaged_reads, found) >= found {
            return;
        }
        let faults = &self.peers.shared.member_state.faults;
        if !faults.has(DiskFault::Damaged) {
            faults.set(DiskFault::Damaged, true);
            let data_dir = self.data_dir.clone();
            if let Ok(Err(error)) = run_blocking(move || Marker::Damaged.set(&data_dir)).await {
                tracing::warn!(%error, "could not record that the store is damaged");
            }
        }
        faults.request_alarm(DiskFault::Damaged);
    }

    pub(super) async fn withdraw_or_raise(&self) {
        let faults = &self.peers.shared.member_state.faults;
        let Some(fault) = faults.worst() else {
            if faults.set_withdrawn(false) {
                tracing::info!("the disk has space again, so this member returns to service");
            }
            return;
        };
        let others = self.ping_others().await;
        let withdraws = matches!(others, Others::Suffice(_));
        match (faults.set_withdrawn(withdraws), withdraws) {
            (true, true) => tracing::error!("{fault}"),
            (true, false) => {
                tracing::warn!("no healthy majority is left, so this member returns to service")
            }
            (false, _) => {}
        }
        match others {
            Others::Suffice(healthy) => self.hand_over(&healthy).await,
            Others::DoNotSuffice => self.raise(),
            Others::Unknown => {}
        }
    }

    async fn ping_others(&self) -> Others {
        let membership = self
            .raft
            .metrics()
            .borrow_watched()
            .membership_config
            .clone();
        let (membership, me) = (membership.membership(), self.peers.shared.me.member_id);
        let others = Vec::from_iter(membership.voter_ids().filter(|id| *id != me));
        let pongs = join_all(Vec::from_iter(others.iter().map(|id| self.ping(*id)))).await;

        let (mut responding, mut faulty, mut healthy) = (vec![me], vec![me], Vec::new());
        for (id, pong) in others.into_iter().zip(pongs) {
            let Some(pong) = pong else { continue };
            responding.push(id);
            if pong.disks.is_some_and(|disks| disks.full || disks.damaged) {
                faulty.push(id);
            } else {
                // A voter that only this member cannot reach counts too.
                healthy.extend(pong.connected.into_iter().chain([id]));
            }
        }
        healthy.retain(|id| !faulty.contains(id));

        let voters = membership.get_joint_config();
        if is_quorum(voters, &healthy) && !failpoint!(AlarmForOneDisk) {
            Others::Suffice(healthy)
        } else if is_quorum(voters, &responding) {
            Others::DoNotSuffice
        } else {
            Others::Unknown
        }
    }

    async fn hand_over(&self, healthy: &[u64]) {
        if let Some(successor) = self.transfer.successor(|id| healthy.contains(&id))
            && let Err(reason) = self.transfer.briefly_to(successor).await
        {
            tracing::debug!(%reason, "the leadership transfer was not confirmed");
        }
    }

    fn raise(&self) {
        let (shared, raised) = (&self.peers.shared, self.reader.alarms());
        for fault in DiskFault::ALL {
            let alarm = AlarmMember {
                member_id: shared.me.member_id,
                alarm: fault.alarm().into(),
            };
            if shared
                .member_state
                .faults
                .awaits_alarm(fault, raised.contains(&alarm))
            {
                self.propose(AlarmAction::Activate, alarm);
            }
        }
    }
}
