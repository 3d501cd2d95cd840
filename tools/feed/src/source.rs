//! A cluster that is backed up or followed: its snapshots, and the feeds that continue them.

use std::path::Path;
use std::time::Duration;

use keystead_client::relay::{Relay, StreamEndpoint, save_snapshot_with_authors};
use keystead_client::{self as client, CallOptions, Client};
use keystead_proto::internal::{Cursor, Timeline};
use keystead_server::snapshot::{EndState, read_end_state};

use crate::error::FeedError;
use crate::feed::Feed;
use crate::history::{self, History};
use crate::log::Log;
use crate::task::Task;

/// How long to wait for a part of a snapshot. Keystead writes the whole file before it sends the
/// first one.
const PART_LIMIT: Duration = Duration::from_secs(1800);

/// A Keystead or etcd cluster. Cheap to clone.
#[derive(Clone)]
pub struct Source {
    client: Client,
}

/// How the changes of a source are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// From Keystead's log, which has every change in its exact order.
    Log,
    /// With etcd's API. Keys are exact; leases without keys and compactions come a second or two
    /// late.
    History,
}

/// A snapshot that was saved.
#[derive(Clone, Debug, PartialEq)]
pub struct Snapshot {
    /// The position in the source's change stream that the snapshot file corresponds to.
    pub cursor: Cursor,
    /// The file's revision.
    pub revision: i64,
    /// The cluster id in the source's response headers.
    pub cluster_id: u64,
    /// The source's timeline, if it has one.
    pub timeline: Option<Timeline>,
}

impl Source {
    /// Uses the client's endpoints, certificates and password. Its namespace does not apply.
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    /// The client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Asks the source how its changes can be read.
    ///
    /// # Errors
    /// [`FeedError::Unreachable`] and [`FeedError::Refused`].
    pub async fn kind(&self) -> Result<Kind, FeedError> {
        let log = Log::at_end(self.relay(), self.endpoints()).await?;
        Ok(log.map_or(Kind::History, |_| Kind::Log))
    }

    /// The source's timeline. A restored cluster reports none in its status until this call or a
    /// feed has completed it.
    ///
    /// # Errors
    /// [`FeedError::Unreachable`] and [`FeedError::Refused`].
    pub async fn timeline(&self) -> Result<Option<Timeline>, FeedError> {
        let log = Log::at_end(self.relay(), self.endpoints()).await?;
        Ok(log.and_then(|log| log.timeline()))
    }

    /// The changes after a cursor that a snapshot or a batch of this source gave. The first batch
    /// connects.
    pub async fn follow(&self, after: Cursor) -> Feed {
        let pacer = self.relay().pacer();
        match after.by_revision {
            true => Feed::of_history(History::after(self.relay(), after), pacer),
            false => Feed::of_log(Log::after(self.relay(), self.endpoints(), after), pacer),
        }
    }

    /// Saves and checks a snapshot in `file`, and returns the feed that continues exactly after it.
    /// A Keystead member retains its log for the feed from before the snapshot on.
    ///
    /// # Errors
    /// Every [`FeedError`]. The file may exist then, but must not be used.
    pub async fn snapshot(&self, file: &Path) -> Result<(Snapshot, Feed), FeedError> {
        match Log::at_end(self.relay(), self.endpoints()).await? {
            Some(log) => self.snapshot_of_log(log, file).await,
            None => self.snapshot_of_history(file).await,
        }
    }

    async fn snapshot_of_log(
        &self,
        mut log: Log,
        file: &Path,
    ) -> Result<(Snapshot, Feed), FeedError> {
        let stream = log.stream().expect("the log was just opened");
        let end_state = self.save(file, stream.endpoint()).await?;
        let (cursor, cluster_id) = log.seek(end_state.position, end_state.revision).await?;
        let snapshot = Snapshot {
            cursor,
            revision: end_state.revision,
            cluster_id,
            timeline: log.timeline(),
        };
        Ok((snapshot, Feed::of_log(log, self.relay().pacer())))
    }

    async fn snapshot_of_history(&self, file: &Path) -> Result<(Snapshot, Feed), FeedError> {
        let relay = self.relay();
        // The stream carries no watch. It lets `save` detect a change of the connection.
        let stream = relay.watch().await?;
        let cluster_id = history::cluster_id(&relay).await?;
        let end_state = self.save(file, stream.endpoint()).await?;
        let history = History::after_snapshot(relay, cluster_id, &end_state);
        let snapshot = Snapshot {
            cursor: history.cursor(),
            revision: end_state.revision,
            cluster_id,
            timeline: None,
        };
        Ok((snapshot, Feed::of_history(history, self.relay().pacer())))
    }

    /// Saves a snapshot of the member at `endpoint`. A file does not name its cluster, and other
    /// endpoints may lead to another one, such as a standby.
    async fn save<A>(
        &self,
        file: &Path,
        endpoint: StreamEndpoint<'_, A>,
    ) -> Result<EndState, FeedError> {
        let client = self.client.with_deadline(PART_LIMIT);
        let mut is_same_member = None;
        let saving = save_snapshot_with_authors(&client, file, |_| {
            is_same_member.get_or_insert_with(|| endpoint.is_current());
        });
        saving.await.map_err(|error| match error.kind {
            client::Kind::File | client::Kind::Corrupt => FeedError::Save(error),
            _ => error.into(),
        })?;
        if is_same_member != Some(true) {
            let problem = "the connection changed while the snapshot began";
            return Err(endpoint.unavailable(problem).into());
        }
        let file = file.to_owned();
        Ok(Task::spawn_blocking(move || read_end_state(&file))
            .result()
            .await?)
    }

    /// A member that knows no leader refuses the relay's calls at once. Their responses may wait
    /// behind a large message.
    fn relay(&self) -> Relay {
        let options = CallOptions {
            requires_leader: true,
            ..self.client.call_options()
        };
        Relay::new(&self.client.with_options(options).timing_silence(), None)
    }

    fn endpoints(&self) -> usize {
        self.client.endpoints().len()
    }
}
