//! Calls to the source other than the change feed: reading its identity and position, and stopping
//! the writes of a Keystead source.

use keystead_client::relay::{Relay, client_among};
use keystead_client::{Client, KeyRange, Kind, Range, RangeResult};
use keystead_proto::etcdserverpb as etcd;
use keystead_proto::internal::{Promotion, Role, Stage, Timeline};
use keystead_proto::replication::{
    Batch, ChangesRequest, DemoteRequest, DemoteResponse, HandOverRequest, HandOverResponse,
    StatusRequest, StatusResponse, Ticket,
};
use keystead_state::timeline::is_fence;
use prost::Message;
use tokio::sync::watch;

use crate::problem::Problem;

/// The source, over a connection that no snapshot or feed keeps busy.
pub(crate) struct SourceControl {
    /// Has all endpoints of `--standby-of`.
    pub(crate) configured: Client,
    /// Has only the endpoints of the selected source cluster.
    pub(crate) selected: watch::Sender<Client>,
}

/// What a member of the source says about its cluster.
#[derive(Debug)]
pub(crate) struct Status {
    pub(crate) cluster_id: u64,
    pub(crate) revision: i64,
    pub(crate) term: u64,
    /// An etcd with the alarm of a promotion counts as demoted.
    pub(crate) role: Role,
    /// Also true for a Keystead that is too old to have roles.
    pub(crate) is_etcd: bool,
    /// Whether the responding member has the same `--standby-of` as this one, so that the flag
    /// points to this very cluster.
    pub(crate) follows_itself: bool,
    pub(crate) timeline: Option<Timeline>,
    pub(crate) successor: Option<Promotion>,
    pub(crate) ticket: Option<Ticket>,
}

impl Status {
    /// The standby that takes over or has done so, unless that is the promotion `own`.
    pub(crate) fn other_successor(&self, own: u64) -> Option<&Promotion> {
        let successor = self.successor.as_ref();
        successor.filter(|it| it.id != own && it.stage() != Stage::Aborted)
    }

    /// The stage of a promotion at the source, if it knows it.
    pub(crate) fn stage_of(&self, promotion: u64) -> Option<Stage> {
        let successor = self.successor.as_ref();
        successor
            .filter(|it| it.id == promotion)
            .map(Promotion::stage)
    }
}

impl SourceControl {
    pub(crate) fn new(configured: Client) -> Self {
        let selected = watch::Sender::new(configured.clone());
        Self {
            configured,
            selected,
        }
    }

    pub(crate) fn client(&self) -> Client {
        self.selected.borrow().clone()
    }

    /// Makes all further calls use these of the configured endpoints.
    pub(crate) fn select(&self, endpoints: Vec<String>) {
        if let Ok(client) = client_among(&self.configured, endpoints) {
            self.selected.send_replace(client);
        }
    }

    pub(crate) async fn status(&self) -> Result<Status, Problem> {
        // Unlike `Client::status`, this fails over from a member that has no leader.
        let path = "/etcdserverpb.Maintenance/Status";
        let member: etcd::StatusResponse = self.call(path, etcd::StatusRequest {}).await?;
        let header = member.header.unwrap_or_default();
        let words = member.errors.iter().flat_map(|it| it.split([' ', ':']));
        let is_stopped = words.filter_map(|word| word.parse().ok()).any(is_fence);
        let etcd = Status {
            cluster_id: header.cluster_id,
            revision: header.revision,
            term: member.raft_term,
            role: if is_stopped {
                Role::Demoted
            } else {
                Role::Primary
            },
            is_etcd: true,
            follows_itself: false,
            timeline: None,
            successor: None,
            ticket: None,
        };
        let path = "/keystead.replication.Replication/Status";
        match self.call::<StatusResponse>(path, StatusRequest {}).await {
            Ok(status) => Ok(Status {
                role: status.role(),
                is_etcd: false,
                follows_itself: status.source == self.configured.endpoints(),
                timeline: status.timeline,
                successor: status.successor,
                ticket: status.ticket,
                ..etcd
            }),
            Err(Problem::Unreachable(error)) if error.kind == Kind::Unimplemented => Ok(etcd),
            Err(problem) => Err(problem),
        }
    }

    /// The first batch from the end of Keystead's log.
    pub(crate) async fn end_of_log(&self) -> Result<Batch, Problem> {
        let relay = Relay::new(&self.client(), None);
        let request = ChangesRequest {
            after: None,
            identify: true,
        };
        let mut changes = relay.changes(&request).await?;
        let deadline = self.configured.call_options().deadline;
        let first = tokio::time::timeout(deadline, changes.batch());
        let first = first.await.unwrap_or(Ok(None))?;
        let silent = || {
            changes
                .endpoint()
                .unavailable("the member sends no changes")
                .into()
        };
        first.ok_or_else(silent)
    }

    /// Stops the writes of a Keystead that cannot record its successor.
    pub(crate) async fn demote(&self) -> Result<DemoteResponse, Problem> {
        let path = "/keystead.replication.Replication/Demote";
        self.call_once(path, DemoteRequest {}).await
    }

    /// Tells Keystead how far a promotion has come. `None` if it has a member that is too old for
    /// that.
    pub(crate) async fn send_stage(
        &self,
        promotion: &Promotion,
        stage: Stage,
        ticket: Option<Ticket>,
    ) -> Result<Option<HandOverResponse>, Problem> {
        let promotion = Some(Promotion {
            stage: stage.into(),
            ..promotion.clone()
        });
        let path = "/keystead.replication.Replication/HandOver";
        let request = HandOverRequest { promotion, ticket };
        let response = match stage {
            // A repetition could reach another cluster.
            Stage::Begun => self.call_once(path, request).await,
            _ => self.call(path, request).await,
        };
        match response {
            Err(Problem::Unreachable(error)) if error.kind == Kind::Unimplemented => Ok(None),
            response => response.map(Some),
        }
    }

    /// Makes a linearizable read at `revision`, only for its header or error. This works under
    /// etcd's alarm.
    pub(crate) async fn read(&self, revision: i64) -> keystead_client::Result<RangeResult> {
        let range = Range {
            revision,
            count_only: true,
            ..Range::new(KeyRange::key("\0"))
        };
        self.client().range(range).await
    }

    /// Makes a call that is applied at most once.
    pub(crate) async fn call_once<A: Message + Default>(
        &self,
        path: &'static str,
        request: impl Message,
    ) -> Result<A, Problem> {
        let (relay, request) = (Relay::new(&self.client(), None), request.encode_to_vec());
        Ok(A::decode(relay.write(path, &request).await?)?)
    }

    /// Makes a call that is safe to repeat.
    pub(crate) async fn call<A: Message + Default>(
        &self,
        path: &'static str,
        request: impl Message,
    ) -> Result<A, Problem> {
        let (relay, request) = (Relay::new(&self.client(), None), request.encode_to_vec());
        Ok(A::decode(relay.read(path, &request).await?)?)
    }
}
