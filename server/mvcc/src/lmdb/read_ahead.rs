//! Asks the disk for the pages of rows before they are read, so that their reads are in flight
//! together.
//!
//! The system's own read-ahead is off. It fetches the neighbours of a page in the file, which for
//! scattered rows, and in a file whose pages were reused, are not needed and push needed pages out
//! of memory. Here the pages come from [LMDB's tree](crate::lmdb::page_tree), so nothing else is
//! read. Reads that find their pages cached ask for nothing.

use std::cell::Cell;

use super::page_tree::{Asked, PageTree, Wanted};
use crate::Revision;

/// How far a scan reads ahead. More would not make it faster, and a sync of the Raft log would
/// queue behind it.
const WINDOW_BYTES: u64 = 2 << 20;
/// The most that is asked for one batch of scattered rows, for which a client waits.
const ROWS_BYTES: u64 = 16 << 20;
/// A scan asks the system whether it has waited after this many bytes.
const CHECK_BYTES: usize = 32 << 10;
/// What a row takes in a page beside its value.
const NODE_BYTES: usize = 24;

const END: Revision = Revision::new(i64::MAX, u32::MAX);

thread_local! {
    /// The thread's major page faults at its last call of [`has_waited`].
    pub(super) static FAULTS: Cell<u64> = const { Cell::new(0) };
}

/// Whether this thread has waited for a page since it last asked.
pub(crate) fn has_waited() -> bool {
    let faults = keystead_platform::major_faults();
    FAULTS.replace(faults) != faults
}

/// Asks for the rows of `revisions`.
pub(crate) fn rows(tree: Option<PageTree<'_>>, revisions: &[Revision]) {
    scattered(tree, revisions, u64::MAX);
}

/// Asks for the pages that LMDB reads to remove the rows of `revisions`. Of a large row that is
/// only the first.
pub(crate) fn removals(tree: Option<PageTree<'_>>, revisions: &[Revision]) {
    scattered(tree, revisions, 1);
}

/// Asks for the pages that have the sizes of the rows of `revisions`.
pub(crate) fn sizes(tree: Option<PageTree<'_>>, revisions: &[Revision]) {
    scattered(tree, revisions, 0);
}

fn scattered(tree: Option<PageTree<'_>>, revisions: &[Revision], pages_per_row: u64) {
    let mut spans: Vec<_> = revisions.iter().map(|&it| it..=it).collect();
    spans.sort_unstable_by_key(|span| *span.start());
    if let Some(tree) = tree {
        tree.ask(&Wanted {
            spans: &spans,
            max_leaves: tree.pages_in(ROWS_BYTES),
            max_bytes: ROWS_BYTES,
            pages_per_row,
        });
    }
}

/// Asks for one window of the rows from `from` to `upto`.
fn window(tree: PageTree<'_>, from: Revision, upto: Revision) -> Option<Asked> {
    tree.ask(&Wanted {
        spans: &[from..=upto],
        max_leaves: tree.leaves_in(WINDOW_BYTES),
        max_bytes: WINDOW_BYTES,
        pages_per_row: u64::MAX,
    })
}

/// The read-ahead of a walk over consecutive rows. It begins when the walk has waited for the disk.
pub(crate) struct ScanAhead {
    upto: Revision,
    /// The first row that was not asked for. `None` while the walk has not waited.
    next: Option<Revision>,
    unchecked_bytes: usize,
}

impl ScanAhead {
    /// For a walk that ends with main revision `upto`.
    pub(crate) fn new(upto: i64) -> Self {
        Self {
            upto: Revision::new(upto, u32::MAX),
            next: None,
            unchecked_bytes: CHECK_BYTES,
        }
    }

    /// Call it when the walk has found a row of `bytes`, before it reads them.
    pub(crate) fn reach<'a>(
        &mut self,
        tree: impl FnOnce() -> Option<PageTree<'a>>,
        revision: Revision,
        bytes: usize,
    ) {
        let is_due = match self.next {
            Some(next) => revision >= next,
            None => {
                self.unchecked_bytes += bytes + NODE_BYTES;
                let checks = self.unchecked_bytes >= CHECK_BYTES;
                if checks {
                    self.unchecked_bytes = 0;
                }
                checks && has_waited()
            }
        };
        if is_due {
            let asked = tree().and_then(|tree| window(tree, revision, self.upto));
            self.next = Some(asked.and_then(|asked| asked.next).unwrap_or(END));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_checks_for_waits_at_its_first_row_and_then_every_32_kilobytes() {
        let mut ahead = ScanAhead::new(9);
        for row in 0..70 {
            // This thread may really have waited.
            ahead.next = None;
            ahead.reach(|| None, Revision::new(2, 0), 1000);
            assert_eq!(ahead.unchecked_bytes, row % 32 * 1024);
        }
    }

    #[test]
    fn a_scan_asks_again_when_it_reaches_the_end_of_its_window() {
        let (mut ahead, end) = (ScanAhead::new(9), Revision::new(5, 0));
        ahead.next = Some(end);
        for (main, next) in [(4, end), (5, END)] {
            ahead.reach(|| None, Revision::new(main, 0), 1);
            assert_eq!(ahead.next, Some(next));
        }
    }
}
