//! What stands behind a client: its options, and the connection of this process, which a forked
//! child opens anew.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;
use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{CallOptions, ClientBuilder};

use crate::blocking::BlockingRuntime;
use crate::error::{Error, Result};
use crate::fork::{OnePerProcess, ProcessLocal};
use crate::runtime;

/// A client with its own namespace and call options.
pub(crate) struct View {
    pub(crate) origin: Arc<Origin>,
    pub(crate) namespace: Bytes,
    pub(crate) call: CallOptions,
    pub(crate) starts_offline: bool,
    pub(crate) cached: CachedClient,
}

/// What all views of a client share.
pub(crate) struct Origin {
    pub(crate) builder: ClientBuilder,
    pub(crate) closed: AtomicBool,
    pub(crate) cached: CachedClient,
    pub(crate) blocking: OnePerProcess<Arc<BlockingRuntime>>,
}

/// The connection of this process, opened when it is first needed.
pub(crate) type CachedClient = ArcSwapOption<ProcessLocal<client::Client>>;

impl View {
    /// The runtime for requests that run on the thread that waits for them.
    pub(crate) fn blocking_runtime(&self) -> Arc<BlockingRuntime> {
        self.origin.blocking.with(Arc::clone)
    }

    /// The client of this process.
    pub(crate) fn get(&self) -> Result<client::Client> {
        let View {
            origin,
            namespace,
            call,
            starts_offline,
            cached,
        } = self;
        if origin.closed.load(Ordering::Relaxed) {
            return Err(Error::closed());
        }
        if let Some(client) = cached.load().as_ref().and_then(|cached| cached.get()) {
            return Ok(client.clone());
        }
        let client = origin.get()?.namespace(namespace.clone());
        let mut client = client.with_options(*call);
        if *starts_offline {
            client = client.with_offline_start();
        }
        cached.store(Some(Arc::new(ProcessLocal::new(client.clone()))));
        Ok(client)
    }
}

impl Origin {
    pub(crate) fn get(&self) -> Result<client::Client> {
        let before = self.cached.load_full();
        if let Some(client) = before.as_ref().and_then(|cached| cached.get()) {
            return Ok(client.clone());
        }
        let executor = runtime::current()?.executor.clone();
        let client = self.builder.clone().executor(executor).lazy()?;
        // Another thread may have been faster.
        self.cached
            .compare_and_swap(&before, Some(Arc::new(ProcessLocal::new(client))));
        self.get()
    }
}
