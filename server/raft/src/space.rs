//! Handles a full disk or a full store. It releases the ballast and the store's reserve, so that waiting writes can finish,
//! and raises the alarm NOSPACE. While the alarm is raised, only requests that free space are accepted. Owned by the
//! flusher.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_mvcc as mvcc;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::{Outcome, Reader};
use prost::Message as _;

use crate::ballast::Ballast;
use crate::callbacks::ReplySink;
use crate::proposal_queue::ProposalQueue;

/// This member's NOSPACE alarm.
#[derive(Clone)]
pub(crate) struct Alarm {
    /// Returns whether the alarm is raised.
    pub(crate) is_raised: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Proposes to raise the alarm.
    pub(crate) propose: Arc<dyn Fn() + Send + Sync>,
}

/// Returns the size that the ballast must have now.
pub(crate) type BallastBytes = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Watches the free space; see the module's documentation.
pub(crate) struct Space {
    ballast: Ballast,
    /// How much the ballast must reserve. Grows with the log.
    ballast_bytes: BallastBytes,
    alarm: Alarm,
    /// Whether a write failed for lack of space and none succeeded since.
    writes_fail: bool,
    /// Whether space ran out and the reserves are not restored yet.
    scarce: bool,
    /// Whether the alarm must be raised and is not raised yet.
    alarm_pending: bool,
    /// The alarm is raised while less than this is free, because everything that waits for a flush may need it.
    min_free_bytes: u64,
}

impl Space {
    pub(crate) fn new(
        ballast: Ballast,
        ballast_bytes: BallastBytes,
        min_free_bytes: u64,
        alarm: Alarm,
    ) -> Self {
        let mut space = Self {
            ballast,
            ballast_bytes,
            alarm,
            writes_fail: false,
            scarce: false,
            alarm_pending: false,
            min_free_bytes,
        };
        space.reserve();
        space
    }

    /// Reserves as much disk space as the log's size requires. While writes fail, the ballast is not created again: if the log
    /// has a disk of its own, the ballast would be created and removed in turn. Returns whether the space is reserved.
    pub(crate) fn reserve(&mut self) -> bool {
        !self.writes_fail && self.ballast.reserve((self.ballast_bytes)())
    }

    /// Handles a write that failed for lack of space. Returns whether a reserve was released, so that the write can be
    /// retried at once.
    pub(crate) fn on_disk_full(&mut self, flusher: &mut mvcc::Flusher) -> bool {
        let ballast = self.ballast.release();
        let reserve = flusher.open_reserve();
        self.scarce = true;
        if !std::mem::replace(&mut self.writes_fail, true) {
            tracing::error!(
                ballast,
                "no space is left on the disk or in the store: raising NOSPACE; free space, or delete keys, compact and \
                 defragment, then disarm the alarm"
            );
        }
        self.alarm_pending = true;
        self.raise_alarm();
        ballast || reserve
    }

    /// Handles a successful write.
    pub(crate) fn on_success(&mut self, flusher: &mvcc::Flusher) {
        if std::mem::take(&mut self.writes_fail) {
            tracing::warn!("writes that had waited for disk space succeeded");
        }
        self.refresh(flusher);
    }

    /// Checks the free space again without a write.
    pub(crate) fn refresh(&mut self, flusher: &mvcc::Flusher) {
        let to_spare = self.reserve() && !flusher.reserve_is_open();
        // The alarm may have been raised before the last restart.
        self.scarce = !to_spare && (self.scarce || (self.alarm.is_raised)());
        // If an operator disarms the alarm while there is too little space, it must be raised again: the next writes would
        // find neither space nor a reserve.
        self.alarm_pending |= self.scarce && self.free_bytes(flusher) < self.min_free_bytes;
        self.raise_alarm();
    }

    /// The bytes that the store can still write: free pages in its file, and what the file may grow by.
    fn free_bytes(&self, flusher: &mvcc::Flusher) -> u64 {
        let on_disk = self.ballast.room().saturating_add(flusher.free_in_file());
        on_disk.min(flusher.free_in_map())
    }

    /// Whether to avoid using disk space that is not essential.
    pub(crate) fn is_scarce(&self) -> bool {
        self.scarce
    }

    /// Proposes the alarm until it is raised. A single proposal could be refused, for example without a leader.
    fn raise_alarm(&mut self) {
        self.alarm_pending = self.alarm_pending && !(self.alarm.is_raised)();
        if self.alarm_pending {
            (self.alarm.propose)();
        }
    }
}

/// The alarm of `member_id`. It is raised through the log, with one proposal at a time.
pub(crate) fn alarm(reader: Reader, queue: Arc<ProposalQueue>, member_id: u64) -> Alarm {
    let alarm = AlarmType::Nospace.into();
    let alarm_member = AlarmMember { member_id, alarm };
    let request = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id,
        alarm,
    };
    let record = Record {
        kind: RecordKind::Alarm.into(),
        payload: request.encode_to_vec().into(),
        ..Record::default()
    };
    let proposed = Arc::new(Proposed::default());
    let sink: Arc<dyn ReplySink> = proposed.clone();
    Alarm {
        is_raised: Arc::new(move || reader.alarms().contains(&alarm_member)),
        propose: Arc::new(move || {
            if !proposed.0.swap(true, Ordering::AcqRel) {
                queue.push(&sink, vec![(0, record.clone())]);
            }
        }),
    }
}

/// Whether a proposal is in progress.
#[derive(Default)]
struct Proposed(AtomicBool);

impl ReplySink for Proposed {
    fn deliver(&self, _replies: Vec<(u64, Outcome)>) {
        self.0.store(false, Ordering::Release);
    }
}
