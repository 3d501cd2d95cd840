//! Passes the events of consensus to the other parts of the member: applied entries to watches,
//! leases and tokens, and changes of leadership and role to the lessor. It must not block, because
//! consensus waits for it.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use keystead_proto::etcdserverpb::AlarmType;
use keystead_proto::internal::Role;
use keystead_raft::{Identity, Observer, ResponseFuture};
use keystead_state::{AlarmChange, Applied, AuthChange, Reader, RoleState};
use keystead_storage::wal::EntryId;
use keystead_tls::Revocations;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::peer_port::PeerPort;
use super::token_upkeep;
use crate::auth::Tokens;
use crate::cluster::change_queue::{self, ChangeQueue, QueuedChange};
use crate::cluster::leader_request;
use crate::config::Config;
use crate::lease::{BootClock, Lessor, RunningClock};
use crate::member::auth::revocation::RevocationTracker;
use crate::member::header::Headers;
use crate::member::local_member::SettledAuth;
use crate::watch::{HubQueue, Publisher};

/// Receives the events of consensus and passes them to the other parts of the member.
pub(crate) struct ApplyObserver {
    pub(crate) headers: Arc<Headers>,
    pub(crate) lessor: Arc<Lessor>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) data_dir: PathBuf,
    /// Set as soon as the stored state is open, before the log is replayed.
    pub(crate) opened: OnceLock<Reader>,
    pub(crate) settled_auth: watch::Sender<SettledAuth>,
    pub(crate) peer_port: PeerPort,
    pub(crate) revocations: Revocations,
    /// None until the stored state is open.
    pub(crate) revocation_tracker: Mutex<Option<RevocationTracker>>,
    /// Wakes the calls and the task that wait for authentication to be on or off.
    pub(crate) auth_events: watch::Sender<()>,
    pub(crate) changes: ChangeQueue,
    pub(crate) publisher: Publisher,
    pub(crate) removed: watch::Sender<bool>,
    /// Ends the open calls that depend on the cluster's role.
    pub(crate) interruptions: watch::Sender<()>,
    /// None until consensus has started. The lock orders the start and the changes of role.
    pub(crate) reader: Mutex<Option<Reader>>,
}

/// What the observer queues for threads that start after consensus.
pub(crate) struct Queues {
    /// The applied rows, for the watchers of each shard.
    pub(crate) watch_hubs: Vec<Arc<HubQueue>>,
    /// The membership changes that followers have forwarded, for the background thread.
    pub(crate) member_changes: mpsc::Receiver<QueuedChange>,
}

impl ApplyObserver {
    /// Creates the parts that follow the log, all of them empty.
    pub(crate) fn new(
        config: &Config,
        identity: Identity,
        revocations: Revocations,
    ) -> (Arc<Self>, Queues) {
        let lessor = Arc::new(Lessor::new(
            Arc::new(RunningClock::new(BootClock)),
            config.consensus.election_timeout,
            config.lease_checkpoint_interval,
        ));
        // Only a primary expires leases, and the role is known only when consensus has started.
        lessor.set_paused(true);

        let (changes, member_changes) = change_queue::channel();
        let (publisher, watch_hubs) = Publisher::new(config.shard_count());
        let observer = Self {
            headers: Arc::new(Headers::new(identity.cluster_id, identity.member_id)),
            lessor,
            tokens: Arc::new(Tokens::new(&config.tokens)),
            data_dir: config.data_dir.clone(),
            opened: OnceLock::new(),
            settled_auth: watch::Sender::default(),
            peer_port: PeerPort::of(config),
            revocations,
            revocation_tracker: Mutex::new(None),
            auth_events: watch::Sender::default(),
            changes,
            publisher,
            removed: watch::Sender::new(false),
            interruptions: watch::Sender::default(),
            reader: Mutex::new(None),
        };
        let queues = Queues {
            watch_hubs,
            member_changes,
        };
        (Arc::new(observer), queues)
    }

    /// Takes the role that the member has after its start, and all later ones.
    pub(crate) fn started(&self, reader: Reader) {
        *self.reader.lock() = Some(reader);
        self.follow_role();
    }

    /// Must follow the revocation of tokens, and precede the events.
    fn settle_auth(&self) {
        let Some(auth) = self.opened.get().map(Reader::auth) else {
            return;
        };
        self.settled_auth.send_if_modified(|settled| {
            let earlier = settled.replace(auth.clone());
            !earlier.is_some_and(|it| Arc::ptr_eq(&it, &auth))
        });
    }

    fn follow_tokens(&self, term: u64, changes: &[AuthChange]) {
        if let (Some(tokens), Some(reader)) = (self.tokens.simple(), self.opened.get()) {
            tokens.follow(term, changes, reader.auth().revision());
        }
    }

    fn follow_revocations(&self) {
        if let Some(tracker) = &mut *self.revocation_tracker.lock() {
            tracker.update();
        }
    }

    fn follow_role(&self) {
        let reader = self.reader.lock();
        let Some(state) = reader.as_ref().map(Reader::role_state) else {
            return;
        };
        self.headers.set_primary(state.role == Role::Primary);
        if state.cluster_id != 0 {
            self.headers.set_cluster_id(state.cluster_id);
        }
        self.lessor.set_paused(state.role != Role::Primary);
        if state.role != Role::Primary {
            self.interruptions.send_replace(());
        }
        if state != RoleState::default() {
            tracing::info!(role = state.role.as_str_name(), "the cluster's role");
        }
    }
}

impl Observer for ApplyObserver {
    fn opened(&self, reader: &Reader) {
        let tracker = RevocationTracker::new(reader.clone(), self.revocations.clone());
        *self.revocation_tracker.lock() = Some(tracker);
        self.opened.get_or_init(|| reader.clone());
        self.follow_tokens(0, &[]);
        if let Some(tokens) = self.tokens.simple() {
            token_upkeep::load(tokens, &self.data_dir);
        }
        self.settle_auth();
    }

    fn applied(&self, id: EntryId, applied: &Applied) {
        self.follow_revocations();
        self.lessor.applied(&applied.lease_changes);
        self.follow_tokens(id.term, &applied.auth_changes);
        self.settle_auth();
        for change in &applied.auth_changes {
            match change {
                AuthChange::Enabled => self.peer_port.authentication_is_on(),
                // The clients open their watches again, and their permissions are checked then.
                AuthChange::Replaced => self.interruptions.send_replace(()),
                _ => {}
            }
        }
        if applied.role_changed {
            self.follow_role();
        }
        if applied.role_changed || !applied.auth_changes.is_empty() {
            self.auth_events.send_replace(());
        }
        let sealed = &applied.sealed;
        self.publisher.publish(&sealed.rows, sealed.payload_bytes);
        applied.alarm_changes.iter().for_each(log_alarm);
    }

    fn restored(&self, reader: &Reader) {
        self.follow_revocations();
        self.lessor.replace(reader.leases());
        if let Some(tokens) = self.tokens.simple() {
            tokens.restored(reader.auth().revision());
        }
        self.settle_auth();
        if reader.auth_enabled() {
            self.peer_port.authentication_is_on();
        }
        self.follow_role();
        self.auth_events.send_replace(());
        self.publisher.report_gap();
    }

    fn removed(&self) {
        self.removed.send_replace(true);
    }

    fn respond_to_request(&self, request: Bytes) -> ResponseFuture {
        let (lessor, changes) = (self.lessor.clone(), self.changes.clone());
        let tokens = self.tokens.clone();
        Box::pin(leader_request::respond(lessor, changes, tokens, request))
    }

    fn leader_changed(&self, leading: bool, term: u64) {
        self.headers.set_term(term);
        self.lessor.leader_changed(leading.then_some(term));
        if let Some(tokens) = self.tokens.simple().filter(|_| leading) {
            tokens.elected(term);
        }
    }
}

/// Logs a raised or disarmed alarm.
fn log_alarm(change: &AlarmChange) {
    let member = format!("{:016x}", change.member_id);
    let alarm = AlarmType::try_from(change.alarm).map_or("unknown", |kind| kind.as_str_name());
    if change.raised {
        tracing::warn!(member, alarm, "alarm raised");
    } else {
        tracing::warn!(member, alarm, "alarm disarmed");
    }
}
