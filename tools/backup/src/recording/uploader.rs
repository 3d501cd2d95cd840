//! Stores the queue's changes as pieces, and keeps the chain's head current.
//!
//! An idle source makes no pieces. Its head then tells up to which time the last piece is the source's state. The head
//! follows the pieces, so it also shows that a last piece is missing.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::Backup;
use super::queue::{Queue, State};
use crate::layout::{self, Head};

/// How often the head is replaced, if it has changed.
const HEAD_INTERVAL: Duration = Duration::from_secs(4);

/// Returns when the queue is closed, and everything is stored with the first snapshot.
pub(super) async fn upload(backup: &Backup, queue: &Queue) {
    let reporting = async {
        let report = |state: &State| {
            backup.metrics.observe(state);
            false
        };
        queue.wait_until(report).await;
    };
    tokio::select! {
        () = write_all(backup, queue) => {}
        () = reporting => {}
    }
    queue.read(|state| backup.metrics.observe(state));
}

async fn write_all(backup: &Backup, queue: &Queue) {
    let (mut last_piece, mut next_head) = (None::<Instant>, Instant::now() + HEAD_INTERVAL);
    let mut written = None;
    while !queue.read(|state| state.is_closed && state.is_empty()) {
        let has_work = queue.wait_until(|state| state.is_closed || !state.is_empty());
        if timeout_at(next_head, has_work).await.is_ok() {
            if let Some(last) = last_piece {
                let is_due = queue.wait_until(|state| state.is_closed || state.fills_a_piece());
                let _ = timeout_at(last + backup.options.write_interval, is_due).await;
            }
            last_piece = Some(Instant::now());
            write_piece(backup, queue).await;
        }
        if Instant::now() >= next_head {
            write_head(backup, queue, &mut written).await;
            next_head = Instant::now() + HEAD_INTERVAL;
        }
    }
    queue.wait_until(|state| state.has_snapshot).await;
    write_head(backup, queue, &mut written).await;
}

async fn write_piece(backup: &Backup, queue: &Queue) {
    let Some((piece, content)) = queue.read(State::next_piece) else {
        return;
    };
    let name = queue.folder.piece(&piece);
    let write = || layout::write(&backup.storage, &name, &content);
    backup.write("store changes", write).await;
    queue.remove(content.len());
}

async fn write_head(backup: &Backup, queue: &Queue, written: &mut Option<Head>) {
    let head = queue.read(|state| state.has_snapshot.then_some(state.stored));
    if let Some(head) = head.filter(|head| Some(*head) != *written) {
        let write = || layout::write_head(&backup.storage, queue.folder, &head);
        backup.write("store the chain's head", write).await;
        *written = Some(head);
    }
}
