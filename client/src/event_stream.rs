//! `Stream` for everything that yields events. The sources do not implement it themselves, because
//! `StreamExt::next` would then replace their own `next` in some callers, with another result type.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_core::{FusedStream, Stream};
use keystead_proto::mvccpb::KeyValue;

use crate::cache::subscription::{CacheNotice, Subscription};
use crate::election::observe::{LeaderEvent, Observer};
use crate::engine::channel::Boxed;
use crate::engine::watch::notice::Notice;
use crate::kv::scan::Scanner;
use crate::maintenance::snapshot::Snapshot;
use crate::registry::endpoint::Endpoint;
use crate::registry::resolver::Resolver;
use crate::types::error::Result;
use crate::watch::Watcher;

/// A [`Stream`] that owns its source, such as a [`Watcher`]. It ends with the source, or after its
/// first error.
///
/// ```no_run
/// # async fn example(watcher: keystead_client::Watcher) -> keystead_client::Result<()> {
/// use futures::TryStreamExt;
///
/// let mut notices = watcher.into_stream();
/// while let Some(notice) = notices.try_next().await? {
///     println!("{notice:?}");
/// }
/// # Ok(())
/// # }
/// ```
#[must_use = "a stream does nothing unless it is polled"]
pub struct EventStream<T>(Option<Boxed<'static, Step<T>>>);

/// An item, and the rest of its stream.
type Step<T> = Result<Option<(T, EventStream<T>)>>;

impl<T> EventStream<T> {
    fn new(step: impl Future<Output = Step<T>> + Send + 'static) -> EventStream<T> {
        EventStream(Some(Box::pin(step)))
    }
}

impl<T> Stream for EventStream<T> {
    type Item = Result<T>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<T>>> {
        let Some(step) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let (item, rest) = match ready!(step.as_mut().poll(context)) {
            Ok(Some((item, rest))) => (Some(Ok(item)), rest.0),
            end => (end.err().map(Err), None),
        };
        self.0 = rest;
        Poll::Ready(item)
    }
}

impl<T> FusedStream for EventStream<T> {
    fn is_terminated(&self) -> bool {
        self.0.is_none()
    }
}

impl<T> fmt::Debug for EventStream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream").finish_non_exhaustive()
    }
}

impl Watcher {
    /// The results of [`Watcher::next`] as a stream.
    pub fn into_stream(self) -> EventStream<Notice> {
        EventStream::new(async move { Ok(self.next().await?.map(|it| (it, self.into_stream()))) })
    }
}

impl Subscription {
    /// The results of [`Subscription::next`] as a stream.
    pub fn into_stream(self) -> EventStream<CacheNotice> {
        EventStream::new(async move { Ok(self.next().await?.map(|it| (it, self.into_stream()))) })
    }
}

impl Observer {
    /// The results of [`Observer::next`] as a stream.
    pub fn into_stream(mut self) -> EventStream<LeaderEvent> {
        EventStream::new(async move { Ok(Some((self.next().await?, self.into_stream()))) })
    }
}

impl Scanner {
    /// The results of [`Scanner::next`] as a stream.
    pub fn into_stream(mut self) -> EventStream<KeyValue> {
        EventStream::new(async move { Ok(self.next().await?.map(|it| (it, self.into_stream()))) })
    }
}

impl Snapshot {
    /// The results of [`Snapshot::next`] as a stream.
    pub fn into_stream(mut self) -> EventStream<Bytes> {
        EventStream::new(async move { Ok(self.next().await?.map(|it| (it, self.into_stream()))) })
    }
}

impl Resolver {
    /// The current endpoints, and then the result of each [`Resolver::changed`], as a stream.
    pub fn into_stream(self) -> EventStream<Arc<[Endpoint]>> {
        self.stream_after(None)
    }

    fn stream_after(self, seen: Option<Arc<[Endpoint]>>) -> EventStream<Arc<[Endpoint]>> {
        EventStream::new(async move {
            let endpoints = match seen {
                Some(seen) => self.changed(&seen).await?,
                None => self.endpoints()?,
            };
            Ok(Some((
                endpoints.clone(),
                self.stream_after(Some(endpoints)),
            )))
        })
    }
}
