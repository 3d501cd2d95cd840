//! Keeps the reads of one file waiting, as a disk would that has stopped responding.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

/// A read that is not completed yet: its size in bytes, and the function that responds to it.
type Read = (u64, Box<dyn FnOnce() + Send>);

/// The reads that wait.
#[derive(Default)]
pub(crate) struct Queue {
    /// The inode whose reads wait.
    file: Option<u64>,
    reads: VecDeque<Read>,
}

impl Queue {
    /// Responds to a read of `file` now, or keeps it if that file is held.
    pub(crate) fn respond(
        &mut self,
        file: u64,
        bytes: u64,
        respond: impl FnOnce() + Send + 'static,
    ) {
        if self.file == Some(file) {
            self.reads.push_back((bytes, Box::new(respond)));
        } else {
            respond();
        }
    }
}

/// While this lives, reads of a file wait. Dropping it responds to them all.
pub struct HeldReads(Arc<Mutex<Queue>>);

impl HeldReads {
    pub(crate) fn new(queue: Arc<Mutex<Queue>>, file: u64) -> Self {
        queue.lock().file = Some(file);
        Self(queue)
    }

    /// The size of all reads that wait.
    pub fn bytes(&self) -> u64 {
        self.0.lock().reads.iter().map(|(bytes, _)| bytes).sum()
    }

    /// Responds to the read that has waited longest, if there is any.
    pub fn respond_to_first(&self) {
        let first = self.0.lock().reads.pop_front();
        if let Some((_, respond)) = first {
            respond();
        }
    }

    /// Responds to the reads that wait now, and returns their size. Later ones wait again.
    pub fn respond(&self) -> u64 {
        let reads = std::mem::take(&mut self.0.lock().reads);
        let respond = |(bytes, respond): Read| {
            respond();
            bytes
        };
        reads.into_iter().map(respond).sum()
    }
}

impl Drop for HeldReads {
    fn drop(&mut self) {
        self.0.lock().file = None;
        self.respond();
    }
}
