//! The faults of this member's own disks, and whether it has withdrawn from service because of them. The flusher and
//! `alarms/withdrawal.rs` write this state.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use keystead_proto::etcdserverpb::AlarmType;
use tokio::sync::Notify;

/// A fault that a member knows to be its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// A read has found a wrong checksum or a damaged page in the store.
    Damaged,
    /// A disk has run out of space or inodes.
    Full,
}

impl DiskFault {
    /// Both faults, the worse one first.
    pub(crate) const ALL: [Self; 2] = [Self::Damaged, Self::Full];

    /// The alarm that the fault raises if no healthy majority is left.
    pub fn alarm(self) -> AlarmType {
        match self {
            Self::Damaged => AlarmType::Corrupt,
            Self::Full => AlarmType::Nospace,
        }
    }
}

impl fmt::Display for DiskFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Damaged => {
                "this member is out of service because its store is damaged; replace it"
            }
            Self::Full => {
                "this member is out of service because its disk is full; free space on it"
            }
        })
    }
}

/// The state of each fault, in the order of [`DiskFault::ALL`].
#[derive(Default)]
pub(crate) struct Faults {
    present: [AtomicBool; 2],
    needs_alarm: [AtomicBool; 2],
    is_withdrawn: AtomicBool,
    /// Notified when an alarm is requested. On a full disk, every write until then uses up the reserve.
    pub(crate) alarm_requested: Notify,
}

impl Faults {
    pub(crate) fn set(&self, fault: DiskFault, is_present: bool) {
        self.present[fault as usize].store(is_present, Relaxed);
        self.needs_alarm[fault as usize].fetch_and(is_present, Relaxed);
    }

    pub(crate) fn has(&self, fault: DiskFault) -> bool {
        self.present[fault as usize].load(Relaxed)
    }

    pub(crate) fn worst(&self) -> Option<DiskFault> {
        DiskFault::ALL.into_iter().find(|fault| self.has(*fault))
    }

    pub(crate) fn request_alarm(&self, fault: DiskFault) {
        if !self.needs_alarm[fault as usize].swap(true, Relaxed) {
            self.alarm_requested.notify_one();
        }
    }

    /// Whether the alarm was requested and is not raised yet. Once it `is_raised`, an operator may disarm it.
    pub(crate) fn awaits_alarm(&self, fault: DiskFault, is_raised: bool) -> bool {
        self.needs_alarm[fault as usize].fetch_and(!is_raised, Relaxed) && !is_raised
    }

    /// Returns whether that is a change.
    pub(crate) fn set_withdrawn(&self, is_withdrawn: bool) -> bool {
        self.is_withdrawn.swap(is_withdrawn, Relaxed) != is_withdrawn
    }

    /// Why the member is out of service, if it is.
    pub(crate) fn withdrawn(&self) -> Option<DiskFault> {
        self.worst().filter(|_| self.is_withdrawn.load(Relaxed))
    }
}
