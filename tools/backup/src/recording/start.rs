//! Finds where to record: after the end of the newest chain if the source can continue there, or else in a new chain.

use keystead_client::Kind;
use keystead_feed::{Feed, FeedError};
use keystead_proto::replication::Batch;
use tokio::time::sleep;

use super::Backup;
use super::queue::{advanced, checked};
use super::snapshots::{ATTEMPT_INTERVAL, SnapshotFile};
use crate::error::{Error, Problem};
use crate::layout::{self, ChainId, Folder, Head, Piece, clusters, folders};
use crate::storage::{Storage, is_refusal};
use crate::time::Time;

/// A chain, and the feed that continues it.
pub(super) struct Start {
    pub folder: Folder,
    pub head: Head,
    pub feed: Feed,
    /// The batch with which the feed has proved that it continues an existing chain.
    pub batch: Option<Batch>,
    /// The first snapshot of a new chain.
    pub file: Option<SnapshotFile>,
}

/// Tries until it succeeds. `broken` is the chain that has just ended; without one, a refusal is an error in the
/// configuration and is returned.
pub(super) async fn find(backup: &Backup, broken: Option<Folder>) -> Result<Start, Error> {
    loop {
        let error = match try_to_find(backup, broken).await {
            Ok(Some(start)) => return Ok(start),
            Ok(None) => continue,
            Err(error) => error,
        };
        let is_refused = match &error {
            Error::OtherCluster { .. } | Error::Problem(Problem::Newer { .. }) => {
                return Err(error);
            }
            Error::Cluster(error) => {
                matches!(error.kind, Kind::Unauthenticated | Kind::PermissionDenied)
            }
            Error::Feed(FeedError::Unreachable(_) | FeedError::NeedsSnapshot(_)) => false,
            Error::Storage(error) => is_refusal(error),
            Error::Feed(_) | Error::Temporary(_) => true,
            _ => false,
        };
        if is_refused && broken.is_none() {
            return Err(error);
        }
        backup.failed("start the backup", &error).await;
        if matches!(error, Error::Feed(FeedError::Save(_) | FeedError::File(_))) {
            sleep(ATTEMPT_INTERVAL).await;
        }
    }
}

/// `None` if the endpoints have changed their cluster meanwhile.
async fn try_to_find(backup: &Backup, broken: Option<Folder>) -> Result<Option<Start>, Error> {
    let storage = &backup.storage;
    let stored = clusters(storage).await?;
    let cluster = backup.source.client().members().await?.header.cluster_id;
    if let Some(&found) = stored.first().filter(|_| !stored.contains(&cluster)) {
        return Err(Error::OtherCluster {
            url: storage.to_string(),
            found,
            cluster,
        });
    }
    let newest = newest_chain(storage, cluster).await?;
    if let Some((folder, head)) = newest.filter(|(folder, _)| Some(*folder) != broken)
        && let Some(start) = resume(backup, folder, head).await?
    {
        return Ok(Some(start));
    }
    let (file, feed) = SnapshotFile::take(&backup.source).await?;
    if file.cluster != cluster {
        return Ok(None);
    }
    let chain = ChainId(fastrand::u32(..));
    tracing::info!(%chain, revision = file.head.mark.revision, "began a chain");
    backup.metrics.chains.inc();
    Ok(Some(Start {
        folder: Folder { cluster, chain },
        head: file.head,
        feed,
        batch: None,
        file: Some(file),
    }))
}

/// The chain with the latest head that is intact.
async fn newest_chain(storage: &Storage, cluster: u64) -> Result<Option<(Folder, Head)>, Error> {
    let mut heads = Vec::new();
    for folder in folders(storage, cluster).await? {
        match layout::read_head(storage, folder).await {
            Ok(head) => heads.push((folder, head)),
            Err(Error::Problem(Problem::Missing(_) | Problem::Damaged { .. })) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(heads.into_iter().max_by_key(|(_, head)| head.current))
}

/// `None` if the source cannot continue the chain.
async fn resume(backup: &Backup, folder: Folder, head: Head) -> Result<Option<Start>, Error> {
    let head = after_last_piece(&backup.storage, folder, head).await?;
    backup.metrics.set_stored(&head);
    // Without a digest, a restored source that has passed the position would be taken for the original.
    if head.cursor.digest == 0 {
        return Ok(None);
    }
    let chain = folder.chain;
    let mut feed = backup.source.follow(head.cursor).await;
    let batch = match feed.next().await.and_then(|it| checked(&head, it)) {
        Err(why @ FeedError::NeedsSnapshot(_)) => {
            tracing::warn!(%chain, %why, "the chain ends");
            return Ok(None);
        }
        batch => batch?,
    };
    tracing::info!(%chain, revision = head.mark.revision, "continuing the chain");
    Ok(Some(Start {
        folder,
        head,
        feed,
        batch: Some(batch),
        file: None,
    }))
}

/// A killed recorder has written some pieces after its last head.
async fn after_last_piece(storage: &Storage, folder: Folder, head: Head) -> Result<Head, Error> {
    let mut later = Vec::new();
    let add = |name: &str, _| later.extend(Piece::parse(name));
    let mark = head.mark.to_string();
    storage.list(&folder.changes(), Some(&mark), add).await?;
    let last = later.iter().max_by_key(|piece| piece.end.order());
    let Some(last) = last.filter(|piece| piece.end.order() > head.mark.order()) else {
        return Ok(head);
    };
    let entries = match layout::read_piece(storage, folder, last).await {
        Err(Error::Problem(Problem::Missing(_) | Problem::Damaged { .. })) => return Ok(head),
        entries => entries?,
    };
    let end = entries.iter().fold(head, |head, entry| {
        advanced(head, &entry.batch, Time(entry.received_ms))
    });
    Ok(Head {
        mark: last.end,
        ..end
    })
}
