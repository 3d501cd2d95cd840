//! The feed of a Keystead cluster: the applied entries of its log, from any member.

use keystead_client::relay::{Relay, RelayedChanges};
use keystead_client::{Code, Error};
use keystead_proto::internal::{Cursor, Timeline};
use keystead_proto::replication::{Batch, ChangesRequest};

use crate::cursor::end;
use crate::error::{FeedError, GapReason, MAX_TOKEN_RENEWALS};
use crate::idle_timeout::IDLE_TIMEOUT;

/// Reads the log after a cursor.
pub(crate) struct Log {
    relay: Relay,
    /// How many members to ask before a snapshot is needed, because their logs begin at different
    /// positions.
    endpoints: usize,
    cursor: Cursor,
    /// The source's revision at the cursor, if it is known.
    revision: Option<i64>,
    stream: Option<RelayedChanges>,
    /// A batch that begins at the cursor and was not returned yet.
    unread: Option<Batch>,
}

impl Log {
    pub(crate) fn after(relay: Relay, endpoints: usize, cursor: Cursor) -> Self {
        Self {
            relay,
            endpoints,
            cursor,
            revision: None,
            stream: None,
            unread: None,
        }
    }

    /// Opens the log at its end. From then on, the member retains it. `None` if the source does not
    /// offer its log.
    pub(crate) async fn at_end(relay: Relay, endpoints: usize) -> Result<Option<Self>, FeedError> {
        let mut log = Self::after(relay, endpoints, Cursor::default());
        let (mut asked, mut renewals) = (1, 0);
        let first = loop {
            match log.receive(None).await.map_err(FeedError::from) {
                Ok(first) => break first,
                Err(FeedError::Unsupported(_)) => return Ok(None),
                Err(error) if error.is_stale_token() && renewals < MAX_TOKEN_RENEWALS => {
                    renewals += 1
                }
                // A standby among the endpoints refuses the call, and the client then moves to the
                // next one.
                Err(FeedError::Unreachable(error))
                    if asked < endpoints && !error.endpoint.is_empty() =>
                {
                    asked += 1;
                }
                Err(error) => return Err(error),
            }
        };
        log.cursor = first.after.unwrap_or_default();
        log.unread = Some(first);
        Ok(Some(log))
    }

    pub(crate) fn stream(&self) -> Option<&RelayedChanges> {
        self.stream.as_ref()
    }

    /// The timeline at the position that [`seek`](Self::seek) has found.
    pub(crate) fn timeline(&self) -> Option<Timeline> {
        self.unread.as_ref()?.timeline.clone()
    }

    /// Continues at `position`, where the source had `revision`. Returns the cursor there and the
    /// source's cluster id.
    pub(crate) async fn seek(
        &mut self,
        position: u64,
        revision: i64,
    ) -> Result<(Cursor, u64), FeedError> {
        // A snapshot has only what is on disk, so it may end before the stream began.
        if position < self.cursor.position {
            (self.stream, self.unread) = (None, None);
            (self.cursor.position, self.cursor.digest) = (position, 0);
        }
        let mut batch = self.read().await?;
        while end(&batch).position < position {
            self.cursor = end(&batch);
            batch = self.read().await?;
        }
        let later = batch.changes.partition_point(|it| it.position <= position);
        let later = batch.changes.split_off(later);
        (self.cursor, self.revision) = (end(&batch), Some(revision));
        let cluster_id = batch.cluster_id;
        batch.changes = later;
        self.unread = Some(batch);
        Ok((self.cursor, cluster_id))
    }

    pub(crate) async fn next(&mut self) -> Result<Batch, FeedError> {
        let mut batch = self.read().await?;
        // The member adds the digest if the cursor has none, but consumers compare whole cursors.
        batch.after = Some(self.cursor);
        let is_complete = end(&batch).position == batch.source_position;
        let has_records = batch.changes.iter().any(|it| !it.records.is_empty());
        let unchanged = self.revision.filter(|_| !has_records);
        // Two restored clusters begin with equal entries, so until their first write only the
        // revision tells them apart.
        if is_complete && unchanged.is_some_and(|revision| revision != batch.source_revision) {
            self.stream = None;
            return Err(GapReason::Restored.into());
        }
        self.revision = is_complete.then_some(batch.source_revision).or(unchanged);
        self.cursor = end(&batch);
        Ok(batch)
    }

    /// The batch after the cursor, from any member that has it.
    async fn read(&mut self) -> Result<Batch, FeedError> {
        if let Some(batch) = self.unread.take() {
            return Ok(batch);
        }
        self.stream.take_if(RelayedChanges::is_replaced);
        let mut asked = 1;
        loop {
            let error = match self.receive(Some(self.cursor)).await {
                Ok(batch) => return Ok(batch),
                Err(error) => error,
            };
            match gap(&error) {
                Some(why) if why != GapReason::Restored && asked < self.endpoints => asked += 1,
                Some(why) => return Err(why.into()),
                None => return Err(error.into()),
            }
        }
    }

    /// The next batch of the stream, which is first opened at `after` if necessary. An error closes
    /// the stream.
    async fn receive(&mut self, after: Option<Cursor>) -> Result<Batch, Error> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                self.relay
                    .changes(&ChangesRequest {
                        after,
                        identify: true,
                    })
                    .await?
            }
        };
        let problem = match stream.batch_within(IDLE_TIMEOUT).await {
            Some(Ok(Some(batch))) => {
                self.stream = Some(stream);
                return Ok(batch);
            }
            Some(Err(error)) => {
                if after.is_some() && gap(&error).is_some() {
                    stream.endpoint().eject();
                }
                return Err(error);
            }
            Some(Ok(None)) => "the member closed the change stream",
            None => "the member has stopped sending its changes",
        };
        stream.endpoint().eject();
        Err(stream.endpoint().unavailable(problem))
    }
}

/// Why the member that gave this response cannot continue. `None` for other errors.
fn gap(error: &Error) -> Option<GapReason> {
    match error.code {
        Code::OutOfRange if error.message.contains("was restored") => Some(GapReason::Restored),
        Code::OutOfRange if error.message.contains("another cluster") => {
            Some(GapReason::OtherCluster)
        }
        Code::OutOfRange => Some(GapReason::Log(error.message.clone())),
        Code::Unimplemented => Some(GapReason::NoLog),
        _ => None,
    }
}
