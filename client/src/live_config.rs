//! A live configuration: the parsed value of one key, which a cache keeps current.
//!
//! The parser and the callback are the application's code, so they run on its runtime and never on
//! the I/O thread. A parser's message may quote a secret, so it is returned but never logged.

use std::fmt::{self, Display};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::cache::Cache;
use crate::cache::subscription::{CacheNotice, Subscription};
use crate::client::Client;
use crate::engine::watch::notice::EventKind;
use crate::types::error::{Code, Error, Kind, Result};
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;

/// After this, `error` reports a change that has not been handled. No sound parser or callback
/// takes as long, even on a busy machine.
const STALL_LIMIT: Duration = Duration::from_secs(10);

type Parser<T> = Box<dyn FnMut(&[u8]) -> Result<T, String> + Send>;
type Callback<T> = Box<dyn FnMut(&T) + Send>;

/// The parsed value of one key, which follows every change. An invalid or deleted value is logged
/// once, and the last good one stays. Clones share the same value. It ends with its client, with
/// [`LiveConfig::close`], or when the last clone is dropped.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// #[derive(serde::Deserialize)]
/// struct Config { workers: u32 }
///
/// let config = client
///     .config("config/app.json", |json| serde_json::from_slice::<Config>(json))
///     .with_default(Config { workers: 1 })
///     .on_change(|config| println!("now {} workers", config.workers))
///     .await?;
/// println!("{} workers", config.current().workers);
/// # Ok(())
/// # }
/// ```
#[must_use = "dropping the last clone ends the updates"]
pub struct LiveConfig<T> {
    state: Arc<Mutex<State<T>>>,
    cache: Arc<ClosedOnDrop>,
    changes: Arc<Subscription>,
}

struct State<T> {
    current: Arc<T>,
    /// Why the stored value is not `current`.
    rejection: Option<Error>,
}

/// A subscription keeps its cache alive, so the handles and the task each close it when they end.
struct ClosedOnDrop(Cache);

impl Drop for ClosedOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The options of a [`LiveConfig`]. Awaiting it loads the first value.
#[must_use = "it does nothing until it is awaited"]
pub struct LiveConfigBuilder<T> {
    client: Client,
    reader: Reader<T>,
    default: Option<T>,
    on_change: Option<Callback<T>>,
}

impl Client {
    /// Follows one key as a typed value. Await the result to get the [`LiveConfig`].
    ///
    /// `parse` runs once for each new value, on the Tokio runtime that awaits the result. It rejects
    /// a value by returning an error or by panicking.
    ///
    /// # Errors
    /// Without [a default](LiveConfigBuilder::with_default), `NotFound`: the key does not exist.
    /// `InvalidArgument`: `parse` rejected its value. `Unavailable`: the client
    /// [starts offline](Client::with_offline_start). See also [`Client::cache`].
    pub fn config<T, E: Display>(
        &self,
        key: impl Into<Bytes>,
        mut parse: impl FnMut(&[u8]) -> Result<T, E> + Send + 'static,
    ) -> LiveConfigBuilder<T> {
        LiveConfigBuilder {
            client: self.clone(),
            reader: Reader {
                key: key.into(),
                parse: Box::new(move |value| parse(value).map_err(|it| it.to_string())),
                last: None,
            },
            default: None,
            on_change: None,
        }
    }
}

impl<T: Send + Sync + 'static> LiveConfigBuilder<T> {
    /// Sets the value to use until the key has a valid one.
    pub fn with_default(mut self, default: T) -> Self {
        self.default = Some(default);
        self
    }

    /// Calls `callback` whenever a new value has replaced the first or a later one. The next change
    /// waits for it, so it must not block.
    pub fn on_change(mut self, callback: impl FnMut(&T) + Send + 'static) -> Self {
        self.on_change = Some(Box::new(callback));
        self
    }

    async fn open(mut self) -> Result<LiveConfig<T>> {
        let key = self.reader.key.clone();
        let cache = self.client.cache(KeyRange::key(key.clone())).await?;
        let changes = Arc::new(cache.subscribe());
        // The first notice has the key, except after an offline start.
        let first = changes.take()?.and_then(|it| self.reader.read(it));
        let (current, rejection) = match (first, self.default) {
            (Some(Ok(value)), _) => (value, None),
            (Some(Err(error)), Some(default)) => {
                log_rejection(&key, &error);
                (default, Some(error))
            }
            (Some(Err(error)), None) => return Err(error),
            (None, Some(default)) => (default, None),
            (None, None) => return Err(not_loaded(&key)),
        };

        let current = Arc::new(current);
        let state = Arc::new(Mutex::new(State { current, rejection }));
        let updater = Updater {
            reader: self.reader,
            on_change: self.on_change,
            state: state.clone(),
            _cache: ClosedOnDrop(cache.clone()),
        };
        tokio::spawn(updater.run(changes.clone()));
        let cache = Arc::new(ClosedOnDrop(cache));
        Ok(LiveConfig {
            state,
            cache,
            changes,
        })
    }
}

impl<T: Send + Sync + 'static> IntoFuture for LiveConfigBuilder<T> {
    type Output = Result<LiveConfig<T>>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open())
    }
}

impl<T> LiveConfig<T> {
    /// The last good value, also during an outage and after the end. Makes no call to the server.
    pub fn current(&self) -> Arc<T> {
        self.state.lock().current.clone()
    }

    /// Why [`LiveConfig::current`] may differ from the stored value: `InvalidArgument` with the
    /// parser's message, `NotFound`, or the [cache's error](Cache::error). `DeadlineExceeded`: a
    /// change has not been handled for 10 s, because the parser or the callback blocks, or their
    /// runtime does not run. Makes no call to the server.
    pub fn error(&self) -> Option<Error> {
        let stale = self.cache.0.error().or_else(|| self.stall());
        stale.or_else(|| self.state.lock().rejection.clone())
    }

    fn stall(&self) -> Option<Error> {
        (self.changes.behind_for() >= STALL_LIMIT).then(|| {
            let key = String::from_utf8_lossy(&self.cache.0.keys().key);
            let message = format!(
                "the configuration {key:?} is not updated: its parser or callback blocks, or the \
                 Tokio runtime that opened it does not run"
            );
            Error::local(Kind::DeadlineExceeded, Code::DeadlineExceeded, message)
        })
    }

    /// Ends the updates of all clones. Closing it again has no effect. Never waits.
    pub fn close(&self) {
        self.cache.0.close();
    }
}

/// Parses the values that a subscription returns.
struct Reader<T> {
    key: Bytes,
    parse: Parser<T>,
    /// The last value that was read, which is `Some(None)` for a missing key.
    last: Option<Option<Bytes>>,
}

impl<T> Reader<T> {
    /// `None` if the value has not changed.
    fn read(&mut self, notice: CacheNotice) -> Option<Result<T>> {
        let kv = match notice {
            CacheNotice::State(mut view) => view.kvs.pop(),
            CacheNotice::Changes { mut events, .. } => {
                let event = events.pop()?;
                (event.kind == EventKind::Put).then_some(event.kv)
            }
        };
        let value = kv.map(|it| it.value);
        if self.last.as_ref() == Some(&value) {
            return None;
        }
        self.last = Some(value.clone());

        let key = String::from_utf8_lossy(&self.key);
        let Some(value) = value else {
            let message = format!("the configuration {key:?} does not exist");
            return Some(Err(Error::local(Kind::NotFound, Code::NotFound, message)));
        };
        let parsed = catch_unwind(AssertUnwindSafe(|| (self.parse)(&value)));
        let parsed = parsed.unwrap_or_else(|_| Err("its parser panicked".to_owned()));
        let invalid = |why| Error::invalid(format!("the configuration {key:?} is invalid: {why}"));
        Some(parsed.map_err(invalid))
    }
}

/// The task that applies the changes.
struct Updater<T> {
    reader: Reader<T>,
    on_change: Option<Callback<T>>,
    state: Arc<Mutex<State<T>>>,
    /// If the application's runtime drops the task, [`LiveConfig::error`] must report that.
    _cache: ClosedOnDrop,
}

impl<T> Updater<T> {
    async fn run(mut self, changes: Arc<Subscription>) {
        while let Ok(Some(notice)) = changes.next().await {
            match self.reader.read(notice) {
                Some(Ok(value)) => self.accept(Arc::new(value)),
                Some(Err(error)) => {
                    log_rejection(&self.reader.key, &error);
                    self.state.lock().rejection = Some(error);
                }
                None => {}
            }
        }
    }

    fn accept(&mut self, value: Arc<T>) {
        *self.state.lock() = State {
            current: value.clone(),
            rejection: None,
        };
        if let Some(callback) = &mut self.on_change
            && catch_unwind(AssertUnwindSafe(|| callback(&value))).is_err()
        {
            mistake!(key = ?self.reader.key, "the callback of a configuration panicked");
        }
    }
}

fn log_rejection(key: &[u8], error: &Error) {
    let key = String::from_utf8_lossy(key);
    let problem = match error.kind {
        Kind::NotFound => "does not exist",
        _ => "is invalid",
    };
    mistake!("the configuration {key:?} {problem}; keeping the current value");
}

fn not_loaded(key: &[u8]) -> Error {
    let key = String::from_utf8_lossy(key);
    let message =
        format!("the configuration {key:?} has no default, and the cluster is unavailable");
    Error {
        retryable: true,
        ..Error::local(Kind::Unavailable, Code::Unavailable, message)
    }
}

impl<T> Clone for LiveConfig<T> {
    fn clone(&self) -> Self {
        LiveConfig {
            state: self.state.clone(),
            cache: self.cache.clone(),
            changes: self.changes.clone(),
        }
    }
}

impl<T> fmt::Debug for LiveConfig<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveConfig")
            .field("key", &self.cache.0.keys().key)
            .finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for LiveConfigBuilder<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveConfigBuilder")
            .field("key", &self.reader.key)
            .finish_non_exhaustive()
    }
}
