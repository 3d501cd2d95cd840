//! Waits until what a rendering has read has changed, and the changes have settled.

use std::future::pending;
use std::time::Duration;

use futures::future::try_join_all;
use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use keystead_client::{Client, KeyRange, Notice, OnGap, Watch, Watcher};
use tokio::time::{sleep, timeout};

/// Changes that never pause delay a rendering by at most this many times the time to settle.
const MAX_SETTLE_PERIODS: u32 = 4;
/// The pause after a watch has broken. It keeps a cluster that refuses watches from being read in a
/// loop.
const BROKEN_PAUSE: Duration = Duration::from_millis(500);

/// Returns when a key of `ranges` has changed since `revision` and then none has for `settle`. It
/// also returns if a watch breaks, for whatever cause: the next rendering reads everything again,
/// and so misses nothing.
pub(crate) async fn settled(
    client: &Client,
    ranges: Vec<KeyRange>,
    revision: i64,
    settle: Duration,
) {
    if ranges.is_empty() {
        return pending().await;
    }
    let watches = ranges.into_iter().map(|keys| {
        client.watch(Watch {
            start_revision: revision + 1,
            on_gap: OnGap::Fail,
            ..Watch::new(keys)
        })
    });
    let watchers = try_join_all(watches).await.unwrap_or_default();
    let mut notices = SelectAll::from_iter(watchers.into_iter().map(is_change));
    if notices.next().await != Some(true) {
        return sleep(BROKEN_PAUSE).await;
    }
    let quiet = async { while timeout(settle, notices.next()).await == Ok(Some(true)) {} };
    let _ = timeout(settle.saturating_mul(MAX_SETTLE_PERIODS), quiet).await;
}

/// For each notice of a watch, whether it reports changed keys. The stream never ends, so that a
/// broken watch shows.
fn is_change(watcher: Watcher) -> BoxStream<'static, bool> {
    let notices = stream::unfold(watcher, |watcher| async move {
        let notice = watcher.next().await;
        Some((matches!(notice, Ok(Some(Notice::Events { .. }))), watcher))
    });
    notices.boxed()
}
