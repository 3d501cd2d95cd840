//! The response to a ping: this member's report of its health, its log and its history.

use std::sync::atomic::Ordering::Relaxed;

use keystead_proto::peer::{self, Ping, Pong};
use keystead_storage::position_after;

use super::PeerServer;
use crate::applying::machine::last_flush;
use crate::disks::Disk;
use crate::health::condition::Condition;
use crate::log_storage;
use crate::peers::{link_probe, translate};

impl PeerServer {
    pub(super) async fn pong(&self, from: u64, ping: &Ping) -> Pong {
        let state = &self.shared.member_state;
        if ping.changed {
            state.peer_changed.notify_one();
        }
        state.chosen_term.fetch_max(ping.chosen_term, Relaxed);
        let reached = match &ping.probe {
            Some(probe) => link_probe::run(&self.peers, probe).await,
            None => Vec::new(),
        };

        let last = self.context.log.wal().last().map(log_storage::log_id);
        let flushed = last_flush(&self.context.flusher).ok().flatten();
        let flushed = flushed.and_then(|applied_state| applied_state.last);
        let flushed = flushed.map_or(0, |last| position_after(last.index));
        let own = state.table.lock().reports.get(&state.member_id).cloned();
        let (own, connected) = (own.unwrap_or_default(), self.peers.connected());
        let round_trip_us = |id| own.links.get(id).map_or(0, |it| it.as_micros() as u64);
        Pong {
            condition: own.condition as u32,
            alarm: own.alarm.map_or(0, i32::from),
            round_trips_us: connected.iter().map(round_trip_us).collect(),
            connected,
            durable: Some(self.shared.older_copy_check.durable(flushed)),
            disks: Some(self.disks(ping)),
            leader_loss: *self.shared.leader_loss.lock(),
            claim: Some(self.shared.histories.claim(from)),
            last: last.as_ref().map(translate::log_id),
            reached,
        }
    }

    fn disks(&self, ping: &Ping) -> peer::Disks {
        let (disks, state) = (&self.context.disks, &self.shared.member_state);
        let [log, store] = Disk::ALL.map(|disk| disks.speed(disk));
        let (faults, health) = (*state.faults.borrow(), state.health.borrow());
        peer::Disks {
            log_ms: log.longest.as_millis() as u64,
            store_ms: store.longest.as_millis() as u64,
            synced: ping.sync && disks.sync(),
            slow: log.is_slow || store.is_slow || health.condition != Condition::Fit,
            full: faults.is_full,
            damaged: faults.is_damaged,
            withdrawn: health.withdrawal.is_some(),
        }
    }
}
