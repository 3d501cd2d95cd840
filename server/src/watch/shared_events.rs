//! The events of large revisions, encoded once for all watchers of the member that get the same
//! ones.
//!
//! A block lives as long as a stream has not sent it, and counts once in the budget.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::key_range::KeyRange;
use crate::budget::{Pool, Share};

/// The blocks of a member. Its clones share them.
#[derive(Clone)]
pub struct SharedEvents(Arc<Blocks>);

struct Blocks {
    pool: Pool,
    by_revision: Mutex<BTreeMap<i64, Vec<Entry>>>,
    added: watch::Sender<()>,
}

type Entry = (Selection, Weak<Block>);

/// Which events of a revision a watcher gets.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) revision: i64,
    pub(super) with_previous: bool,
    pub(super) events: Selected,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Selected {
    /// The events' numbers within the revision.
    Subs(Vec<u32>),
    /// Those of an oversized revision, which can be looked up without reading it.
    Matching(Filter),
}

/// What a watcher asks for.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) range: KeyRange,
    pub(super) no_put: bool,
    pub(super) no_delete: bool,
}

/// Encoded events, one after the other.
pub(super) struct Block {
    encoded: Vec<u8>,
    /// The size of each event.
    pub(super) sizes: Vec<usize>,
    revision: i64,
    blocks: Arc<Blocks>,
    _memory: Share,
}

impl SharedEvents {
    /// `pool` is the part of the budget for events.
    pub fn new(pool: Pool) -> Self {
        Self(Arc::new(Blocks {
            pool,
            by_revision: Mutex::default(),
            added: watch::Sender::new(()),
        }))
    }

    pub(super) fn pool(&self) -> &Pool {
        &self.0.pool
    }

    pub(super) fn find(&self, selection: &Selection) -> Option<Arc<Block>> {
        let by_revision = self.0.by_revision.lock();
        let entries = by_revision.get(&selection.revision)?.iter();
        let mut equal = entries.filter(|(other, _)| other == selection);
        equal.find_map(|(_, block)| block.upgrade())
    }

    pub(super) fn add(
        &self,
        selection: Selection,
        encoded: Vec<u8>,
        sizes: Vec<usize>,
        memory: Share,
    ) -> Arc<Block> {
        let revision = selection.revision;
        let block = Arc::new(Block {
            encoded,
            sizes,
            revision,
            blocks: self.0.clone(),
            _memory: memory,
        });
        let entry = (selection, Arc::downgrade(&block));
        let mut by_revision = self.0.by_revision.lock();
        by_revision.entry(revision).or_default().push(entry);
        drop(by_revision);
        self.0.added.send_replace(());
        block
    }

    /// Waits for `bytes` in which to read `revision`. Gives up with None when another stream adds a
    /// block of that revision, which may be the one that is needed.
    pub(super) fn memory_for(
        &self,
        revision: i64,
        bytes: usize,
    ) -> LocalBoxFuture<'static, Option<Share>> {
        let (shared, mut added) = (self.clone(), self.0.added.subscribe());
        let (known, memory) = (self.count(revision), self.0.pool.take(bytes));
        let is_added = async move {
            while added.changed().await.is_ok() && shared.count(revision) <= known {}
        };
        let first = async move {
            tokio::select! {
                biased;
                () = is_added => None,
                memory = memory => Some(memory),
            }
        };
        first.boxed_local()
    }

    fn count(&self, revision: i64) -> usize {
        let by_revision = self.0.by_revision.lock();
        by_revision.get(&revision).map_or(0, Vec::len)
    }
}

impl Block {
    /// The encoded events. They keep the block alive.
    pub(super) fn bytes(self: &Arc<Self>) -> Bytes {
        struct Encoded(Arc<Block>);
        impl AsRef<[u8]> for Encoded {
            fn as_ref(&self) -> &[u8] {
                &self.0.encoded
            }
        }
        Bytes::from_owner(Encoded(self.clone()))
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        let mut by_revision = self.blocks.by_revision.lock();
        let entries = by_revision.entry(self.revision).or_default();
        entries.retain(|(_, block)| block.strong_count() > 0);
        if entries.is_empty() {
            by_revision.remove(&self.revision);
        }
    }
}
