//! Stores the queue's changes as chunks, and keeps the chain's head current.
//!
//! An idle source produces no chunks. The head then records until when the last chunk reflects the
//! source's state. The head is written after the chunks, so it also reveals a missing last chunk.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::Backup;
use super::merger::Collector;
use super::queue::{Queue, UploadState};
use crate::layout::{self, HeadObject};
use crate::time::RunTime;

/// How often a head is written.
pub(super) const HEAD_INTERVAL: Duration = Duration::from_secs(4);
/// The same while the agent saves requests. The next change is still stored at once.
const IDLE_HEAD_INTERVAL: Duration = Duration::from_secs(60);

/// Returns when the queue is closed, and everything is stored with the first snapshot.
pub(super) async fn upload(backup: &Backup, queue: &Queue, collector: Collector) {
    let reporting = async {
        let report = |state: &UploadState| {
            backup.metrics.observe(queue.dir, state);
            false
        };
        queue.wait_until(report).await;
    };
    tokio::select! {
        () = write_all(backup, queue, collector) => {}
        () = reporting => {}
    }
    queue.read(|state| backup.metrics.observe(queue.dir, state));
}

async fn write_all(backup: &Backup, queue: &Queue, mut collector: Collector) {
    let (mut last_chunk, mut next_head) = (None::<Instant>, Instant::now());
    while !queue.read(|state| state.is_closed && state.is_empty()) {
        let has_work = queue.wait_until(|state| state.is_closed || !state.is_empty());
        if timeout_at(next_head, has_work).await.is_ok() {
            if let Some(last) = last_chunk {
                let is_due = queue.wait_until(|state| state.is_closed || state.fills_a_chunk());
                let _ = timeout_at(last + backup.options.write_interval, is_due).await;
            }
            last_chunk = Some(Instant::now());
            write_chunk(backup, queue, &mut collector).await;
            next_head = next_head.min(Instant::now() + HEAD_INTERVAL);
        }
        collector.complete_if_old();
        if Instant::now() >= next_head {
            let interval = match queue.read(|state| state.has_snapshot) {
                true => write_head(backup, queue).await,
                false => HEAD_INTERVAL,
            };
            next_head = Instant::now() + interval;
        }
    }
    collector.finish();
    queue.wait_until(|state| state.has_snapshot).await;
    write_head(backup, queue).await;
}

async fn write_chunk(backup: &Backup, queue: &Queue, collector: &mut Collector) {
    let Some((chunk, end, content)) = queue.read(UploadState::next_chunk) else {
        return;
    };
    let (name, recipients) = (queue.dir.chunk(&chunk), &backup.options.recipients);
    let write = || {
        layout::write(
            &backup.storage,
            recipients,
            &name,
            content.clone(),
            Some(&end),
        )
    };
    backup.write("store changes", write).await;
    queue.remove(content.len());
    collector.add(chunk, end, content);
}

/// Writes a new head. Returns the time until the next one.
pub(super) async fn write_head(backup: &Backup, queue: &Queue) -> Duration {
    let (head, before) = queue.read(|state| (state.stored.head, state.last_head));
    let is_idle = queue.read(|state| backup.saves_requests(state));
    let object = HeadObject {
        head,
        label: queue.label.clone(),
        idle_interval: is_idle.then_some(IDLE_HEAD_INTERVAL),
        is_running: queue.read(|state| !state.is_closed),
    };
    let unused = RunTime(before.map_or(0, |it| it.0 + 1));
    let now = queue.run_time().max(unused);
    let name = queue.dir.head(now);
    let write = || layout::write_head(&backup.storage, &name, &object);
    backup.write("store the chain's head", write).await;
    queue.set_last_head(now);
    object.idle_interval.unwrap_or(HEAD_INTERVAL)
}
