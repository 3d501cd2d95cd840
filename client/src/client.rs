//! The client, the main type of this crate. Its methods are in the directories alongside this file,
//! one file for each operation.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::Instant;

use crate::background::Tasks;
use crate::config::options::CallOptions;
use crate::config::settings::{BulkDeadline, Settings};
use crate::engine::channel::{Boxed, Channel, Rpc};
use crate::engine::session::shared::Sessions;
use crate::engine::session::task::SessionHandle;
use crate::engine::wait_queue::deletions::QueueWatches;
use crate::engine::wait_queue::shared::SharedStates;
use crate::engine::watch::stream::StreamHandles;
use crate::process::Process;
use crate::types::connection_status::ConnectionStatus;
use crate::types::deadline;
use crate::types::error::{Code, Error, Kind, Result};
use crate::types::mutex::Mutex;
use crate::types::namespace::Namespace;

/// A client of one cluster. Clones are cheap and share the connections.
///
/// Any number of tasks may call it at once, on any number of Tokio runtimes. Leases, locks, watches
/// and caches run on a thread of this crate, so a blocked runtime does not affect them. Stop the
/// client with [`Client::shutdown`].
///
/// ```no_run
/// # async fn tour() -> keystead_client::Result<()> {
/// use keystead_client::ClientBuilder;
///
/// let client = ClientBuilder::from_env()?.connect().await?;
/// client.kv().put("greeting", "hello").await?;
/// let greeting = client.kv().get("greeting").await?;
/// assert_eq!(greeting.map(|kv| kv.value), Some("hello".into()));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    channel: Channel,
    settings: Arc<Settings>,
    namespace: Arc<Namespace>,
    call: CallOptions,
    bulk_deadline: BulkDeadline,
    /// The deadline that all requests share. See [`Client::for_one_call`].
    shared_deadline: Option<Instant>,
    sessions: Arc<Sessions>,
    watches: Arc<StreamHandles>,
    queue_watches: Arc<QueueWatches>,
    shared_states: Arc<SharedStates>,
    foreign_keys: Arc<Mutex<Vec<Bytes>>>,
    /// For the client of an election: how often the sessions had been ended when that was created.
    epoch: Option<u64>,
    /// See [`Client::with_offline_start`].
    pub(crate) starts_offline: bool,
}

debug_fields!(Client, |it| endpoints: it.endpoints(), namespace: it.namespace);

impl Client {
    /// Connects if there is no connection. Otherwise the next call would do so. For a readiness
    /// probe, use [`Client::ready_within`].
    ///
    /// # Errors
    /// `Unavailable`: no endpoint could be reached.
    pub async fn ready(&self) -> Result<()> {
        self.channel.connect(self.call).await
    }

    /// Checks that the cluster serves this client now, for a readiness probe. It makes one
    /// authenticated request that needs a quorum, but no permission.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn readiness(client: &keystead_client::Client) -> (u16, String) {
    /// match client.ready_within(Duration::from_secs(1)).await {
    ///     Ok(()) => (200, "ready".to_owned()),
    ///     Err(cause) => (503, cause.to_string()),
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// `Unauthenticated`: the user or the password was rejected. `NotFound`: the certificate or the
    /// token belongs to a deleted user. `Unavailable` or `DeadlineExceeded`: no member served the
    /// request within `timeout`.
    pub async fn ready_within(&self, timeout: Duration) -> Result<()> {
        self.channel.ready(timeout).await
    }

    /// What the client last knew of the cluster, with counts for metrics. It never waits.
    ///
    /// The client learns the state from its requests. If it is idle or disconnected, this method
    /// sends one in the background, whose result a later call reports. For a readiness probe, use
    /// [`Client::ready_within`].
    pub fn connection_status(&self) -> ConnectionStatus {
        self.channel.status()
    }

    pub(crate) fn new(settings: Settings) -> Result<Client> {
        let channel = Channel::new(&settings)?;
        Ok(Client {
            sessions: Arc::new(Sessions::new(channel.clone(), settings.call)),
            watches: Arc::new(StreamHandles::new(&channel, &settings)),
            queue_watches: Arc::default(),
            shared_states: Arc::default(),
            foreign_keys: Arc::default(),
            channel,
            namespace: Arc::new(Namespace::new(settings.namespace.clone())),
            call: settings.call,
            bulk_deadline: settings.bulk_deadline,
            shared_deadline: None,
            settings: Arc::new(settings),
            epoch: None,
            starts_offline: false,
        })
    }

    /// A client with the same options that uses only `endpoint`, to contact a particular member. It
    /// has its own connection, and its first call connects.
    ///
    /// # Errors
    /// `InvalidArgument`: the endpoint is not valid.
    pub fn at(&self, endpoint: impl Into<String>) -> Result<Client> {
        self.among(vec![endpoint.into()])
    }

    /// Like [`Client::at`], for several endpoints.
    pub(crate) fn among(&self, endpoints: Vec<String>) -> Result<Client> {
        Ok(Client {
            namespace: self.namespace.clone(),
            call: self.call,
            bulk_deadline: self.bulk_deadline,
            starts_offline: self.starts_offline,
            ..self.to_builder().among(endpoints).lazy()?
        })
    }

    /// Replaces the endpoints with the client URLs from the cluster's member list and returns them.
    /// With `ConnectOptions::sync_interval` this happens periodically.
    ///
    /// # Errors
    /// See [`Client::range`]. The endpoints remain unchanged.
    pub async fn sync_endpoints(&self) -> Result<Vec<String>> {
        self.channel.sync(&self.call).await
    }

    /// The endpoints in the options that the client was created with.
    pub fn endpoints(&self) -> &[String] {
        &self.settings.endpoints
    }

    /// The same client, restricted to keys below `prefix`. Inside a client with a namespace, the
    /// prefix is added to that namespace.
    #[must_use = "this returns a new client and does not change the original"]
    pub fn namespace(&self, prefix: impl Into<Bytes>) -> Client {
        Client {
            namespace: Arc::new(self.namespace.inner(prefix.into())),
            ..self.clone()
        }
    }

    /// The same client with another deadline for its calls: see [`CallOptions::set_deadline`].
    #[must_use = "this returns a new client and does not change the original"]
    pub fn with_deadline(&self, deadline: Duration) -> Client {
        let mut client = self.clone();
        client.call.deadline = deadline;
        client.bulk_deadline = BulkDeadline::WholeCall;
        client
    }

    /// The same client with other options for its calls. An explicit deadline of ten seconds stays
    /// [explicit](CallOptions::set_deadline) if `call` has ten seconds too.
    #[must_use = "this returns a new client and does not change the original"]
    pub fn with_options(&self, call: CallOptions) -> Client {
        // A chosen deadline stays chosen when it comes back from `call_options`.
        let (call, bulk_deadline) = match call.deadline == self.call.deadline {
            true => (call, self.bulk_deadline),
            false => call.decode(),
        };
        Client {
            call,
            bulk_deadline,
            ..self.clone()
        }
    }

    /// The same client with the call options that it was created with.
    pub(crate) fn with_initial_options(&self) -> Client {
        Client {
            call: self.settings.call,
            bulk_deadline: self.settings.bulk_deadline,
            ..self.clone()
        }
    }

    /// The same client for a thread that runs a current-thread runtime only while it waits for a
    /// call.
    ///
    /// Make one call at a time, and only calls for keys and transactions: watches, leases and locks
    /// need a runtime that runs all the time. A second connection that the calls earn stays open
    /// until the runtime is dropped.
    #[doc(hidden)]
    pub fn for_waiting_thread(mut self) -> Client {
        self.channel.is_for_waiting_thread = true;
        self
    }

    /// The same client, whose deadline limits only silence: a response may take as long as its
    /// bytes keep arriving.
    #[doc(hidden)]
    #[must_use]
    pub fn timing_silence(mut self) -> Client {
        self.channel.times_silence = true;
        self
    }

    /// The same client for data of any size. The default deadline then limits only silence; any
    /// other one holds.
    pub(crate) fn for_bulk_reads(&self) -> Client {
        match self.bulk_deadline {
            BulkDeadline::Silence => self.clone().timing_silence(),
            BulkDeadline::WholeCall => self.clone(),
        }
    }

    /// The same client for one call whose work has any size. A chosen deadline limits all of it,
    /// and the default only silence.
    pub(crate) fn for_bulk_call(&self) -> Client {
        self.for_bulk_reads().for_one_call()
    }

    /// The same client for the requests of one call. They share a deadline that starts now, unless
    /// that limits only silence. Nothing that outlives the call may keep this client.
    pub(crate) fn for_one_call(&self) -> Client {
        let mut client = self.clone();
        if !client.channel.times_silence && self.shared_deadline.is_none() {
            client.shared_deadline = Some(deadline::after(self.call.deadline));
        }
        client
    }

    /// The options for this client's calls.
    pub fn call_options(&self) -> CallOptions {
        CallOptions {
            deadline: self
                .shared_deadline
                .map_or(self.call.deadline, deadline::left),
            ..self.call
        }
    }

    /// The same client for an election, which must not be won again after [`Client::end_sessions`].
    pub(crate) fn until_sessions_end(&self) -> Client {
        Client {
            epoch: Some(self.sessions.ledger().epoch()),
            ..self.clone()
        }
    }

    /// # Errors
    /// `Closed`: the sessions were ended after [`Client::until_sessions_end`].
    pub(crate) fn check_epoch(&self) -> Result<()> {
        if self
            .epoch
            .is_none_or(|it| it == self.sessions.ledger().epoch())
        {
            return Ok(());
        }
        Err(Error::local(
            Kind::Closed,
            Code::Cancelled,
            "the client's sessions were ended",
        ))
    }

    pub(crate) fn tasks(&self) -> &Tasks {
        &self.channel.balancer.tasks
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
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

    /// What the tasks of this client share while they wait at `key`.
    pub(crate) fn shared_state<T: Default + Send + Sync + 'static>(&self, key: Bytes) -> Arc<T> {
        self.shared_states.get(self.keys().key(key))
    }

    /// The same client for a task that must not delay the end of the sessions and the watches of
    /// queues. It shares only the connection and the watch streams.
    pub(crate) fn for_background_task(&self) -> Client {
        Client {
            sessions: Arc::new(Sessions::new(self.channel.clone(), self.call)),
            queue_watches: Arc::default(),
            ..self.clone()
        }
    }

    /// The keys, with their namespace, that have recently blocked a lock to which they do not
    /// belong.
    pub(crate) fn foreign_keys(&self) -> &Mutex<Vec<Bytes>> {
        &self.foreign_keys
    }

    /// This process, as its locks and registrations describe it.
    pub(crate) fn process(&self) -> Process {
        Process::current(&self.settings.program)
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
        let options = self.call_options();
        // A write that is sent with no time left would have an unknown outcome for nothing.
        if self.shared_deadline.is_some() && options.deadline.is_zero() {
            return Err(self.channel.timeout_error());
        }
        self.channel.call(rpc, request, &options).await
    }
}
