//! `keystead recover`: makes a stopped member a cluster of its own, after its cluster has lost the
//! quorum for good.
//!
//! It first asks the other members, and refuses if the cluster still has a quorum or one of them
//! has more of the log. Whatever accepts a connection at a member's address is alive, so the
//! recovery also refuses if it gets no state from there. `--force-new-cluster` skips these checks.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::join_all;
use keystead_mvcc::Read as _;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::internal::{HistoryLoss, Role, Timeline};
use keystead_state::{Format, Requests};
use keystead_storage::blocking::drive;
use keystead_storage::data_dir::Marker;
use keystead_storage::position_after;
use tokio::runtime::Builder;

use super::force_new_cluster::{ForceError, READ_BYTES, force, in_force, loss_by_flag};
use super::open::{self, Log, Parts, StartError};
use crate::config::Config;
use crate::member_state::incarnation::random_id;
use crate::peers::DIAL_TIMEOUT;
use crate::peers::dial::why_unreachable;
use crate::peers::member_list::{MemberList, fetch_member_lists};
use crate::types::encoding;
use crate::types::member_info::{is_quorum, published_members};
use crate::types::type_config::Payload;

/// A recovery that has been checked and has changed nothing yet. It keeps the data directory
/// locked.
pub struct Recovery {
    config: Config,
    parts: Parts,
    /// The members that the recovery removes.
    pub dropped: Vec<(Member, PeerState)>,
    /// The member's store is known to be damaged, and the caller has allowed that.
    pub is_damaged: bool,
}

/// What a recovery has found at the addresses of another member.
#[derive(Debug)]
pub enum PeerState {
    /// A member of this cluster responds.
    Running(MemberList),
    /// The process that responds has no data of this cluster.
    WithoutData,
    /// Nothing accepts a connection. The text is the error.
    Unreachable(String),
}

/// Why a member cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The data cannot be opened or written.
    #[error(transparent)]
    Data(#[from] StartError),
    /// The member's store is known to be damaged.
    #[error(
        "this member's store is damaged, so the recovered cluster could lack data: recover another member, or restore a \
         backup. If this member has the only copy, add --allow-damaged"
    )]
    Damaged,
    /// There is no other member to remove.
    #[error("this member does not depend on any other, so there is nothing to recover: start it")]
    Alone,
    /// The member at this peer URL has a leader.
    #[error(
        "the cluster has not lost its quorum: the member at {0} has a leader. Start this member again, or replace it if it \
         cannot start"
    )]
    HasQuorum(String),
    /// The other members that are running can elect a leader.
    #[error(
        "the cluster has not lost its quorum: a majority of its members is running. If they elect no leader, their logs \
         have the reason; to recover anyway, stop them one at a time until they are no majority"
    )]
    MajorityRuns,
    /// A peer URL accepts connections, but does not report a state.
    #[error(
        "the member at {url} may be running, and its state cannot be checked: {reason}. It may have a quorum or newer \
         writes. If the members use TLS, pass --config-file, and renew expired certificates with `keystead cert renew \
         DIRECTORY`. If that member is to be dropped, stop whatever listens at its address"
    )]
    Unchecked {
        /// The peer URL.
        url: String,
        /// Why there is no state.
        reason: String,
    },
    /// The member at this peer URL has a newer log.
    #[error("the member at {0} has newer writes than this one: stop it, and recover it instead")]
    Behind(String),
}

impl Recovery {
    /// Opens the data of a stopped member, and asks the other members for their state. Blocks.
    ///
    /// `configured` has the peer URLs of the other members in the configuration, by name. They are
    /// asked too, because the stored members may have moved or have been replaced.
    ///
    /// # Errors
    /// See [`RecoveryError`].
    pub fn prepare(
        config: Config,
        mut configured: BTreeMap<String, Vec<String>>,
        allow_damaged: bool,
    ) -> Result<Self, RecoveryError> {
        let mut parts = drive(open::open(&config, None))?;
        let membership =
            in_force(&parts.wal, parts.applied_state.as_ref()).map_err(StartError::from)?;
        let mut others = membership
            .as_ref()
            .map_or(Vec::new(), |it| published_members(it, &parts.reader));
        others.retain(|member| member.id != config.identity.member_id);
        let has_diverged = Marker::Diverged
            .is_set(&config.data_dir)
            .map_err(StartError::from)?;
        if others.is_empty() && !has_diverged {
            return Err(RecoveryError::Alone);
        }
        let is_damaged = is_damaged(&config, &parts)?;
        if is_damaged && !allow_damaged {
            return Err(RecoveryError::Damaged);
        }
        let last = parts.wal.last().map_or((0, 0), |it| (it.term, it.index));
        for member in &mut others {
            let mut urls = configured.remove(&member.name).unwrap_or_default();
            urls.retain(|url| !member.peer_urls.contains(url));
            member.peer_urls.extend(urls);
        }
        let peers = Vec::from_iter(
            others
                .iter()
                .map(|it| &it.peer_urls)
                .chain(configured.values()),
        );
        let states = states_of(&config, &peers)?;
        let running =
            Vec::from_iter(
                peers
                    .iter()
                    .zip(&states)
                    .filter_map(|(urls, state)| match state {
                        PeerState::Running(member_list) => Some((urls.join(","), member_list)),
                        _ => None,
                    }),
            );
        if let Some((url, _)) = running.iter().find(|(_, it)| it.has_leader) {
            return Err(RecoveryError::HasQuorum(url.clone()));
        }
        let ids = Vec::from_iter(running.iter().map(|(_, it)| it.member_id));
        if membership.is_some_and(|it| is_quorum(it.get_joint_config(), &ids)) {
            return Err(RecoveryError::MajorityRuns);
        }
        if let Some((url, _)) = running.iter().find(|(_, it)| it.last > last) {
            return Err(RecoveryError::Behind(url.clone()));
        }
        apply_log(&mut parts).map_err(StartError::from)?;
        let dropped = others.into_iter().zip(states).collect();
        Ok(Self {
            config,
            parts,
            dropped,
            is_damaged,
        })
    }

    /// The role with which the cluster would continue.
    pub fn role(&self) -> Role {
        self.parts.reader.role()
    }

    /// The revision after the last entry of the member's log.
    pub fn revision(&self) -> i64 {
        self.parts.store.current()
    }

    /// The timeline of that revision, if the cluster has one.
    pub fn timeline(&self) -> Option<Timeline> {
        self.parts.reader.timeline()
    }

    /// Removes the other members, durably. At its next start, the member adds `bump_revision` to
    /// the revision, and ends the renewal of leases unless it may `keep_leases`. Blocks.
    ///
    /// # Errors
    /// [`RecoveryError::Data`]. The recovery is safe to repeat.
    pub fn commit(mut self, bump_revision: u64, keep_leases: bool) -> Result<(), RecoveryError> {
        // Without the record, the cluster also keeps its format.
        let loss = (bump_revision > 0 || !keep_leases).then(|| HistoryLoss {
            timeline_id: random_id(),
            bump_revision,
            keep_leases,
        });
        Ok(drive(force_parts(&self.config, &mut self.parts, loss))?)
    }
}

/// Opens the parts of a member that starts, after the recovery that `--force-new-cluster` asks for.
pub(crate) async fn open_for_start(config: &Config, log: Log) -> Result<Parts, StartError> {
    let mut parts = open::open(config, log.clone()).await?;
    if !config.force_new_cluster {
        return Ok(parts);
    }
    if Marker::Forced.is_set(&config.data_dir)? && !failpoint!(ForceAgain) {
        tracing::warn!(
            "--force-new-cluster has no effect, because it acts only once on a data directory: remove it, and use \
             `keystead recover` if the quorum is lost again"
        );
        return Ok(parts);
    }
    // The jump counts from the end of the log, which may contain an earlier one.
    apply_log(&mut parts)?;
    let loss = loss_by_flag(config, parts.store.current());
    force_parts(config, &mut parts, loss).await?;
    // Raft applies the log again, from the store's last flush.
    drop(parts);
    open::open(config, log).await
}

async fn force_parts(
    config: &Config,
    parts: &mut Parts,
    loss: Option<HistoryLoss>,
) -> Result<(), StartError> {
    let applied_state = parts.applied_state.as_ref();
    Ok(force(
        config,
        &parts.wal,
        &mut parts.recovered,
        applied_state,
        loss,
    )
    .await?)
}

fn is_damaged(config: &Config, parts: &Parts) -> Result<bool, StartError> {
    let store = &parts.store;
    Ok(Marker::Damaged.is_set(&config.data_dir)?
        || store.has_mismatch()
        || store.counters().damaged_reads > 0
        || (Marker::Suspect.is_set(&config.data_dir)? && store.scrub().is_err()))
}

/// Applies the entries that the store lacks, which may change the cluster's role. Nothing flushes the
/// store during a recovery, so its files stay as they are.
fn apply_log(parts: &mut Parts) -> Result<(), ForceError> {
    let unreadable = |error: keystead_state::Fatal| ForceError::Decode(error.to_string());
    let end = parts.wal.last().map_or(0, |it| position_after(it.index));
    let mut next = parts.flushed;
    while next < end {
        for entry in parts.wal.read(next..end, READ_BYTES)? {
            let requests = match encoding::parse_payload(entry.payload)? {
                Payload::Normal(proposal) => {
                    let read = encoding::entry(proposal.stored)?;
                    let requests = Requests::read(&read.records).map_err(unreadable)?;
                    requests.in_format(Format::numbered(read.version))
                }
                Payload::Blank | Payload::Membership(_) => Requests::default(),
            };
            next = position_after(entry.id.index);
            let applied = parts.state.apply(next, Bytes::new(), requests);
            applied.map_err(unreadable)?;
        }
    }
    Ok(())
}

/// Asks all `peers` at once, each at all of its URLs.
fn states_of(config: &Config, peers: &[&Vec<String>]) -> Result<Vec<PeerState>, RecoveryError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(StartError::Thread)?;
    let states = runtime.block_on(join_all(peers.iter().map(|urls| state_of(config, urls))));
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();
    states.into_iter().collect()
}

async fn state_of(config: &Config, urls: &[String]) -> Result<PeerState, RecoveryError> {
    let responses = fetch_member_lists(urls, config.tls.as_ref(), None, DIAL_TIMEOUT).await;
    let (mut member_lists, mut errors) = (Vec::new(), Vec::new());
    for (url, response) in urls.iter().cloned().zip(responses) {
        match response {
            Ok(it) if it.cluster_id != config.identity.cluster_id || it.members.is_empty() => {}
            Ok(it) if it.member_id == 0 => {
                let reason = "it runs an earlier release".to_owned();
                return Err(RecoveryError::Unchecked { url, reason });
            }
            Ok(member_list) => member_lists.push(member_list),
            Err(reason) => match why_unreachable(&url, DIAL_TIMEOUT).await {
                Some(error) => errors.push(error.to_string()),
                None => return Err(RecoveryError::Unchecked { url, reason }),
            },
        }
    }
    Ok(
        match member_lists
            .into_iter()
            .max_by_key(|it| (it.has_leader, it.last))
        {
            Some(member_list) => PeerState::Running(member_list),
            None if errors.is_empty() => PeerState::WithoutData,
            None => PeerState::Unreachable(errors.join("; ")),
        },
    )
}
