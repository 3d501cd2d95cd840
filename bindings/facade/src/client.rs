//! The client. It keeps its connect options, so that a forked child can open a connection of its
//! own.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{CallOptions, ClientBuilder, ConnectionStatus};

use crate::call::Call;
use crate::connect::above_zero;
use crate::error::Result;
use crate::fork::OnePerProcess;
use crate::view::{CachedClient, Origin, View};

/// How long `close` waits while leases are revoked.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(1);

/// A client of one cluster. Clones share its connections.
///
/// It may be used from any thread. In a forked child the client opens a new connection with its
/// first call. Locks, sessions and watches stay with the parent process; the child cannot use them.
#[derive(Clone)]
pub struct Client(pub(crate) Arc<View>);

impl Client {
    /// Creates a client. It connects at once if `eagerly` is true, otherwise with its first call.
    ///
    /// # Errors
    /// See [`client::Client::connect`].
    pub fn open(builder: ClientBuilder, eagerly: bool) -> Call<Client> {
        Call::new(async move {
            let opened = Client::new(builder);
            let client = opened.0.origin.get()?;
            if eagerly {
                client.ready().await?;
            }
            Ok(opened)
        })
    }

    fn new(builder: ClientBuilder) -> Client {
        Client(Arc::new(View {
            namespace: Bytes::new(),
            call: builder.options().call,
            starts_offline: false,
            cached: CachedClient::empty(),
            origin: Arc::new(Origin {
                builder,
                closed: AtomicBool::new(false),
                cached: CachedClient::empty(),
                blocking: OnePerProcess::new(),
            }),
        }))
    }

    /// Connects now instead of with the first call, unless the client starts offline.
    ///
    /// # Errors
    /// `Unavailable`: no endpoint responded.
    pub fn connect(&self) -> Call<()> {
        let starts_offline = self.0.starts_offline;
        self.call(move |client| async move {
            match starts_offline {
                true => Ok(()),
                false => client.ready().await,
            }
        })
    }

    /// Creates a call of [`client::Client::ready_within`].
    pub fn ready(&self, timeout: Duration) -> Call<()> {
        match above_zero(timeout, "timeout") {
            Ok(timeout) => {
                self.call(move |client| async move { client.ready_within(timeout).await })
            }
            Err(refused) => Call::failed(refused.into()),
        }
    }

    /// The same client, limited to the keys that start with `prefix` within the current namespace.
    pub fn namespace(&self, prefix: &[u8]) -> Client {
        let namespace = [&self.0.namespace, prefix].concat().into();
        self.view(namespace, self.0.call)
    }

    /// The same client with other call options.
    pub fn with_options(&self, call: CallOptions) -> Client {
        self.view(self.0.namespace.clone(), call)
    }

    /// The same client, with or without [`client::Client::with_offline_start`].
    pub fn with_offline_start(&self, starts_offline: bool) -> Client {
        Client(Arc::new(View {
            origin: self.0.origin.clone(),
            namespace: self.0.namespace.clone(),
            call: self.0.call,
            starts_offline,
            cached: CachedClient::empty(),
        }))
    }

    fn view(&self, namespace: Bytes, call: CallOptions) -> Client {
        Client(Arc::new(View {
            origin: self.0.origin.clone(),
            namespace,
            call,
            starts_offline: self.0.starts_offline,
            cached: CachedClient::empty(),
        }))
    }

    /// The prefix that the server sees before this client's keys.
    pub fn key_prefix(&self) -> Vec<u8> {
        [
            &self.0.origin.builder.options().namespace[..],
            &self.0.namespace[..],
        ]
        .concat()
    }

    /// The client's call options.
    pub fn call_options(&self) -> CallOptions {
        self.0.call
    }

    /// The endpoints that the client was created with.
    pub fn endpoints(&self) -> &[String] {
        &self.0.origin.builder.options().endpoints
    }

    /// A client of one endpoint only. It has its own connection and otherwise the same options.
    ///
    /// # Errors
    /// `InvalidArgument`: the endpoint is not a valid URL.
    pub fn at(&self, endpoint: String) -> Call<Client> {
        let builder = self.0.origin.builder.clone().at(endpoint);
        let (namespace, call) = (self.0.namespace.clone(), self.0.call);
        let starts_offline = self.0.starts_offline;
        Call::new(async move {
            let there = Client::new(builder).with_offline_start(starts_offline);
            there.0.origin.get()?;
            Ok(there.view(namespace, call))
        })
    }

    /// See [`client::Client::connection_status`]. A forked child has a state and counts of its own.
    ///
    /// # Errors
    /// `Closed`: the client was closed.
    pub fn connection_status(&self) -> Result<ConnectionStatus> {
        Ok(self.get()?.connection_status())
    }

    /// Whether the client was closed.
    pub fn is_closed(&self) -> bool {
        self.0.origin.closed.load(Ordering::Relaxed)
    }

    /// Closes the client. Revokes the leases of its sessions, which takes one second at most. Later
    /// calls fail with `Closed`. Closing it again does nothing.
    pub fn close(&self) -> Call<()> {
        let origin = self.0.origin.clone();
        Call::new(async move {
            if origin.closed.swap(true, Ordering::Relaxed) {
                return Ok(());
            }
            let cached = origin.cached.load_full();
            if let Some(client) = cached.as_ref().and_then(|cached| cached.get()) {
                // A lease that could not be revoked expires.
                let _ = tokio::time::timeout(REVOKE_TIMEOUT, client.shutdown()).await;
                client.close();
            }
            origin.blocking.with(|runtime| runtime.close());
            Ok(())
        })
    }

    /// Creates a call that runs `verb` on this process's client.
    pub(crate) fn call<T: Send + 'static, F>(
        &self,
        verb: impl FnOnce(client::Client) -> F + Send + 'static,
    ) -> Call<T>
    where
        F: Future<Output = client::Result<T>> + Send,
    {
        let this = self.clone();
        Call::new(async move { Ok(verb(this.get()?).await?) })
    }

    /// Makes a call of a client method that sends a single request.
    pub(crate) fn request<T: Send + 'static, F>(
        &self,
        verb: impl FnOnce(client::Client) -> F + Send + 'static,
    ) -> Call<T>
    where
        F: Future<Output = client::Result<T>> + Send,
    {
        Call::request(&self.0, |client| async move { Ok(verb(client).await?) })
    }

    /// The client of this process.
    pub(crate) fn get(&self) -> Result<client::Client> {
        self.0.get()
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("endpoints", &self.endpoints())
            .field("namespace", &self.0.namespace)
            .finish_non_exhaustive()
    }
}
