//! openraft's state machine. It decodes each committed entry, applies it to the replicated state,
//! and passes the results to the proposers.
//!
//! It runs on the core thread, but entries that are long or may read from the disk are applied on a
//! blocking thread. It never waits for a write: the flusher makes the applied state durable later.
//! An entry that cannot be decoded or applied is returned to openraft as an error, which stops the
//! member. If the cause is damage in the store, the member stays up and applies nothing more.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use keystead_mvcc::{Read as _, Store};
use keystead_proto::etcdserverpb::AlarmRequest;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::internal::{Origin, Record, RecordKind};
use keystead_state::{
    Applied, Format, Outcome, Reader, Refusal, Requests, State, loggable, stored_rows,
};
use keystead_storage::blocking::{drop_blocking, run_blocking, simulated};
use keystead_storage::data_dir::Incarnation;
use keystead_storage::flusher;
use keystead_storage::position_after;
use keystead_storage::wal::Wal;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::Instant;

use crate::applying::forwarded_writes::ForwardedWrites;
use crate::callbacks::Observer;
use crate::log_storage::entry_id;
use crate::member_state::MemberState;
use crate::metrics::InProgress;
use crate::types::encoding::{self, AppliedState};
use crate::types::member_info::members_of;
use crate::types::snapshot::{self, Snapshot, SnapshotData};
use crate::types::type_config::{
    Entry, LogId, Payload, SnapshotMeta, StoredMembership, TypeConfig,
};

/// An entry that touches more keys takes a millisecond or more and is applied on a blocking thread.
const KEYS_ON_CORE: u64 = 500;
/// The most rows that an entry on the core thread reads from the file of a warm store. If the
/// system has dropped them from its cache after all, heartbeats wait for this many reads.
const STORED_ROWS_ON_CORE: u64 = 16;

/// Applies committed entries and snapshots to the replicated state.
pub(crate) struct Machine {
    /// Locked by this value or by the blocking thread that applies an entry; this value waits for
    /// that thread.
    state: Arc<Mutex<State>>,
    store: Store,
    applied_state: AppliedState,
    wal: Arc<Wal>,
    context: ApplyContext,
}

/// The parts that must learn of applied entries.
pub(crate) struct ApplyContext {
    pub(crate) observer: Arc<dyn Observer>,
    pub(crate) member_state: Arc<MemberState>,
    pub(crate) flusher: flusher::Handle,
    pub(crate) reader: Reader,
    pub(crate) forwards: Arc<ForwardedWrites>,
    /// A warning is logged if applying an entry takes longer.
    pub(crate) slow_apply: Duration,
}

impl Machine {
    /// `applied_state` must be that of the store's last flush.
    pub(crate) fn new(
        state: State,
        store: Store,
        applied_state: AppliedState,
        wal: Arc<Wal>,
        context: ApplyContext,
    ) -> Self {
        if let Some(last) = &applied_state.last {
            let tails = &context.member_state.tails;
            tails.applied(position_after(last.index), store.current());
            context.member_state.set_applied(last);
        }
        Self {
            state: Arc::new(Mutex::new(state)),
            store,
            applied_state,
            wal,
            context,
        }
    }

    async fn apply_entry(&mut self, entry: Entry) -> io::Result<Vec<Outcome>> {
        assert!(
            self.applied_state
                .last
                .is_none_or(|last| last.index < entry.log_id.index),
            "an entry is applied twice or out of order"
        );
        let (mut origins, mut records) = (Vec::new(), Vec::new());
        let mut format = self.context.reader.format();
        let requests = match entry.payload {
            Payload::Normal(proposal) => {
                let read = encoding::entry(proposal.stored).map_err(io::Error::other)?;
                if read.incarnation_id != 0 {
                    let (origin, id) = (read.incarnation_origin, read.incarnation_id);
                    let own = &self.context.member_state.incarnation;
                    own.set(Incarnation { origin, id }).await;
                }
                (origins, records) = (read.origins, read.records);
                let requests = Requests::read(&records).map_err(io::Error::other)?;
                format = format.max(Format::numbered(read.version));
                requests.in_format(format)
            }
            Payload::Blank => Requests::default(),
            Payload::Membership(membership) => {
                let requests = Requests::membership(members_of(&membership));
                let membership = StoredMembership::new(Some(entry.log_id), membership);
                self.applied_state = AppliedState::new(None, membership);
                requests
            }
        };

        if self.context.member_state.cannot_apply() {
            return Ok(self.skip(&origins, records.len()));
        }
        self.note_disarmed(&records).await;

        self.applied_state.last = Some(entry.log_id);
        let position = position_after(entry.log_id.index);
        let (applied_state, state) = (self.applied_state.encode(format), self.state.clone());

        // An apply cannot be abandoned and repeated elsewhere, so its thread is chosen from an
        // estimate.
        let keys = state.lock().estimate_keys(&requests);
        let long = keys > KEYS_ON_CORE;
        let blocks = long || self.may_wait_for_disk(&requests);
        let apply = move || state.lock().apply(position, applied_state, requests);

        let began = Instant::now();
        let applied = if blocks {
            let member_state = self.context.member_state.clone();
            run_blocking(move || {
                let _busy = member_state.blocking_applies.begin();
                apply()
            })
            .await?
        } else {
            apply()
        };
        let applied = match applied {
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "this member applies no more entries; replace it");
                self.context
                    .member_state
                    .report(|it| it.cannot_apply = true);
                return Ok(self.skip(&origins, records.len()));
            }
            applied => applied.map_err(io::Error::other)?,
        };
        self.measure(&records, &applied, began.elapsed());

        // The observer runs before the position is published, so that a caller that waits for the
        // entry also finds its tokens and leases.
        self.context
            .observer
            .applied(entry_id(&entry.log_id), &applied);
        let member_state = &self.context.member_state;
        member_state.tails.applied(position, applied.sealed.last);
        member_state.set_applied(&entry.log_id);
        self.tell_flusher(&applied);

        let Applied {
            mut outcomes,
            sealed,
            ..
        } = applied;
        self.context.forwards.applied(&origins, &mut outcomes);
        if long {
            // Dropping a million rows takes long too.
            drop_blocking(sealed);
        }
        Ok(outcomes)
    }

    /// Passes over an entry. The store and the applied position stay before it, so the log keeps
    /// it.
    fn skip(&self, origins: &[Origin], records: usize) -> Vec<Outcome> {
        // The entry is committed, so the refusal must leave its outcome open.
        let mut outcomes = Vec::from_iter((0..records).map(|_| Err(Refusal::Timeout)));
        self.context.forwards.applied(origins, &mut outcomes);
        outcomes
    }

    /// Lets `alarm disarm` end this member's alarm, whether it is stored or derived. The refusals
    /// end before the response, so that they cannot hit the client's next write.
    async fn note_disarmed(&self, records: &[Record]) {
        let state = &self.context.member_state;
        let alarms = records.iter().filter(|it| it.kind() == RecordKind::Alarm);
        for request in alarms.filter_map(|it| AlarmRequest::decode(it.payload.clone()).ok()) {
            if request.action() == AlarmAction::Deactivate && request.member_id == state.member_id {
                state.report(|faults| faults.disarm(request.alarm()));
                state.reassessed().await;
            }
        }
    }

    fn may_wait_for_disk(&self, requests: &Requests) -> bool {
        let rows = stored_rows(&self.store, requests);
        // A simulated run must not depend on the cache of the real machine.
        rows > STORED_ROWS_ON_CORE || rows > 0 && (simulated() || self.store.is_cold())
    }

    fn measure(&self, records: &[Record], applied: &Applied, took: Duration) {
        let metrics = &self.context.member_state.metrics;
        metrics.applied(records, applied, took);
        let Some(first) = records.first().filter(|_| took > self.context.slow_apply) else {
            return;
        };

        metrics.slow_applies.add(1);
        tracing::warn!(
            ?took,
            "expected-duration" = ?self.context.slow_apply,
            prefix = "",
            request = loggable::record(first),
            "requests in the log entry" = records.len(),
            "apply request took too long"
        );
    }

    /// Returns when everything in the log is on disk.
    async fn barrier(&self) -> io::Result<()> {
        let (done, reached) = tokio::sync::oneshot::channel();
        self.wal
            .barrier(Box::new(move |result| drop(done.send(result))))?;
        reached.await.map_err(io::Error::other)?
    }

    fn tell_flusher(&self, applied: &Applied) {
        let unflushed = self.store.sizes().unflushed_bytes;
        self.context.member_state.set_unflushed_bytes(unflushed);
        self.context.flusher.applied(unflushed);
        if applied.compacted.is_some() {
            self.context.flusher.compact();
        }
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((
            self.applied_state.last,
            self.applied_state.membership().clone(),
        ))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let outcomes = self.apply_entry(entry).await?;
            if let Some(responder) = responder {
                responder.send(outcomes);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            store: self.store.clone(),
            flusher: self.context.flusher.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData,
    ) -> io::Result<()> {
        // The store must not get ahead of the log on disk.
        self.barrier().await?;

        let (imported, applied_state) = match data {
            SnapshotData::Received(imported, applied_state) => (*imported, applied_state),
            SnapshotData::Here(store) => {
                let import = self.context.flusher.begin_import().await?;
                let building = run_blocking(move || snapshot::copy_store(&store, import));
                let (applied_state, imported) = building.await??;
                (imported, applied_state)
            }
        };

        // Checked before the installation, which replaces the old store for good.
        let promised = AppliedState::new(meta.last_log_id, meta.last_membership.clone());
        if applied_state != promised {
            let mismatch = format!(
                "the snapshot is at {applied_state:?}, but its metadata specifies {promised:?}"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, mismatch));
        }

        let _installing = InProgress::begin(&self.context.member_state.metrics.installing);
        self.context.forwards.entries_missed();
        self.context.flusher.install(imported).await?;
        let (state, store) = (self.state.clone(), self.store.clone());
        let reloaded = run_blocking(move || state.lock().reload(&store)).await?;
        reloaded.map_err(io::Error::other)?;

        self.context
            .member_state
            .set_membership(applied_state.membership().membership());
        if let Some(last) = &applied_state.last {
            let (member_state, position) = (&self.context.member_state, position_after(last.index));
            member_state.tails.installed(position, self.store.current());
            member_state.set_applied(last);
            tracing::info!(position, "replaced the store with a snapshot");
        }
        self.applied_state = applied_state;
        self.context.observer.restored(&self.context.reader);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let last = last_flush(&self.context.flusher)?;
        Ok(last.map(|applied_state| snapshot::of(&self.store, &applied_state)))
    }
}

/// Creates a snapshot by flushing the store.
pub(crate) struct Builder {
    store: Store,
    flusher: flusher::Handle,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let flushed = self.flusher.flush().await;
        let applied_state = match (flushed, last_flush(&self.flusher)?) {
            (Ok(()), last) => last.unwrap_or_default(),
            // On a full disk, the previous flush is used as the snapshot.
            (Err(error), Some(last)) if error.kind() == io::ErrorKind::StorageFull => last,
            (Err(error), _) => return Err(error),
        };
        Ok(snapshot::of(&self.store, &applied_state))
    }
}

/// The applied state that the store would have after a crash.
pub(crate) fn last_flush(flusher: &flusher::Handle) -> io::Result<Option<AppliedState>> {
    let decoded = flusher.last_flush().map(AppliedState::decode);
    decoded.transpose().map_err(io::Error::other)
}
