//! The client, the main type of this crate. Its methods are in the directories alongside this file, one file for each
//! operation.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use crate::channel::{Boxed, Channel, DrivenBy, Rpc};
use crate::error::Result;
use crate::namespace::Namespace;
use crate::once_slots::Slots;
use crate::options::{CallOptions, ConnectOptions};
use crate::process::Process;
use crate::session::shared::Sessions;
use crate::session::task::SessionHandle;
use crate::wait_queue::deletions::QueueWatches;
use crate::wait_queue::idle::IdleQueues;
use crate::watch::stream::StreamHandles;

/// A client of one cluster. Clones are cheap and share the connection.
///
/// All methods may be called from any number of tasks at once. They need a tokio runtime.
///
/// ```no_run
/// # async fn tour() -> keystead_client::Result<()> {
/// use keystead_client::{Client, ConnectOptions};
///
/// let client = Client::connect(ConnectOptions::new(["http://127.0.0.1:2379"])).await?;
/// client.put("greeting", "hello").await?;
/// let greeting = client.get("greeting").await?;
/// assert_eq!(greeting.map(|kv| kv.value), Some("hello".into()));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    channel: Channel,
    /// The options it was created with.
    connect: Arc<ConnectOptions>,
    namespace: Arc<Namespace>,
    call: CallOptions,
    sessions: Arc<Sessions>,
    watches: Arc<StreamHandles>,
    queue_watches: Arc<QueueWatches>,
    idle_queues: Arc<IdleQueues>,
    slots: Arc<Slots>,
}

impl Client {
    /// Connects to a randomly chosen endpoint, so that many clients spread over the members.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid. `Unavailable`: no endpoint could be reached.
    pub async fn connect(options: ConnectOptions) -> Result<Client> {
        let client = Client::lazy(options)?;
        client.ready().await?;
        Ok(client)
    }

    /// Connects if there is no connection. Otherwise the next call would do so.
    ///
    /// # Errors
    /// `Unavailable`: no endpoint could be reached.
    pub async fn ready(&self) -> Result<()> {
        self.channel.connect(self.call).await
    }

    /// Creates a client without connecting; the first call connects.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid, or there is none.
    pub fn lazy(options: ConnectOptions) -> Result<Client> {
        if options.endpoints.is_empty() {
            // `from_env` cannot report a profile that is unusable.
            ConnectOptions::try_from_env()?;
        }
        let channel = Channel::new(&options)?;
        Ok(Client {
            sessions: Arc::new(Sessions::new(channel.clone(), options.call)),
            watches: Arc::new(StreamHandles::new(&channel, &options)),
            queue_watches: Arc::default(),
            idle_queues: Arc::default(),
            slots: Arc::default(),
            channel,
            namespace: Arc::new(Namespace::new(options.namespace.clone())),
            call: options.call,
            connect: Arc::new(options),
        })
    }

    /// A client with the same options that uses only `endpoint`, to contact a particular member. It has its own
    /// connection, and its first call connects.
    ///
    /// # Errors
    /// `InvalidArgument`: the endpoint is not valid.
    pub fn at(&self, endpoint: impl Into<String>) -> Result<Client> {
        self.among(vec![endpoint.into()])
    }

    /// Like [`Client::at`], for several endpoints.
    pub(crate) fn among(&self, endpoints: Vec<String>) -> Result<Client> {
        let connect = ConnectOptions {
            endpoints,
            sync_interval: None,
            ..ConnectOptions::clone(&self.connect)
        };
        Ok(Client {
            namespace: self.namespace.clone(),
            call: self.call,
            ..Client::lazy(connect)?
        })
    }

    /// Replaces the endpoints with the client URLs from the cluster's member list and returns them. With
    /// `ConnectOptions::sync_interval` this happens periodically.
    ///
    /// # Errors
    /// See [`Client::range`]. The endpoints remain unchanged.
    pub async fn sync_endpoints(&self) -> Result<Vec<String>> {
        self.channel.sync(&self.call).await
    }

    /// The endpoints in the options that the client was created with.
    pub fn endpoints(&self) -> &[String] {
        &self.connect.endpoints
    }

    /// The same client, restricted to keys below `prefix`. Inside a client with a namespace, the prefix is added to
    /// that namespace.
    pub fn namespace(&self, prefix: impl Into<Bytes>) -> Client {
        Client {
            namespace: Arc::new(self.namespace.inner(prefix.into())),
            ..self.clone()
        }
    }

    /// The same client with another deadline for its calls.
    pub fn with_deadline(&self, deadline: Duration) -> Client {
        self.with_options(CallOptions {
            deadline,
            ..self.call
        })
    }

    /// The same client with other options for its calls.
    pub fn with_options(&self, call: CallOptions) -> Client {
        Client {
            call,
            ..self.clone()
        }
    }

    /// The same client for a thread that runs a current-thread runtime only while it waits for a call. Its calls use a
    /// second connection, which that runtime drives.
    ///
    /// Make one call at a time, and only calls for keys and transactions: watches, leases and locks need a runtime that
    /// runs all the time. The connection stays open until the runtime is dropped.
    pub fn for_waiting_thread(self) -> Client {
        Client {
            channel: self.channel.over(DrivenBy::WaitingThread),
            ..self
        }
    }

    /// The options for this client's calls.
    pub fn call_options(&self) -> CallOptions {
        self.call
    }

    /// Closes all sessions of this client and its clones, including those of locks and registrations, and waits until
    /// their leases are revoked. Call it before [`Client::close`], so that other clients need not wait for the leases
    /// to expire. Services are not registered again. An unfinished run of a job is lost, but its lease is left to expire, so
    /// that its work has time to stop before the next run. Queue items that are being acknowledged or returned are
    /// settled first, within the client's deadline.
    ///
    /// # Errors
    /// A lease could not be revoked. The client keeps trying until it is closed; otherwise the lease expires.
    pub async fn end_sessions(&self) -> Result<()> {
        self.sessions.end().await
    }

    /// Closes this client and its clones. Later calls and open watches fail with kind `Closed`. Running calls continue,
    /// and leases of open sessions expire after their TTL: see [`Client::end_sessions`].
    pub fn close(&self) {
        self.channel.close();
        self.watches.close();
    }

    /// The options that the client was created with.
    pub(crate) fn connect_options(&self) -> &ConnectOptions {
        &self.connect
    }

    /// The channel, for calls with their own options and for streams.
    pub(crate) fn channel(&self) -> &Channel {
        &self.channel
    }

    /// The streams of this client's watches.
    pub(crate) fn watches(&self) -> &StreamHandles {
        &self.watches
    }

    /// The watches of the queues in which this client's locks wait.
    pub(crate) fn queue_watches(&self) -> &Arc<QueueWatches> {
        &self.queue_watches
    }

    /// The work queues on which this client's last wait was in vain.
    pub(crate) fn idle_queues(&self) -> &IdleQueues {
        &self.idle_queues
    }

    /// The same client for a task that must not delay the end of the sessions and the watches of queues. It shares only
    /// the connection and the watch streams.
    pub(crate) fn for_background_task(&self) -> Client {
        Client {
            sessions: Arc::new(Sessions::new(self.channel.clone(), self.call)),
            queue_watches: Arc::default(),
            ..self.clone()
        }
    }

    /// The slots that record which `once` transactions have run.
    pub(crate) fn slots(&self) -> &Slots {
        &self.slots
    }

    /// This process, as its locks and registrations describe it.
    pub(crate) fn process(&self) -> Process {
        Process::current(&self.connect.program)
    }

    /// The prefix of all keys.
    pub(crate) fn keys(&self) -> &Namespace {
        &self.namespace
    }

    /// The sessions that clones of this client share.
    pub(crate) fn sessions(&self) -> &Arc<Sessions> {
        &self.sessions
    }

    /// Starts a session that is not shared.
    pub(crate) fn start_session(&self, ttl: Duration) -> Boxed<'_, Result<Arc<SessionHandle>>> {
        self.sessions.start(&self.channel, self.call, ttl)
    }

    /// Makes a unary call with this client's options.
    pub(crate) async fn call<Q: Message, A: Message + Default>(
        &self,
        rpc: &Rpc<Q, A>,
        request: &Q,
    ) -> Result<A> {
        self.channel.call(rpc, request, &self.call).await
    }
}
