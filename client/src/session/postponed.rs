//! Jobs of a session that are usually taken back before they are needed: the watch of a lock's key,
//! and the retry of its release. One timer starts them all, so a short hold does not wake the I/O
//! thread.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::channel::Boxed;
use crate::mutex::Mutex;

/// A postponed job starts within this time.
pub(crate) const MAX_DELAY: Duration = Duration::from_millis(500);

type Job = Boxed<'static, ()>;

/// The jobs that have not started, by their ids. There is at most one for each guard.
#[derive(Default)]
pub(super) struct Postponed(Mutex<Batch>);

#[derive(Default)]
struct Batch {
    jobs: BTreeMap<i64, Job>,
    has_timer: bool,
}

impl Postponed {
    /// Returns true if the caller must start the timer, which calls [`Postponed::take_all`].
    pub(super) fn add(&self, id: i64, job: Job) -> bool {
        let mut batch = self.0.lock();
        batch.jobs.insert(id, job);
        !std::mem::replace(&mut batch.has_timer, true)
    }

    pub(super) fn take(&self, id: i64) -> Option<Job> {
        self.0.lock().jobs.remove(&id)
    }

    pub(super) fn take_all(&self) -> impl Iterator<Item = Job> + use<> {
        std::mem::take(&mut *self.0.lock()).jobs.into_values()
    }
}
