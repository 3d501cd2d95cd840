//! What all services of a member share: configuration, readable state, consensus for writes, and
//! the rules that apply to every request. There is one instance, and every shard has a handle to
//! it.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use keystead_mvcc::Read;
use keystead_proto::etcdserverpb::{AlarmMember, RangeRequest, ResponseHeader};
use keystead_proto::internal::{Record, RecordKind};
use keystead_raft::{Condition, Consensus};
use keystead_state::{Auth, Outcome, RangeResult, Reader, Refusal, range};
use keystead_tls::Revocations;
use tokio::sync::watch;

use super::header::Headers;
use super::space_requests::SpaceRequests;
use crate::auth::{Caller, Passwords, Tokens};
use crate::budget::Budget;
use crate::certificates::Certificates;
use crate::config::Config;
use crate::metrics::Metrics;
use crate::net::grpc::Metadata;
use crate::net::{Drain, HandshakeQueue, Reception};
use crate::threads::concurrency_limit::ConcurrencyLimit;
use crate::threads::readers::Readers;
use crate::top::{Load, Measurements};
use crate::traces::Traces;
use crate::watch::SharedEvents;

/// The users and roles as of the last entry whose tokens are revoked too. They are published before
/// the events of that entry. None until the stored state is open.
pub(crate) type SettledAuth = Option<Arc<Auth>>;

/// The bytes that etcd adds around a request in its log. etcd's size limit includes them, so this
/// one does.
const ENVELOPE_BYTES: usize = 18;

/// The parts that all services share.
pub struct LocalMember {
    /// The configuration of this run.
    pub config: Config,
    /// Fills the response headers.
    pub headers: Arc<Headers>,
    /// The applied state.
    pub reader: Reader,
    /// Proposes writes and provides linearizable reads.
    pub consensus: Consensus,
    /// Runs the reads that are large or may wait for the disk.
    pub(crate) readers: Readers,
    /// The memory for requests, responses and events in flight.
    pub(crate) budget: Budget,
    /// The large events that the watchers of all shards share.
    pub(crate) shared_events: SharedEvents,
    /// Limits the hashes that clients ask for.
    pub(crate) hash_limit: ConcurrencyLimit,
    /// Limits the snapshots that clients ask for.
    pub(crate) snapshot_limit: ConcurrencyLimit,
    /// Verifies the tokens of clients.
    pub(crate) tokens: Arc<Tokens>,
    /// Notified when users or roles have changed, so that open calls check their access again.
    pub(crate) settled_auth: watch::Receiver<SettledAuth>,
    /// What the clients have done in the last seconds.
    pub(crate) load: Arc<Load>,
    /// Measures what fills the store.
    pub(crate) measurements: Measurements,
    /// What writes need beyond the quota.
    pub(crate) space_requests: SpaceRequests,
    /// The counters of the server.
    pub(crate) metrics: Metrics,
    /// Begins a span for each call, if traces are on.
    pub(crate) traces: Option<Traces>,
    /// Checks the passwords of clients that ask for a token.
    pub(crate) passwords: Passwords,
    /// The clients that wait for a TLS handshake.
    pub(crate) handshake_queue: Arc<HandshakeQueue>,
    /// The certificates in use.
    pub(crate) certificates: Certificates,
    /// Whether the member has caught up with the cluster at least once since it started.
    pub(crate) was_current: AtomicBool,
    /// Notified when `was_current`, the cluster's role or whether authentication is on may have
    /// changed.
    pub(crate) auth_events: watch::Sender<()>,
    /// The certificates that the cluster has revoked.
    pub(crate) revocations: Revocations,
    /// Whether the member has a replicator and may still be without data.
    pub(crate) awaits_source: AtomicBool,
    /// Notified when open calls must end because of the cluster's role.
    pub(crate) interruptions: watch::Receiver<()>,
    /// Whether another member has reported the removal of this one.
    pub(crate) was_removed: watch::Receiver<bool>,
    /// Whether the leader has been missing for several election timeouts, as of the last check.
    pub(crate) misses_leader: AtomicBool,
    /// Whether a standby has [lost its source](crate::replicator::DETACHED_AFTER), as of the last
    /// check.
    pub(crate) misses_source: AtomicBool,
    /// Whether another cluster has taken over from this primary, as of the last check.
    pub(crate) has_successor: AtomicBool,
    /// Notified when `misses_source` or `has_successor` has changed.
    pub(crate) site_events: watch::Sender<()>,
    /// Whether the client port admits, holds or closes connections.
    pub(crate) reception: watch::Sender<Reception>,
    /// Becomes true when the member begins to stop. Streams end then.
    pub stopping: watch::Receiver<bool>,
    /// Moves clients to other members before that.
    pub(crate) drain: Arc<Drain>,
}

impl LocalMember {
    /// Refuses a call that requires a leader while this member knows none.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`].
    pub fn require_leader(&self, metadata: &Metadata) -> Result<(), Refusal> {
        if metadata.require_leader && self.consensus.status().leader == 0 {
            return Err(Refusal::NoLeader);
        }
        Ok(())
    }

    /// The alarms in force: the stored ones, and those that follow from the members' conditions.
    pub(crate) fn alarms(&self) -> Vec<AlarmMember> {
        let mut alarms = [self.reader.alarms(), self.consensus.derived_alarms()].concat();
        alarms.sort_unstable_by_key(|it| (it.member_id, it.alarm));
        alarms.dedup();
        alarms
    }

    /// The alarms in force, and the one that this member has avoided by withdrawing.
    pub(crate) fn reported_alarms(&self) -> Vec<AlarmMember> {
        let mut alarms = self.alarms();
        let own = self
            .consensus
            .withdrawn()
            .filter(|it| *it != Condition::Damaged || self.consensus.has_proven_damage())
            .and_then(Condition::alarm)
            .map(|alarm| AlarmMember {
                member_id: self.headers.member_id(),
                alarm: alarm.into(),
            });
        alarms.extend(own.filter(|own| !alarms.contains(own)));
        alarms
    }

    /// A response header with the current revision.
    pub fn header(&self) -> ResponseHeader {
        self.headers.at(self.reader.store().current())
    }

    /// Reads a few keys of the applied state, on a reader thread if it may wait for the disk.
    pub(crate) async fn range(&self, request: RangeRequest) -> Result<RangeResult, Refusal> {
        let store = self.reader.store().clone();
        let read = move || range::range(&store, &request);
        self.readers.read(read).await
    }

    /// Creates the log record of a request. `payload` is the encoded message.
    ///
    /// # Errors
    /// [`Refusal::RequestTooLarge`].
    pub fn record(&self, kind: RecordKind, payload: Bytes) -> Result<Record, Refusal> {
        if payload.len() + ENVELOPE_BYTES > self.config.max_request_bytes {
            return Err(Refusal::RequestTooLarge);
        }
        Ok(Record {
            kind: kind.into(),
            payload,
            ..Record::default()
        })
    }

    /// Proposes a client's request and waits for its outcome.
    pub(crate) async fn propose_for(
        &self,
        caller: &Caller,
        kind: RecordKind,
        payload: Bytes,
    ) -> Outcome {
        let mut record = self.record(kind, payload)?;
        caller.sign(&mut record);
        self.consensus.propose_one(record).await
    }

    /// Proposes a request of the member itself and waits for its outcome.
    pub async fn propose(&self, kind: RecordKind, payload: Bytes) -> Outcome {
        self.consensus
            .propose_one(self.record(kind, payload)?)
            .await
    }

    /// How long a call may take: the server's limit, or the client's timeout if that is shorter.
    pub fn call_timeout(&self, metadata: &Metadata) -> Duration {
        let limit = self.config.request_timeout();
        metadata.timeout.map_or(limit, |timeout| timeout.min(limit))
    }
}
