//! `keystead recover`: makes a stopped member a cluster of its own, after its cluster has lost the quorum for good.
//!
//! It first asks the other members, and refuses if the cluster still has a leader or one of them has more of the log.

use std::net::{TcpStream, ToSocketAddrs as _};

use keystead_proto::etcdserverpb::Member;
use keystead_storage::blocking::drive;
use keystead_storage::data_dir::Marker;
use tokio::runtime::Builder;

use super::force_new_cluster::{force, in_force};
use super::open::{self, Parts, StartError};
use crate::config::Config;
use crate::peers::DIAL_TIMEOUT;
use crate::peers::member_list::{Roster, ask_each};
use crate::types::member_info::published_members;

/// A recovery that has been checked and has changed nothing yet. It keeps the data directory locked.
pub struct Recovery {
    config: Config,
    parts: Parts,
    /// The members that the recovery removes, each with whether it is running.
    pub dropped: Vec<(Member, bool)>,
}

/// Why a member cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The data cannot be opened or written.
    #[error(transparent)]
    Data(#[from] StartError),
    /// There is no other member to remove.
    #[error("this member does not depend on any other, so there is nothing to recover: start it")]
    Alone,
    /// The member at this peer URL has a leader.
    #[error(
        "the cluster has not lost its quorum: the member at {0} has a leader. Start this member again, or replace it if it \
         cannot start"
    )]
    HasQuorum(String),
    /// The member at this peer URL runs with TLS, and there is no certificate with which to ask it.
    #[error(
        "the member at {0} is running, and its state cannot be checked without certificates: use --config-file, or stop \
         that member"
    )]
    Unchecked(String),
    /// The member at this peer URL has a newer log.
    #[error("the member at {0} has newer writes than this one: stop it, and recover it instead")]
    Behind(String),
}

impl Recovery {
    /// Opens the data of a stopped member, and asks the other members for their state. Blocks.
    ///
    /// # Errors
    /// See [`RecoveryError`].
    pub fn prepare(config: Config) -> Result<Self, RecoveryError> {
        let parts = drive(open::open(&config, None))?;
        let membership =
            in_force(&parts.wal, parts.applied_state.as_ref()).map_err(StartError::from)?;
        let mut others = membership.map_or(Vec::new(), |it| published_members(&it, &parts.reader));
        others.retain(|member| member.id != config.identity.member_id);
        let has_diverged = Marker::Diverged
            .is_set(&config.data_dir)
            .map_err(StartError::from)?;
        if others.is_empty() && !has_diverged {
            return Err(RecoveryError::Alone);
        }
        let last = parts.wal.last().map_or((0, 0), |it| (it.term, it.index));
        let mut urls = others.iter().flat_map(|it| &it.peer_urls);
        if let Some(url) = urls.find(|url| config.tls.is_none() && listens_with_tls(url)) {
            return Err(RecoveryError::Unchecked(url.clone()));
        }
        let running = running_members(&config, &others)?;
        if let Some((url, _)) = running.iter().find(|(_, it)| it.has_leader) {
            return Err(RecoveryError::HasQuorum(url.clone()));
        }
        if let Some((url, _)) = running.iter().find(|(_, it)| it.last > last) {
            return Err(RecoveryError::Behind(url.clone()));
        }
        let with_state = |member: Member| {
            let is_running = running
                .iter()
                .any(|(url, _)| member.peer_urls.contains(url));
            (member, is_running)
        };
        let dropped = others.into_iter().map(with_state).collect();
        Ok(Self {
            config,
            parts,
            dropped,
        })
    }

    /// Removes the other members, durably. Blocks.
    ///
    /// # Errors
    /// [`RecoveryError::Data`]. The recovery is safe to repeat.
    pub fn commit(mut self) -> Result<(), RecoveryError> {
        let Parts {
            wal,
            recovered,
            applied_state,
            ..
        } = &mut self.parts;
        let forced = drive(force(&self.config, wal, recovered, applied_state.as_ref()));
        Ok(forced.map_err(StartError::from)?)
    }
}

fn listens_with_tls(url: &str) -> bool {
    let authority = url.strip_prefix("https://");
    let addresses = authority.and_then(|it| it.to_socket_addrs().ok());
    addresses
        .is_some_and(|mut all| all.any(|it| TcpStream::connect_timeout(&it, DIAL_TIMEOUT).is_ok()))
}

/// The peer URLs at which a member of this cluster responds, with the responses.
fn running_members(
    config: &Config,
    others: &[Member],
) -> Result<Vec<(String, Roster)>, StartError> {
    let urls = Vec::from_iter(others.iter().flat_map(|it| it.peer_urls.clone()));
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(StartError::Thread)?;
    let rosters = runtime.block_on(ask_each(&urls, config.tls.as_ref(), None, DIAL_TIMEOUT));
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();
    let responses = urls.into_iter().zip(rosters);
    let responses = responses.filter_map(|(url, roster)| Some((url, roster.ok()?)));
    let is_member =
        |it: &Roster| it.cluster_id == config.identity.cluster_id && !it.members.is_empty();
    Ok(responses.filter(|(_, it)| is_member(it)).collect())
}
