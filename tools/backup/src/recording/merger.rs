//! Replaces many small chunks with one, so that a week of changes takes thousands of objects
//! instead of one for each second.
//!
//! An agent merges only the chunks that it has stored itself, from their content in memory. So it
//! needs no private key and no agreement with other agents, and the result is an ordinary chunk.
//! Chunks may overlap, so the chain is valid after every step. The retention removes the originals
//! after a grace period.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::Backup;
use super::queue::{CHUNK_BYTES, Queue};
use crate::error::{Error, Problem};
use crate::layout::{self, Chunk, Head};

/// A chunk in every second of a week gives 2,400 merged ones.
pub(super) const MOST_CHUNKS: usize = 256;
/// Fewer chunks are not worth a second upload: they are either rare or large.
pub(super) const FEWEST_CHUNKS: usize = 16;
/// A chunk expires as a whole, so it spans at most this time, or a quarter of the retention period.
const LONGEST_SPAN: Duration = Duration::from_secs(3600);
/// How long merging may delay a stop, or the switch to another primary.
const FINAL_MERGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Collects the chunks that the uploader has stored into groups.
pub(super) struct Collector {
    group: Option<Group>,
    longest_span: Duration,
    complete: mpsc::Sender<Group>,
}

/// Consecutive chunks, with their content and the end of the chain after them.
struct Group {
    chunks: Vec<Chunk>,
    content: Vec<Bytes>,
    size_bytes: usize,
    end: Head,
    began: Instant,
}

/// Returns a collector, and the future that merges its groups until it is dropped.
pub(super) fn start(backup: &Backup, queue: &Queue) -> (Collector, impl Future<Output = ()>) {
    let (complete, groups) = mpsc::channel(1);
    let collector = Collector {
        group: None,
        longest_span: LONGEST_SPAN.min(backup.period.get() / 4),
        complete,
    };
    (collector, merge_all(backup, queue, groups))
}

impl Collector {
    /// Adds the next chunk, after which the chain ends at `end`.
    pub(super) fn add(&mut self, chunk: Chunk, end: Head, content: Vec<Bytes>) {
        let size_bytes = content.iter().map(Bytes::len).sum::<usize>();
        self.complete_if(|it| it.size_bytes + size_bytes > CHUNK_BYTES);
        self.complete_if_old();

        let group = self.group.get_or_insert_with(|| Group {
            chunks: Vec::new(),
            content: Vec::new(),
            size_bytes: 0,
            end,
            began: Instant::now(),
        });
        group.chunks.push(chunk);
        group.content.extend(content);
        group.size_bytes += size_bytes;
        group.end = end;
        self.complete_if(|it| it.chunks.len() == MOST_CHUNKS);
    }

    pub(super) fn complete_if_old(&mut self) {
        let longest_span = self.longest_span;
        self.complete_if(|it| it.began.elapsed() >= longest_span);
    }

    pub(super) fn finish(mut self) {
        self.complete_if(|_| true);
    }

    /// New changes never wait for a merge: if the storage is too slow, the group stays unmerged.
    fn complete_if(&mut self, condition: impl FnOnce(&mut Group) -> bool) {
        if let Some(group) = self.group.take_if(condition)
            && group.chunks.len() >= FEWEST_CHUNKS
            && self.complete.try_send(group).is_err()
        {
            tracing::warn!("skipped a merge of chunks, because earlier ones have not finished");
        }
    }
}

async fn merge_all(backup: &Backup, queue: &Queue, mut groups: mpsc::Receiver<Group>) {
    let merging = async {
        while let Some(group) = groups.recv().await {
            if let Err(error) = merge(backup, queue, group).await {
                backup.report("merge chunks", &error);
            }
        }
    };
    let overdue = async {
        queue.wait_until(|it| it.is_closed && it.is_empty()).await;
        sleep(FINAL_MERGE_TIMEOUT).await;
    };
    tokio::select! {
        () = merging => {}
        () = overdue => {}
    }
}

async fn merge(backup: &Backup, queue: &Queue, group: Group) -> Result<(), Error> {
    let (storage, recipients) = (&backup.storage, &backup.options.recipients);
    let (after, end) = (group.chunks[0].after, group.end.mark);
    let name = queue.dir.chunk(&Chunk { after, end });
    let content = &group.content;
    let write = || {
        layout::write(
            storage,
            recipients,
            &name,
            content.clone(),
            Some(&group.end),
        )
    };
    backup.write("merge chunks", write).await;

    let checked = layout::check(storage, &name).await;
    if let Err(Error::Problem(Problem::Damaged { .. })) = checked
        && let Err(error) = storage.delete(vec![name]).await
    {
        // A bucket may lock its objects for a time. The retention removes them later.
        tracing::debug!(%error, "cannot remove a damaged chunk");
    }
    checked
}
