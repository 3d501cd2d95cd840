//! The calls to the source beside its feed: who it is, how far it has come, and the two ways to stop its writes.

use keystead_client::relay::Relay;
use keystead_client::{Client, Kind};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{self as etcd, AlarmRequest, AlarmResponse, AlarmType};
use keystead_proto::internal::{Cursor, Role};
use keystead_proto::replication::{
    ChangesRequest, DemoteRequest, DemoteResponse, StatusRequest, StatusResponse,
};
use prost::Message;

use crate::problem::Problem;

/// The member id in the alarm that stops etcd. It tells that alarm from a real one.
const ALARM_MEMBER: u64 = u64::from_be_bytes(*b"keystead");

/// The source, over a connection that no snapshot or feed keeps busy.
pub(crate) struct Source {
    pub(crate) client: Client,
}

/// What a member of the source says about its cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    pub(crate) cluster_id: u64,
    pub(crate) revision: i64,
    /// An etcd with the alarm of a promotion counts as demoted.
    pub(crate) role: Role,
    /// Also true for a Keystead that is too old to have roles.
    pub(crate) is_etcd: bool,
    /// Whether it has the same `--standby-of` as this member, which then names this cluster.
    pub(crate) follows_itself: bool,
}

impl Source {
    pub(crate) async fn status(&self) -> Result<Status, Problem> {
        // Unlike `Client::status`, this leaves a member that has no leader.
        let path = "/etcdserverpb.Maintenance/Status";
        let member: etcd::StatusResponse = self.call(path, etcd::StatusRequest {}).await?;
        let header = member.header.unwrap_or_default();
        let alarm = ALARM_MEMBER.to_string();
        let is_stopped = member.errors.iter().any(|error| error.contains(&alarm));
        let etcd = Status {
            cluster_id: header.cluster_id,
            revision: header.revision,
            role: if is_stopped {
                Role::Demoted
            } else {
                Role::Primary
            },
            is_etcd: true,
            follows_itself: false,
        };
        let path = "/keystead.replication.Replication/Status";
        match self.call::<StatusResponse>(path, StatusRequest {}).await {
            Ok(status) => Ok(Status {
                role: status.role(),
                is_etcd: false,
                follows_itself: status.source == self.client.endpoints(),
                ..etcd
            }),
            Err(Problem::Unreachable(error)) if error.kind == Kind::Unimplemented => Ok(etcd),
            Err(problem) => Err(problem),
        }
    }

    /// The end of Keystead's log, and the revision there.
    pub(crate) async fn end_of_log(&self) -> Result<(Cursor, i64), Problem> {
        let relay = Relay::new(&self.client, None);
        let mut changes = relay.changes(&ChangesRequest { after: None }).await?;
        let first = tokio::time::timeout(self.client.call_options().deadline, changes.batch());
        let first = first.await.unwrap_or(Ok(None))?;
        let silent = || {
            changes
                .endpoint()
                .unavailable("the member sends no changes")
                .into()
        };
        let end = first.and_then(|batch| Some((batch.after?, batch.source_revision)));
        end.ok_or_else(silent)
    }

    /// Stops Keystead's writes.
    pub(crate) async fn demote(&self) -> Result<DemoteResponse, Problem> {
        let path = "/keystead.replication.Replication/Demote";
        self.call(path, DemoteRequest {}).await
    }

    /// Stops etcd's writes. The alarm NOSPACE would still let keys be deleted and leases expire.
    pub(crate) async fn raise_alarm(&self) -> Result<AlarmResponse, Problem> {
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: ALARM_MEMBER,
            alarm: AlarmType::Corrupt.into(),
        };
        self.call("/etcdserverpb.Maintenance/Alarm", request).await
    }

    /// Makes a call that is safe to repeat.
    async fn call<A: Message + Default>(
        &self,
        path: &'static str,
        request: impl Message,
    ) -> Result<A, Problem> {
        let (relay, request) = (Relay::new(&self.client, None), request.encode_to_vec());
        Ok(A::decode(relay.read(path, &request).await?)?)
    }
}
