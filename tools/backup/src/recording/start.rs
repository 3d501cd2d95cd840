//! Finds where to record: after the end of the newest chain if the primary can continue there, or
//! else in a new chain.

use keystead_client::{Client, Kind};
use keystead_feed::{
    Ancestry, EarlierHistory, Feed, FeedError, GapReason, NoPrimary, Primary, RolePoller, descends,
};
use keystead_proto::internal::Timeline;
use keystead_proto::replication::Batch;
use tokio::time::{Instant, sleep};

use super::queue::{advanced, checked};
use super::snapshots::{ATTEMPT_INTERVAL, SnapshotFile};
use super::uploader::HEAD_INTERVAL;
use super::{Backup, inspection, is_ahead_of_clock};
use crate::error::{Error, Problem};
use crate::layout::{self, Chain, ChainDir, ChainId, ChunkEnd, FIRST_GENERATION, Head, Label};
use crate::storage::{Storage, is_refusal};
use crate::time::{RunTime, Time};

/// The generation of a chain in format 1 once it is continued. New chains have higher ones.
const UPGRADED_GENERATION: u64 = FIRST_GENERATION - 1;
/// How often the head of another backup agent is read in its interval, to see whether that runs.
const HEAD_POLLS: u32 = 8;

/// The primary, a chain, and the feed that continues it.
pub(super) struct Start {
    pub poller: RolePoller,
    pub primary: Primary,
    /// The highest run time in the backup.
    pub run_time: RunTime,
    pub place: StartingPoint,
}

pub(super) struct StartingPoint {
    pub dir: ChainDir,
    pub label: Label,
    pub head: Head,
    pub feed: Feed,
    /// When the feed was requested. The source may have sent batches from then on.
    pub opened: Instant,
    pub origin: Origin,
}

pub(super) enum Origin {
    /// An existing chain, with the first batch that continues it and the run time of its last head.
    Continued(Batch, Option<RunTime>),
    /// A new chain, with its first snapshot.
    New(SnapshotFile),
}

/// Tries until it succeeds. When the backup agent has just started, a refusal is an error in its
/// configuration and is returned. So is any failure of an agent that is stopping.
pub(super) async fn find(backup: &Backup, client: &Client, is_first: bool) -> Result<Start, Error> {
    loop {
        let error = match try_to_find(backup, client, is_first).await {
            Ok(Some(start)) => return Ok(start),
            Ok(None) => continue,
            Err(error) => error,
        };
        let is_refused = match &error {
            Error::Problem(Problem::Newer { .. }) => return Err(error),
            Error::Cluster(error) => {
                matches!(error.kind, Kind::Unauthenticated | Kind::PermissionDenied)
            }
            Error::Feed(FeedError::Unreachable(_) | FeedError::NeedsSnapshot(_)) => false,
            Error::Storage(error) => is_refusal(error),
            Error::OtherCluster { .. } | Error::OtherRecorder(_) | Error::Encrypted(_) => true,
            Error::Feed(_) | Error::Temporary(_) => true,
            _ => false,
        };
        if is_refused && is_first {
            return Err(error);
        }
        if *backup.is_stopping.borrow() {
            return Err(Error::Unread(error.to_string()));
        }
        backup.failed("start the backup", &error).await;
        if let Error::Feed(FeedError::Save(_) | FeedError::File(_)) | Error::OtherRecorder(_) =
            error
        {
            sleep(ATTEMPT_INTERVAL).await;
        }
    }
}

/// `None` if the endpoints have changed their cluster meanwhile.
async fn try_to_find(
    backup: &Backup,
    client: &Client,
    is_first: bool,
) -> Result<Option<Start>, Error> {
    let storage = &backup.storage;
    let chains = inspection::begun_chains(storage).await?;
    let newest = match chains.iter().max_by_key(|it| it.rank()) {
        Some(chain) => Some((chain, end_of(storage, chain).await?)),
        None => None,
    };
    if let Some((chain, Some(head))) = newest.filter(|_| is_first && backup.metrics.is_blank()) {
        let coverage = inspection::coverage(storage, chain.dir, head).await?;
        if inspection::is_restorable(coverage) && !is_ahead_of_clock(&head) {
            backup.metrics.set_found(chain.dir, head);
        }
    }
    let poller = RolePoller::start(client)?;
    let known = newest.and_then(|(chain, _)| chain.label.timeline.as_ref());
    let primary = poller.primary(known).await.map_err(|error| match error {
        NoPrimary::Call(error) => Error::Cluster(error),
        other => Error::NoPrimary(other),
    })?;
    let place = match newest {
        Some((chain, head)) => {
            admit(backup, &primary, &chains, chain).await?;
            follow(backup, &primary, &chains, chain, head, is_first).await?
        }
        None => begin(backup, &primary, &chains, None).await?,
    };
    let run_time = chains.iter().map(Chain::last_run_time).max();
    Ok(place.map(|place| Start {
        poller,
        primary,
        run_time: run_time.unwrap_or_default(),
        place,
    }))
}

async fn admit(
    backup: &Backup,
    primary: &Primary,
    all: &[Chain],
    newest: &Chain,
) -> Result<(), Error> {
    let (url, cluster) = (backup.storage.to_string(), primary.cluster_id());
    let is_own = all.iter().any(|chain| chain.dir.cluster == cluster)
        || last_ancestor(all, primary.source.timeline().await?.as_ref()).is_some();
    if !is_own {
        let found = newest.dir.cluster;
        return Err(Error::OtherCluster {
            url,
            found,
            cluster,
        });
    }
    match newest.label.recipients != 0 && backup.options.recipients.is_empty() {
        true => Err(Error::Encrypted(url)),
        false => Ok(()),
    }
}

/// The newest chain that has `timeline` or one of its ancestors.
fn last_ancestor<'a>(all: &'a [Chain], timeline: Option<&Timeline>) -> Option<&'a Chain> {
    let timeline = timeline?;
    let ancestors = all.iter().filter(|chain| {
        let earlier = chain.timeline();
        earlier.id == timeline.id || descends(timeline, Some(&earlier))
    });
    ancestors.max_by_key(|chain| chain.rank())
}

/// Continues the newest chain, which ends at `head`, or begins the next one.
async fn follow(
    backup: &Backup,
    primary: &Primary,
    all: &[Chain],
    chain: &Chain,
    head: Option<Head>,
    is_first: bool,
) -> Result<Option<StartingPoint>, Error> {
    let (dir, has_same_recipients) = (chain.dir, has_same_recipients(backup, chain));
    let is_continuable = has_same_recipients
        && chain.has_snapshot()
        && !(is_first && lacks_end(&backup.storage, dir, head).await?);
    let gap = match resume(primary, chain, head).await {
        // A backup agent that has just started first reads what it has missed, and then ends a
        // chain whose times are in the future.
        Ok(place) if is_continuable && (is_first || !is_ahead_of_clock(&place.head)) => {
            tracing::info!(chain = %dir.chain, revision = place.head.mark.revision, "continuing the chain");
            return Ok(Some(place));
        }
        Ok(_) => None,
        Err(FeedError::NeedsSnapshot(why)) => {
            tracing::warn!(chain = %dir.chain, %why, "the chain ends");
            Some(why)
        }
        Err(error) => return Err(error.into()),
    };
    let earlier = EarlierHistory {
        cursor: head.map(|it| it.cursor).unwrap_or_default(),
        revision: head.map_or(0, |it| it.mark.revision),
        timeline: chain.label.timeline.clone(),
        gap,
    };
    begin(backup, primary, all, Some((chain, earlier))).await
}

/// Whether the chain is a copy that lacks its last changes. Continuing it would turn them into a gap.
async fn lacks_end(storage: &Storage, dir: ChainDir, head: Option<Head>) -> Result<bool, Error> {
    let Some(head) = head else {
        return Ok(false);
    };
    if inspection::is_restorable(inspection::coverage(storage, dir, head).await?) {
        return Ok(false);
    }
    let mut chain = Chain::list(storage, dir).await?;
    chain.allow_for_copy(storage).await?;
    Ok(chain.uncopied.is_some())
}

/// A chain has one set of keys, so that any one of them restores it.
fn has_same_recipients(backup: &Backup, chain: &Chain) -> bool {
    chain.label.recipients == backup.options.recipients.checksum()
}

async fn resume(
    primary: &Primary,
    chain: &Chain,
    head: Option<Head>,
) -> Result<StartingPoint, FeedError> {
    // Without a digest, a restored source that has passed the position would be taken for the
    // original.
    let head = head.filter(|it| it.cursor.digest != 0);
    let head = head.ok_or_else(|| GapReason::Log("its end is not known".to_owned()))?;
    if head.cursor.by_revision != primary.is_etcd() || chain.dir.cluster != primary.cluster_id() {
        return Err(GapReason::OtherCluster.into());
    }
    let opened = Instant::now();
    let mut feed = primary.source.follow(head.cursor).await;
    let batch = checked(&head, feed.next().await?)?;
    // A source gets its timeline from the first feed after an upgrade or a restore.
    let timeline = chain.label.timeline.as_ref().filter(|it| it.id != 0);
    if timeline.is_some_and(|it| Some(it) != batch.timeline.as_ref()) {
        return Err(GapReason::Restored.into());
    }
    Ok(StartingPoint {
        dir: chain.dir,
        label: Label {
            generation: chain.label.generation.max(UPGRADED_GENERATION),
            timeline: batch.timeline.clone(),
            ..chain.label
        },
        head,
        feed,
        opened,
        origin: Origin::Continued(batch, chain.heads.last().copied()),
    })
}

async fn begin(
    backup: &Backup,
    primary: &Primary,
    all: &[Chain],
    after: Option<(&Chain, EarlierHistory)>,
) -> Result<Option<StartingPoint>, Error> {
    let opened = Instant::now();
    let (file, feed) = SnapshotFile::take(&primary.source).await?;
    let cluster = file.snapshot.cluster_id;
    if cluster != primary.cluster_id() {
        return Ok(None);
    }
    let history = file.snapshot.timeline.as_ref().map(|it| it.history);
    let mut label = Label {
        generation: FIRST_GENERATION,
        history: history.unwrap_or(0),
        timeline: file.snapshot.timeline.clone(),
        recipients: backup.options.recipients.checksum(),
    };
    if let Some((chain, earlier)) = after {
        let ancestry = Ancestry::of(&file.snapshot, &file.path(), &earlier).await?;
        let is_sure = ancestry == Ancestry::Continues && has_same_recipients(backup, chain);
        if !is_sure && has_running_agent(&backup.storage, chain.dir).await? {
            return Err(Error::OtherRecorder(backup.storage.to_string()));
        }
        label.generation = label.generation.max(chain.label.generation + 1);
        label.history = match (last_ancestor(all, label.timeline.as_ref()), ancestry) {
            (Some(ancestor), _) => ancestor.label.history,
            (None, Ancestry::Continues | Ancestry::Unknown) => chain.label.history,
            (None, Ancestry::Other) => {
                tracing::warn!(chain = %chain.dir.chain, "the cluster's history differs from that of the last chain");
                history.unwrap_or_else(|| fastrand::u64(1..))
            }
        };
    }
    let chain = ChainId(fastrand::u32(..));
    tracing::info!(%chain, revision = file.snapshot.revision, "began a chain");
    backup.metrics.chains.add(1);
    Ok(Some(StartingPoint {
        dir: ChainDir { cluster, chain },
        label,
        head: file.head(),
        feed,
        opened,
        origin: Origin::New(file),
    }))
}

/// Whether another backup agent still works on the chain. One that is just leaving it writes one
/// more head.
pub(super) async fn has_running_agent(storage: &Storage, dir: ChainDir) -> Result<bool, Error> {
    let last_head = async || {
        let (heads, last) = layout::read_heads(storage, dir).await?;
        let interval = last.ok().and_then(|it| it.idle_interval);
        Ok::<_, Error>((heads.last().copied(), interval.unwrap_or(HEAD_INTERVAL)))
    };
    let (mut latest, mut interval) = last_head().await?;
    let (mut since, mut advances) = (Instant::now(), 0);
    tracing::info!(chain = %dir.chain, "waiting to see whether another backup agent records the chain");
    while advances < 2 && since.elapsed() < interval * 3 / 2 {
        sleep(interval / HEAD_POLLS).await;
        let (now, next_interval) = last_head().await?;
        if now > latest {
            (latest, since, advances) = (now, Instant::now(), advances + 1);
            interval = next_interval;
        }
    }
    Ok(advances == 2)
}

/// A killed backup agent has written some chunks after its last head. `None` if the chain has no
/// intact head.
async fn end_of(storage: &Storage, chain: &Chain) -> Result<Option<Head>, Error> {
    let (dir, Ok(head)) = (chain.dir, chain.head.clone()) else {
        return Ok(None);
    };
    let later = layout::list_chunks(storage, dir, Some(head.mark)).await?;
    let later = later.iter().map(|(chunk, _)| chunk);
    let last = later.max_by_key(|chunk| chunk.end.order());
    let Some(last) = last.filter(|chunk| chunk.end.order() > head.mark.order()) else {
        return Ok(Some(head));
    };
    Ok(Some(
        match layout::read_end(storage, &dir.chunk(last)).await {
            Ok(ChunkEnd::Head(end)) => end,
            Ok(ChunkEnd::After(entries)) => Head {
                mark: last.end,
                ..entries.iter().fold(head, |head, entry| {
                    advanced(head, &entry.batch, Time(entry.received_ms))
                })
            },
            Err(Error::Problem(Problem::Missing(_) | Problem::Damaged { .. })) => head,
            Err(error) => return Err(error),
        },
    ))
}
