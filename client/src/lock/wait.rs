//! Waits for changes to keys, using the client's shared watch stream. It reports only that
//! something changed, so callers read the keys again.

use std::future::poll_fn;
use std::task::Poll;

use bytes::Bytes;

use crate::client::Client;
use crate::engine::watch::notice::{Event, Notice};
use crate::engine::watch::{OnGap, Watch};
use crate::types::error::{Result, lacks_history};
use crate::types::key_range::KeyRange;
use crate::watch::Watcher;

/// Waits until one of `keys` is deleted at `revision` or later. May return early, so callers must
/// check.
///
/// # Errors
/// The server refused the watch, or could not create it within the client's deadline.
pub(crate) async fn until_deleted(client: &Client, keys: KeyRange, revision: i64) -> Result<()> {
    let watch = Watch {
        no_put: true,
        ..from(keys, revision)
    };
    until(client, watch).await
}

/// Like [`until_deleted`], with a watch for each of `keys`.
pub(super) async fn until_any_deleted(
    client: Client,
    keys: Vec<Bytes>,
    revision: i64,
) -> Result<()> {
    let wait = |key| Box::pin(until_deleted(&client, KeyRange::key(key), revision));
    let mut waits = Vec::from_iter(keys.into_iter().map(wait));
    poll_fn(|context| {
        let mut polls = waits.iter_mut().map(|wait| wait.as_mut().poll(context));
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

/// Waits until one of `keys` is written at `revision` or later. May return early, so callers must
/// check.
///
/// # Errors
/// See [`until_deleted`].
pub(crate) async fn until_written(client: &Client, keys: KeyRange, revision: i64) -> Result<()> {
    let watch = Watch {
        no_delete: true,
        ..from(keys, revision)
    };
    until(client, watch).await
}

fn from(keys: KeyRange, revision: i64) -> Watch {
    Watch {
        start_revision: revision,
        on_gap: OnGap::Fail,
        ..Watch::new(keys)
    }
}

async fn until(client: &Client, watch: Watch) -> Result<()> {
    match client.watch_online(watch).await {
        Err(error) if lacks_history(&error) => Ok(()),
        watcher => next_event(&watcher?).await.map(drop),
    }
}

/// `None` if events were lost, so that the caller must read the current keys.
pub(crate) async fn next_event(watcher: &Watcher) -> Result<Option<Event>> {
    loop {
        match watcher.next().await {
            Ok(Some(Notice::Events { mut events, .. })) => return Ok(events.pop()),
            Ok(Some(_)) => {}
            Err(error) if !lacks_history(&error) => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        }
    }
}
