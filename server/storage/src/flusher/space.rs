//! Handles a full disk or a full store. It releases the ballast and the store's reserve, so that
//! waiting writes can finish, and reports to the member that it is full. Owned by the flusher.

use std::sync::Arc;

use keystead_mvcc as mvcc;

use super::host::Host;
use super::metrics::Metrics;
use crate::data_dir::Ballast;

/// Watches the free space; see the module's documentation.
pub(super) struct Space {
    ballast: Ballast,
    host: Arc<dyn Host>,
    metrics: Arc<Metrics>,
    /// Whether a write failed for lack of space and none succeeded since.
    writes_fail: bool,
    /// Whether space ran out and the reserves are not restored yet.
    scarce: bool,
    /// The member stays full while less than this is free, because everything that waits for a
    /// flush may need it.
    min_free_bytes: u64,
}

impl Space {
    pub(super) fn new(
        ballast: Ballast,
        min_free_bytes: u64,
        host: Arc<dyn Host>,
        metrics: Arc<Metrics>,
        flusher: &mvcc::Flusher,
    ) -> Self {
        let mut space = Self {
            ballast,
            host,
            metrics,
            writes_fail: false,
            scarce: false,
            min_free_bytes,
        };
        space.refresh(flusher);
        space
    }

    /// Reserves as much disk space as the log's size requires. While writes fail, the ballast is
    /// not created again: if the log has a disk of its own, the ballast would be created and
    /// removed in turn. Returns whether the space is reserved.
    pub(super) fn reserve(&mut self) -> bool {
        !self.writes_fail && self.ballast.reserve(self.host.ballast_bytes())
    }

    /// Handles a write that failed for lack of space. Returns whether a reserve was released, so
    /// that the write can be retried at once.
    pub(super) fn on_disk_full(&mut self, flusher: &mut mvcc::Flusher) -> bool {
        let ballast = self.ballast.release();
        let reserve = flusher.open_reserve();
        self.scarce = true;
        self.metrics.has_reserves.set(0);
        if !std::mem::replace(&mut self.writes_fail, true) {
            tracing::error!(
                ballast,
                "no space is left on the disk or in the store; free space, or delete keys, compact and defragment"
            );
        }
        self.measure_shortage();
        self.host.set_full(true);
        ballast || reserve
    }

    /// Handles a successful write.
    pub(super) fn on_success(&mut self, flusher: &mvcc::Flusher) {
        if std::mem::take(&mut self.writes_fail) {
            tracing::warn!("writes that had waited for disk space succeeded");
        }
        self.refresh(flusher);
    }

    /// Checks the free space again without a write.
    pub(super) fn refresh(&mut self, flusher: &mvcc::Flusher) {
        let to_spare = self.reserve() && !flusher.reserve_is_open();
        self.metrics.has_reserves.set(to_spare.into());
        self.scarce = !to_spare && (self.scarce || self.host.is_out_of_space());
        self.measure_shortage();
        if !self.scarce {
            self.host.set_full(false);
        } else if self.free_bytes(flusher) < self.min_free_bytes {
            // If an operator disarms the alarm while there is too little space, it must be raised
            // again: the next writes would find neither space nor a reserve.
            self.host.set_full(true);
        } else if !self.writes_fail && self.free_bytes(flusher) >= 2 * self.host.ballast_bytes() {
            // A compaction has freed pages within the store's file.
            self.host.set_full(false);
        }
    }

    fn measure_shortage(&self) {
        let missing = self
            .scarce
            .then(|| self.ballast.missing_bytes(self.host.ballast_bytes()));
        self.metrics.missing_bytes.set(missing.unwrap_or(0));
    }

    /// The bytes that the store can still write: free pages in its file, and what the file may grow
    /// by.
    fn free_bytes(&self, flusher: &mvcc::Flusher) -> u64 {
        let on_disk = self.ballast.room().saturating_add(flusher.free_in_file());
        on_disk.min(flusher.free_in_map())
    }

    /// Returns a function that tells the free space of the file system, on any thread.
    pub(super) fn room(&self) -> impl Fn() -> u64 + Send + use<> {
        let ballast = self.ballast.clone();
        move || ballast.room()
    }

    /// Whether to avoid using disk space that is not essential.
    pub(super) fn is_scarce(&self) -> bool {
        self.scarce
    }
}

#[cfg(test)]
mod tests {
    use crate::flusher::Options;
    use crate::flusher::fixture::{MAP_BYTES, Member, OPTIONS};

    #[test]
    fn a_full_disk_releases_each_reserve_once_and_the_ballast_returns_after_a_write() {
        let (member, mut task) = Member::with_task(OPTIONS);
        let (space, flusher) = (&mut task.space, &mut task.flusher);
        let has_ballast = || member.dir.path().join("member/BALLAST").exists();
        member.status.lock().ballast_bytes = 4096;

        assert!(space.on_disk_full(flusher), "the store's reserve");
        assert!(!space.on_disk_full(flusher));
        assert!(!space.reserve() && !has_ballast());

        space.on_success(flusher);
        assert!(has_ballast());
        assert!(space.on_disk_full(flusher) && !has_ballast());
    }

    #[test]
    fn a_member_is_full_again_if_its_alarm_is_disarmed_too_early() {
        for (reserve_bytes, again) in [(MAP_BYTES + 1, true), (MAP_BYTES, false)] {
            let (member, mut task) = Member::with_task(Options {
                reserve_bytes,
                ..OPTIONS
            });
            task.space.on_disk_full(&mut task.flusher);
            task.space.refresh(&task.flusher);
            assert!(std::mem::take(&mut member.status.lock().is_full));

            task.space.refresh(&task.flusher);
            assert_eq!(member.status.lock().is_full, again);
        }
    }

    #[test]
    fn a_member_that_starts_full_stays_so_and_says_what_it_lacks_until_its_ballast_fits() {
        let (member, mut task) = Member::with_task(OPTIONS);
        member.status.lock().is_full = true;
        for (ballast_bytes, is_full) in [(1 << 60, true), (4096, false)] {
            member.status.lock().ballast_bytes = ballast_bytes;
            task.space.refresh(&task.flusher);
            assert_eq!(member.status.lock().is_full, is_full);
            assert_eq!(task.metrics.missing_bytes.get() > ballast_bytes, is_full);
        }
    }

    #[test]
    fn the_alarm_is_not_needed_once_twice_the_ballast_is_free() {
        for (ballast_bytes, is_full) in [(MAP_BYTES / 2, false), (MAP_BYTES / 2 + 1, true)] {
            let (member, mut task) = Member::with_task(OPTIONS);
            member.status.lock().ballast_bytes = ballast_bytes;
            task.space.on_disk_full(&mut task.flusher);
            task.space.on_success(&task.flusher);
            assert_eq!(member.status.lock().is_full, is_full);
        }
    }
}
