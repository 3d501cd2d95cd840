//! Reads the history of a server without the History service, by a watch that begins in the past.

use std::ops::RangeInclusive;
use std::time::Duration;

use keystead_client::relay::Relay;
use keystead_client::{Client, KeyRange, Range, Scan};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use keystead_proto::history::Change;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::{Instant, timeout};

use crate::error::Error;

/// A server ignores a request for progress while the watch is behind, so it is repeated after this
/// time.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// A watch of rare keys sends nothing while the server reads through its history.
const SILENCE_LIMIT: Duration = Duration::from_secs(60);

/// Calls `each` for the changes, oldest first. Returns the revision of a compaction that has
/// removed some.
pub(crate) async fn replay(
    client: &Client,
    keys: &KeyRange,
    revisions: RangeInclusive<i64>,
    serializable: bool,
    mut each: impl FnMut(Change),
) -> Result<Option<i64>, Error> {
    let count = Range {
        count_only: true,
        serializable,
        ..Range::new(keys.clone())
    };
    let newest = client.range(count).await?.header.revision;
    let wanted = (*revisions.start()).max(1)..=newest.min(*revisions.end());
    let (mut next, mut compacted) = (*wanted.start(), None);
    while let Some(revision) = watch(client, keys, &mut next, *wanted.end(), &mut each).await? {
        let mut kept = Vec::new();
        let mut scanner = client.scan(Scan {
            revision,
            serializable,
            ..Scan::new(keys.clone())
        });
        while let Some(kv) = scanner.next().await? {
            if (next..revision).contains(&kv.mod_revision) && wanted.contains(&kv.mod_revision) {
                kept.push(change(&kv));
            }
        }
        kept.sort_by_key(|change| change.revision);
        kept.into_iter().for_each(&mut each);
        (next, compacted) = (revision, Some(revision));
    }
    Ok(compacted)
}

/// Watches from `next` to `last`, and advances `next`. Returns the revision of a compaction that
/// has ended the watch.
async fn watch(
    client: &Client,
    keys: &KeyRange,
    next: &mut i64,
    last: i64,
    each: &mut impl FnMut(Change),
) -> Result<Option<i64>, Error> {
    if *next > last {
        return Ok(None);
    }
    let mut stream = Relay::new(client, None).watch().await?;
    stream.send(&request(RequestUnion::CreateRequest(WatchCreateRequest {
        key: keys.key.clone(),
        range_end: keys.end.clone(),
        start_revision: *next,
        ..WatchCreateRequest::default()
    })));
    let (began, mut is_created) = (Instant::now(), false);
    while *next <= last {
        let Ok(response) = timeout(PROGRESS_INTERVAL, stream.response()).await else {
            if stream.silent_since(began).elapsed() > SILENCE_LIMIT {
                return Err(Error::Silent);
            }
            if is_created {
                stream.send(&request(RequestUnion::ProgressRequest(
                    WatchProgressRequest {},
                )));
            }
            continue;
        };
        let response = response?.ok_or(Error::Silent)?;
        if response.compact_revision > 0 {
            return Ok(Some(response.compact_revision));
        }
        if response.canceled {
            return Err(stream.cancellation(&response).into());
        }
        is_created = true;
        if response.events.is_empty() && !response.created {
            *next = (*next).max(response.header.map_or(0, |it| it.revision) + 1);
        }
        for kv in response.events.iter().filter_map(|event| event.kv.as_ref()) {
            *next = kv.mod_revision + 1;
            if kv.mod_revision <= last {
                each(change(kv));
            }
        }
    }
    Ok(None)
}

fn request(request: RequestUnion) -> WatchRequest {
    WatchRequest {
        request_union: Some(request),
    }
}

fn change(kv: &KeyValue) -> Change {
    Change {
        revision: kv.mod_revision,
        // A slice would keep the whole response in memory.
        key: kv.key.to_vec().into(),
        deleted: kv.version == 0,
        create_revision: kv.create_revision,
        version: kv.version,
        lease: kv.lease,
        value_bytes: kv.value.len() as u64,
        ..Change::default()
    }
}
