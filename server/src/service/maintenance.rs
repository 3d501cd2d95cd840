//! The Maintenance service: status, alarms, hashes and other tasks of operators. Snapshots are in
//! `snapshot_stream.rs`.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use keystead_mvcc::{Read, ReadError, Store};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DefragmentRequest, DefragmentResponse,
    DowngradeRequest, DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse,
    MoveLeaderRequest, MoveLeaderResponse, StatusRequest, StatusResponse,
};
use keystead_proto::internal::RecordKind;
use keystead_raft::Condition;
use keystead_state::{Refusal, Reply};
use prost::Message;
use tokio::time::timeout;

use super::downgrade;
use crate::auth::Caller;
use crate::config::STORAGE_VERSION;
use crate::error::GrpcStatus;
use crate::gate;
use crate::member::availability::Obstacle;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::grpc::Metadata;
use crate::threads::low_priority::spawn_low_priority;

/// The Maintenance service.
#[derive(Clone)]
pub(super) struct Maintenance {
    member: Arc<LocalMember>,
}

impl Maintenance {
    pub(super) fn new(member: Arc<LocalMember>) -> Self {
        Self { member }
    }

    pub(super) async fn status(
        &self,
        metadata: &Metadata,
        _: StatusRequest,
    ) -> Result<StatusResponse, GrpcStatus> {
        // After a crash, a member's revision is lower than before until it has caught up. etcd
        // serves nothing in that time, so programs that use its Go client never see it go back.
        if metadata.library.is_go()
            && let Err(refused) = gate::check(&self.member, Needs::Member, metadata)
        {
            return Err(refused.after_pause(&self.member).await);
        }
        self.member.require_user(metadata).await?;
        let (sizes, raft) = (
            self.member.reader.store().sizes(),
            self.member.consensus.status(),
        );
        Ok(StatusResponse {
            header: Some(self.member.headers.at(self.revision())),
            version: self.member.config.reported_version.clone(),
            // What waits for the flusher is in use, and not in the file yet.
            db_size: bytes(sizes.total_bytes.max(sizes.logical_bytes)),
            leader: raft.leader,
            raft_index: raft.committed_index,
            raft_term: raft.term,
            raft_applied_index: raft.applied_index,
            errors: self.errors(raft.leader),
            db_size_in_use: bytes(sizes.logical_bytes),
            is_learner: raft.is_learner,
            storage_version: STORAGE_VERSION.into(),
            db_size_quota: self.member.reader.quota().map_or(-1, bytes),
            downgrade_info: Some(downgrade::info(&self.member)),
        })
    }

    pub(super) async fn alarm(
        &self,
        metadata: &Metadata,
        request: AlarmRequest,
    ) -> Result<AlarmResponse, GrpcStatus> {
        match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => {
                self.member.require_user(metadata).await?;
                self.alarms(request.alarm).await
            }
            // An action that this version does not know may be a change in a newer one.
            Ok(AlarmAction::Activate | AlarmAction::Deactivate) | Err(_) => {
                let caller = self.member.require_root(metadata).await?;
                gate::check(&self.member, Needs::Log, metadata).map_err(|it| it.status)?;
                if gate::must_wait(&self.member, Needs::Log) {
                    return Err(Refusal::Behind.into());
                }
                self.change_alarm(&caller, &request).await
            }
        }
    }

    /// As in etcd, the response has no header.
    pub(super) async fn defragment(
        &self,
        metadata: &Metadata,
        _: DefragmentRequest,
    ) -> Result<DefragmentResponse, GrpcStatus> {
        self.member.require_root(metadata).await?;
        let done = self.member.consensus.defragment().await;
        done.map_err(failed)?;
        Ok(DefragmentResponse::default())
    }

    pub(super) async fn hash(
        &self,
        metadata: &Metadata,
        _: HashRequest,
    ) -> Result<HashResponse, GrpcStatus> {
        self.member.require_root(metadata).await?;
        let began = Instant::now();
        let hash = self.read_store(Store::hash).await?;
        self.member.metrics.hashes.observe_duration(began.elapsed());
        Ok(HashResponse {
            header: Some(self.member.headers.at(self.revision())),
            hash,
        })
    }

    pub(super) async fn hash_kv(
        &self,
        metadata: &Metadata,
        request: HashKvRequest,
    ) -> Result<HashKvResponse, GrpcStatus> {
        self.member.require_root(metadata).await?;
        let revision = request.revision;
        let began = Instant::now();
        let hashed = self
            .read_store(move |store| store.hash_kv(revision))
            .await?;
        let hashes = &self.member.metrics.revision_hashes;
        hashes.observe_duration(began.elapsed());
        Ok(HashKvResponse {
            header: Some(self.member.headers.at(self.revision())),
            hash: hashed.hash,
            compact_revision: hashed.compact_revision,
            hash_revision: hashed.hash_revision,
        })
    }

    /// As in etcd, the response has no header.
    pub(super) async fn move_leader(
        &self,
        metadata: &Metadata,
        request: MoveLeaderRequest,
    ) -> Result<MoveLeaderResponse, GrpcStatus> {
        self.member.require_root(metadata).await?;
        let consensus = &self.member.consensus;
        consensus.move_leader(request.target_id).await?;
        Ok(MoveLeaderResponse::default())
    }

    pub(super) async fn downgrade(
        &self,
        metadata: &Metadata,
        request: DowngradeRequest,
    ) -> Result<DowngradeResponse, GrpcStatus> {
        let caller = self.member.require_root(metadata).await?;
        downgrade::respond(&self.member, &caller, &request).await
    }

    fn revision(&self) -> i64 {
        self.member.reader.store().current()
    }

    /// Reads the whole store on a low-priority thread.
    async fn read_store<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, GrpcStatus> {
        let store = self.member.reader.store().clone();
        let permit = self.member.hash_limit.take().await;
        let reading = spawn_low_priority(move || {
            let _permit = permit;
            read(&store)
        });
        // The runtime drops blocking tasks only when the member stops.
        let read = reading.await.map_err(|_| Refusal::Stopped)?;
        Ok(read.map_err(Refusal::from)?)
    }

    /// Returns the alarms of one kind, or all alarms for NONE. Reading them needs no log entry.
    async fn alarms(&self, kind: i32) -> Result<AlarmResponse, GrpcStatus> {
        // A withdrawn or stale member may never catch up, and must still say why.
        let consensus = &self.member.consensus;
        if consensus.withdrawn().or(consensus.stale()).is_none() {
            consensus.read_barrier().await?;
        }

        // `endpoint health` takes an empty list as proof of a commit, because etcd's list passes
        // through the log. An alarm is reported in any case: a full disk may stall the log. A stale
        // member has already failed that command's read.
        let needs_proof = consensus.stale().is_none() && self.member.reported_alarms().is_empty();
        if needs_proof && !consensus.can_commit().await {
            return Err(Refusal::Timeout.into());
        }

        let matches = |alarm: &AlarmMember| kind == AlarmType::None as i32 || alarm.alarm == kind;
        let alarms = self
            .member
            .reported_alarms()
            .into_iter()
            .filter(matches)
            .collect();
        Ok(AlarmResponse {
            header: Some(self.member.headers.at(self.revision())),
            alarms,
        })
    }

    async fn change_alarm(
        &self,
        caller: &Caller,
        request: &AlarmRequest,
    ) -> Result<AlarmResponse, GrpcStatus> {
        let (member_id, alarm) = (request.member_id, request.alarm);
        let subject = AlarmMember { member_id, alarm };
        let is_derived = self.member.consensus.derived_alarms().contains(&subject);
        match self
            .member
            .propose_for(caller, RecordKind::Alarm, request.encode_to_vec().into())
            .await?
        {
            Reply::Alarm(mut response) => {
                self.member.headers.complete(&mut response.header);
                if is_derived && request.action() == AlarmAction::Deactivate {
                    self.until_lifted(&subject).await;
                    response.alarms = vec![subject];
                }
                Ok(response)
            }
            other => Err(GrpcStatus::mismatched(&other)),
        }
    }

    /// Another member's derived alarm refuses writes here until that member reports its end. It never
    /// does if its fault persists.
    async fn until_lifted(&self, alarm: &AlarmMember) {
        let member = &self.member;
        let lifted = member.until_health(|| !member.consensus.derived_alarms().contains(alarm));
        let limit = member.config.consensus.election_timeout;
        timeout(limit, lifted).await.ok();
    }

    /// Returns the member's problems with etcd's texts, its role unless it is a primary, and its
    /// condition.
    fn errors(&self, leader: u64) -> Vec<String> {
        let no_leader =
            (leader == 0).then(|| GrpcStatus::from(Refusal::NoLeader).message.into_owned());
        let alarms = self.member.alarms().into_iter().map(|alarm| {
            let kind = alarm.alarm().as_str_name();
            // Protobuf's text format, which omits zeros.
            match alarm.member_id {
                0 => format!("alarm:{kind} "),
                member => format!("memberID:{member} alarm:{kind} "),
            }
        });
        let obstacles = self.member.obstacles().into_iter().filter_map(status_error);
        let errors = no_leader.into_iter().chain(alarms).chain(obstacles);
        errors.chain(self.condition()).collect()
    }

    /// None if the member is fit.
    fn condition(&self) -> Option<String> {
        let consensus = &self.member.consensus;
        let missing_bytes = consensus.metrics().flusher.missing_bytes.get();
        Some(match consensus.condition() {
            Condition::Fit => return None,
            Condition::Full if missing_bytes > 0 => {
                format!("condition:full missingBytes:{missing_bytes} ")
            }
            other => format!("condition:{} ", other.name()),
        })
    }
}

fn status_error(obstacle: Obstacle) -> Option<String> {
    Some(match obstacle {
        Obstacle::NotPrimary(role) => format!("role:{} ", role.as_str_name()),
        Obstacle::Stalled(problem) => format!("stalled:{} ", problem.disk.name()),
        Obstacle::Withdrawn(condition) => match condition.alarm() {
            Some(alarm) => format!("withdrawn:{} ", alarm.as_str_name()),
            // The tools of 0.4.0 would take any other value of `withdrawn` for damage.
            None => format!("outOfService:{} ", condition.name().to_uppercase()),
        },
        // The replication status, the leader and the condition show these.
        Obstacle::Superseded | Obstacle::NotCurrent | Obstacle::Unfit(_) => return None,
    })
}

fn bytes(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// The response to a failed file operation.
pub(super) fn failed(error: io::Error) -> GrpcStatus {
    Refusal::Storage(error.to_string().into()).into()
}
