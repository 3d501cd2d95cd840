//! The consumer's side of a feed: one batch at a time. The client decides where and when to
//! continue after an error.

use keystead_client::relay::Pacer;
use keystead_proto::replication::Batch;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::cursor::end;
use crate::error::{FeedError, MAX_TOKEN_RENEWALS};
use crate::history::History;
use crate::log::Log;
use crate::task::Task;

/// The changes of a source after a cursor. It reads ahead only as far as HTTP/2's window allows.
pub struct Feed {
    /// The reader, while no task has it.
    idle: Option<Reader>,
    reading: Option<Task<(Reader, Result<Batch, FeedError>)>>,
    /// A batch that looks complete but lacks the result of a refresh. It is returned together with
    /// the next one.
    outdated: Option<Batch>,
    refresh: watch::Sender<()>,
    pacer: Pacer,
    paused_until: Option<Instant>,
}

enum Reader {
    Log(Box<Log>),
    /// With the requests for a refresh.
    History(Box<History>, watch::Receiver<()>),
}

impl Feed {
    pub(crate) fn of_log(log: Log, pacer: Pacer) -> Self {
        Self::new(Reader::Log(Box::new(log)), watch::Sender::new(()), pacer)
    }

    pub(crate) fn of_history(history: History, pacer: Pacer) -> Self {
        let (refresh, requests) = watch::channel(());
        Self::new(Reader::History(Box::new(history), requests), refresh, pacer)
    }

    fn new(reader: Reader, refresh: watch::Sender<()>, pacer: Pacer) -> Self {
        Self {
            idle: Some(reader),
            reading: None,
            outdated: None,
            refresh,
            pacer,
            paused_until: None,
        }
    }

    /// The next batch, which begins exactly where the last one ended. It has about a megabyte at
    /// most, but always whole log entries or revisions. While the source has a quorum, a batch
    /// comes about once a second even without changes. No batch is lost when the future is dropped.
    ///
    /// # Errors
    /// See [`FeedError`]. The next call tries again, after a pause if errors repeat.
    pub async fn next(&mut self) -> Result<Batch, FeedError> {
        loop {
            if let Some(reader) = self.idle.take() {
                self.reading = Some(Task::spawn(reader.read_after(self.paused_until.take())));
            }
            let reading = self.reading.as_mut();
            let (reader, read) = reading.expect("a task has the reader").result().await;
            let is_refreshing = reader.is_refreshing();
            self.idle = Some(reader);
            let mut batch = read.inspect_err(|_| self.paused_until = self.pacer.failed())?;
            if let Some(mut earlier) = self.outdated.take() {
                earlier.changes.append(&mut batch.changes);
                (batch.after, batch.changes) = (earlier.after, earlier.changes);
            }
            if !is_refreshing || end(&batch).position < batch.source_position {
                return Ok(batch);
            }
            self.outdated = Some(batch);
        }
    }

    /// Makes a feed of a [history](crate::Kind::History) ask its source again. The next batch that
    /// ends at its `source_position` then has the keys, leases and compaction that the source had
    /// after this call, and the users have not changed. This works while the source has an alarm. A
    /// feed of a log is always exact, and ignores it.
    pub fn refresh(&mut self) {
        self.refresh.send_replace(());
    }
}

impl Reader {
    async fn read_after(mut self, pause_end: Option<Instant>) -> (Self, Result<Batch, FeedError>) {
        if let Some(end) = pause_end {
            sleep_until(end).await;
        }
        let mut renewals = 0;
        loop {
            let read = match &mut self {
                Self::Log(log) => log.next().await,
                Self::History(history, refresh) => history.next(refresh).await,
            };
            match read {
                Err(error) if error.is_stale_token() && renewals < MAX_TOKEN_RENEWALS => {
                    renewals += 1
                }
                read => return (self, read),
            }
        }
    }

    fn is_refreshing(&self) -> bool {
        match self {
            Self::Log(_) => false,
            Self::History(history, refresh) => {
                history.is_refreshing() || refresh.has_changed().unwrap_or(false)
            }
        }
    }
}
