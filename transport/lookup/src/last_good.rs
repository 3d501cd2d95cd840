//! Keeps the last good result of each lookup, so that a slow or failed name server does not prevent
//! connections.
//!
//! This is not a cache: a restarted host may have a new address under the same name, so every call
//! asks again. A lookup outlives a caller that gives up, and its result serves the next one.
//!
//! An error of the kind `NotFound` is an answer: the name does not exist, and its last good result
//! is forgotten.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long a lookup may take before callers get the previous result. An election may be waiting
/// for it.
const FRESH_WAIT: Duration = Duration::from_millis(50);
/// The number of names whose results are kept: far more than a cluster has.
const MAX_NAMES: usize = 1024;

/// The results of lookups, by name.
pub struct LastGood<T>(Mutex<BTreeMap<String, Lookup<T>>>);

/// The latest lookup of a name.
#[derive(Clone)]
struct Lookup<T> {
    began: Instant,
    /// Holds the previous result at first, and is closed when the lookup ends.
    result: watch::Receiver<Option<Result<Found<T>, Arc<io::Error>>>>,
}

/// The result of a lookup, or its substitute.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Found<T> {
    /// What the name stands for.
    pub value: T,
    /// The value is that of an earlier lookup, because this one has failed or is still running.
    pub is_fallback: bool,
}

impl<T> Default for LastGood<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone + Send + Sync + 'static> LastGood<T> {
    /// Runs `lookup` as a task, unless one is in progress for `name`, and returns its result. If it
    /// fails or takes longer than 50 ms, returns the last good result instead. Only the first
    /// lookup of a name is awaited to its end.
    ///
    /// # Errors
    /// The name has no good result. The error is that of the latest lookup to end.
    pub async fn get(
        &self,
        name: &str,
        lookup: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        Ok(self.get_within(name, FRESH_WAIT, lookup).await?.value)
    }

    /// Like [`LastGood::get`], but the lookup may take `patience`. It is for callers that would
    /// not notice that an old address now belongs to another service.
    ///
    /// # Errors
    /// See [`LastGood::get`].
    pub async fn get_within(
        &self,
        name: &str,
        patience: Duration,
        lookup: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<Found<T>> {
        let Lookup { began, mut result } = self.start(name, Box::pin(lookup));
        if result.borrow().is_some() {
            let left = patience.saturating_sub(began.elapsed());
            timeout(left, result.changed()).await.ok();
        }
        match result.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(Ok(found))) => Ok(found.clone()),
            Ok(Some(Err(error))) => Err(io::Error::new(error.kind(), error.clone())),
            _ => Err(io::Error::other("the lookup was cancelled")),
        }
    }

    fn start(
        &self,
        name: &str,
        lookup: Pin<Box<dyn Future<Output = io::Result<T>> + Send>>,
    ) -> Lookup<T> {
        let mut lookups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut previous = match lookups.get(name) {
            Some(running) if running.result.has_changed().is_ok() => return running.clone(),
            ended => ended.and_then(|it| it.result.borrow().clone()),
        };
        if let Some(Ok(found)) = &mut previous {
            found.is_fallback = true;
        }
        let has_succeeded = matches!(previous, Some(Ok(_)));
        let (publish, result) = watch::channel(previous);
        tokio::spawn(async move {
            let found = lookup.await.map(|value| Found {
                value,
                is_fallback: false,
            });
            let is_answer = found
                .as_ref()
                .err()
                .is_none_or(|it| it.kind() == io::ErrorKind::NotFound);
            if is_answer || !has_succeeded {
                publish.send_replace(Some(found.map_err(Arc::new)));
            }
        });

        let began = Instant::now();
        let started = Lookup { began, result };
        lookups.insert(name.to_owned(), started.clone());
        if lookups.len() > MAX_NAMES {
            let oldest = lookups.values().map(|it| it.began).min();
            lookups.retain(|_, it| Some(it.began) != oldest);
        }
        started
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const SLOW: Duration = Duration::from_secs(5);
    const FAST: Duration = Duration::from_millis(1);

    async fn get(known: &LastGood<u8>, takes: Duration, found: Option<u8>) -> Option<u8> {
        let lookup = async move {
            sleep(takes).await;
            found.ok_or_else(|| io::Error::other("no response"))
        };
        known.get("host", lookup).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_result_replaces_the_old_one_and_a_failure_does_not() {
        let known = LastGood::default();
        assert_eq!(get(&known, FAST, None).await, None);
        assert_eq!(get(&known, FAST, Some(1)).await, Some(1));
        assert_eq!(get(&known, FAST, Some(2)).await, Some(2));
        assert_eq!(get(&known, FAST, None).await, Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_lookup_outlives_its_caller_and_delays_only_the_first_result() {
        let (known, began) = (LastGood::default(), Instant::now());
        assert!(timeout(SLOW / 2, get(&known, SLOW, Some(1))).await.is_err());
        assert_eq!(get(&known, SLOW, Some(9)).await, Some(1));
        assert_eq!(get(&known, SLOW, Some(2)).await, Some(1));
        assert_eq!(get(&known, SLOW, Some(9)).await, Some(1));
        assert_eq!(began.elapsed(), SLOW + FRESH_WAIT);
        sleep(SLOW).await;
        assert_eq!(get(&known, SLOW, Some(9)).await, Some(2));
    }
}
