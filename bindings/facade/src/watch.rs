//! Watches and scans, whose results are read in batches.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::{KeyValue, Lag, Notice, Scan, Watch};
use tokio::sync::Mutex;

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::prefetch::{Prefetch, Reservation};

/// A running watch. Dropping the last clone ends it. A forked child cannot use it.
#[derive(Clone)]
pub struct Watcher(Arc<ProcessLocal<(client::Watcher, Arc<Prefetch<Notice>>)>>);

impl Client {
    /// Watches keys. When the call returns, the server has started the watch.
    pub fn watch(&self, watch: Watch) -> Call<Watcher> {
        self.call(|client| async move {
            let parts = (client.watch(watch).await?, Prefetch::new());
            Ok(Watcher(Arc::new(ProcessLocal::new(parts))))
        })
    }
}

impl Watcher {
    /// Waits for the next notices and reserves those that have arrived, up to `most` changes or
    /// slightly more. Cancelling the call loses no notice.
    ///
    /// # Errors
    /// `DeadlineExceeded`: there was no notice within `limit`. If the watch has failed, the error
    /// that ended it, once.
    pub fn next_batch(
        &self,
        most: usize,
        limit: Option<Duration>,
    ) -> Call<Option<Reservation<Notice>>> {
        let this = self.clone();
        Call::new(async move {
            let (watcher, prefetch) = this.0.get().ok_or_else(Error::forked)?;
            let fetch = async { Ok(watcher.next_batch(most).await?) };
            Ok(prefetch.reserve(most, fetch).await)
        })
        .within(limit, |limit| {
            Error::deadline_exceeded(format!("no change within {limit:?}"))
        })
    }

    /// Takes a notice that an earlier batch has left, if there is one.
    ///
    /// # Errors
    /// As for `next_batch`.
    pub fn prefetched(&self) -> Result<Option<Notice>> {
        let (_, prefetch) = self.0.get().ok_or_else(Error::forked)?;
        prefetch.try_take()
    }

    /// Requests a progress notice and returns the store's revision. Another call may be reading the
    /// watch.
    ///
    /// # Errors
    /// See [`client::Watcher::request_progress`].
    pub fn request_progress(&self) -> Call<i64> {
        let this = self.clone();
        Call::new(async move {
            let (watcher, _) = this.0.get().ok_or_else(Error::forked)?;
            Ok(watcher.request_progress().await?)
        })
    }

    /// Cancels the watch and drops the notices that were not read.
    pub fn cancel(&self) {
        if let Some((watcher, prefetch)) = self.0.get() {
            watcher.cancel();
            prefetch.cancel();
        }
    }

    /// How far the watch is behind the server. `None` in a forked child.
    pub fn lag(&self) -> Option<Lag> {
        self.0.get().map(|(watcher, _)| watcher.lag())
    }
}

impl fmt::Debug for Watcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watcher")
    }
}

/// A running scan. Once it has begun, a forked child cannot use it.
#[derive(Clone)]
pub struct Scanner {
    client: Client,
    scan: Scan,
    begun: Arc<ProcessLocal<Mutex<Option<client::Scanner>>>>,
    prefetch: Arc<Prefetch<Vec<KeyValue>>>,
}

impl Scanner {
    pub(crate) fn new(client: Client, scan: Scan) -> Scanner {
        Scanner {
            client,
            scan,
            begun: Arc::new(ProcessLocal::new(Mutex::new(None))),
            prefetch: Prefetch::new(),
        }
    }

    /// Reads the next page and reserves it. Cancelling the call loses no page.
    ///
    /// # Errors
    /// See [`client::Scanner::next_batch`].
    pub fn next_batch(&self) -> Call<Option<Reservation<Vec<KeyValue>>>> {
        let this = self.clone();
        Call::new(async move {
            let mut begun = this.begun.get().ok_or_else(Error::forked)?.lock().await;
            let scanner = match &mut *begun {
                Some(scanner) => scanner,
                none => none.insert(this.client.get()?.scan(this.scan.clone())),
            };
            let fetch = async { Ok(scanner.next_batch().await?.map(|page| vec![page])) };
            Ok(this.prefetch.reserve(1, fetch).await)
        })
    }
}
