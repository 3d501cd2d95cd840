//! Finds the primary among the endpoints of several clusters, and notices when another cluster
//! takes its place.
//!
//! A feed stays with its cluster even if that is demoted, because a standby needs its last changes.
//! A consumer that wants the newest writes lets a `RolePoller` choose the source.

use std::time::Duration;

use keystead_client::relay::client_among;
use keystead_client::{Client, Error};
use keystead_proto::internal::{Role, Timeline};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::error::is_refusal;
use crate::role_status::{Outdated, RoleStatus};
use crate::source::Source;
use crate::task::Task;

/// The pause between two requests to an endpoint.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the other endpoints may take once a primary has responded. A later response may still
/// correct the choice.
const GRACE: Duration = Duration::from_secs(1);

/// Keeps asking each endpoint of a client for its role, over a connection of its own.
pub struct RolePoller {
    client: Client,
    responses: watch::Sender<Responses>,
    _polling: Vec<Task<()>>,
}

/// The last response of each endpoint. `None` until its first call has ended.
struct Responses(Vec<(String, Option<Result<RoleStatus, Error>>)>);

/// The cluster that has the newest writes.
pub struct Primary {
    /// Contains the endpoints of this cluster, and those that have not responded.
    pub source: Source,
    status: RoleStatus,
}

/// Why no endpoint belongs to the current primary.
#[derive(Debug, thiserror::Error)]
pub enum NoPrimary {
    /// No endpoint has responded, or one has refused the client.
    #[error(transparent)]
    Call(#[from] Error),
    /// The endpoints that responded, each with the reason why it is not the primary.
    #[error("no endpoint belongs to the current primary: {}", reasons(.0))]
    Outdated(Vec<(String, Outdated)>),
}

impl RolePoller {
    /// Starts polling the endpoints.
    ///
    /// # Errors
    /// An endpoint is not valid.
    pub fn start(client: &Client) -> Result<RolePoller, Error> {
        let endpoints = client.current_options().endpoints;
        let responses = Responses(endpoints.iter().map(|it| (it.clone(), None)).collect());
        let responses = watch::Sender::new(responses);
        let mut polling = Vec::new();
        for (index, endpoint) in endpoints.iter().enumerate() {
            let (member, responses) = (client.at(endpoint)?, responses.clone());
            polling.push(Task::spawn(async move {
                loop {
                    let response = RoleStatus::of(&member).await;
                    responses.send_modify(|all| all.0[index].1 = Some(response));
                    sleep(INTERVAL).await;
                }
            }));
        }
        Ok(RolePoller {
            client: client.clone(),
            responses,
            _polling: polling,
        })
    }

    /// Chooses a primary that no other cluster has superseded. `known` is the consumer's timeline:
    /// a cluster that continues it is preferred, and its ancestors are refused.
    ///
    /// # Errors
    /// See [`NoPrimary`].
    pub async fn primary(&self, known: Option<&Timeline>) -> Result<Primary, NoPrimary> {
        let has_any = |all: &Responses| all.is_complete() || all.choose(known).is_some();
        self.wait_until(has_any).await;
        let _ = timeout(GRACE, self.wait_until(Responses::is_complete)).await;
        let responses = self.responses.borrow();
        let Some(status) = responses.choose(known).cloned() else {
            return Err(responses.failure(known));
        };
        let usable = responses.0.iter().filter(|(_, it)| !is_refused(it));
        let mut endpoints = Vec::from_iter(usable.map(|(endpoint, _)| endpoint.clone()));
        for (endpoint, other, outdated) in responses.assessed(known) {
            if outdated.is_some() || !other.is_same_cluster(&status) {
                endpoints.retain(|it| it != endpoint);
            }
        }
        let source = Source::new(client_among(&self.client, endpoints)?);
        Ok(Primary { source, status })
    }

    /// Waits until `primary` has the wrong endpoints: one of them is outdated, or another one leads
    /// to the same cluster, to its successor, or to the only primary that is left. `timeline` is
    /// that of its feed. It also returns when the client's profile has other endpoints, which need
    /// a new poller.
    pub async fn moved(&self, primary: &Primary, timeline: Option<&Timeline>) {
        let endpoints = primary.source.client().endpoints();
        let has_moved = |all: &Responses| all.has_moved(&primary.status, endpoints, timeline);
        tokio::select! {
            () = self.wait_until(has_moved) => {}
            () = self.endpoints_changed() => {}
        }
    }

    async fn endpoints_changed(&self) {
        let polled = Vec::from_iter(self.responses.borrow().0.iter().map(|it| it.0.clone()));
        while self.client.current_options().endpoints == polled {
            sleep(INTERVAL).await;
        }
    }

    /// The endpoints of the cluster that has the newest writes, by the last responses. `known` is
    /// as for [`primary`](Self::primary).
    pub fn newest(&self, known: Option<&Timeline>) -> Option<Vec<String>> {
        let responses = self.responses.borrow();
        let chosen = responses.choose(known)?;
        let assessed = responses.assessed(known).into_iter();
        let own =
            assessed.filter(|(_, it, outdated)| outdated.is_none() && it.is_same_cluster(chosen));
        Some(own.map(|(endpoint, ..)| endpoint.clone()).collect())
    }

    /// The endpoints whose last response has a role and a timeline id that `fits` accepts. None if
    /// there is none.
    pub fn matching(&self, fits: impl Fn(Role, Option<u64>) -> bool) -> Option<Vec<String>> {
        let responses = self.responses.borrow();
        let assessed = responses.assessed(None).into_iter();
        let fitting =
            assessed.filter(|(_, it, _)| fits(it.role, it.timeline.as_ref().map(|it| it.id)));
        let endpoints = Vec::from_iter(fitting.map(|(endpoint, ..)| endpoint.clone()));
        (!endpoints.is_empty()).then_some(endpoints)
    }

    /// The endpoints that responded last time, if only with a refusal. A client stays connected to
    /// such an endpoint, so it must not be given one of the wrong cluster.
    pub fn responding(&self) -> Vec<String> {
        let responses = self.responses.borrow();
        let all = responses.0.iter();
        let responding = all.filter(|(_, it)| matches!(it, Some(Ok(_))) || is_refused(it));
        responding.map(|(endpoint, _)| endpoint.clone()).collect()
    }

    /// The first endpoint whose last call has failed, with the error.
    pub fn failure(&self) -> Option<(String, Error)> {
        let responses = self.responses.borrow();
        let mut all = responses.0.iter();
        all.find_map(|(endpoint, it)| {
            Some((endpoint.clone(), it.as_ref()?.as_ref().err()?.clone()))
        })
    }

    async fn wait_until(&self, condition: impl FnMut(&Responses) -> bool) {
        drop(self.responses.subscribe().wait_for(condition).await);
    }
}

impl Primary {
    /// The cluster id in its response headers.
    pub fn cluster_id(&self) -> u64 {
        self.status.cluster_id
    }

    /// Whether its feeds read a [history](crate::Kind::History).
    pub fn is_etcd(&self) -> bool {
        self.status.is_etcd
    }
}

impl Responses {
    fn is_complete(&self) -> bool {
        self.0.iter().all(|(_, response)| response.is_some())
    }

    /// The endpoints that have reported their role.
    fn assessed(&self, known: Option<&Timeline>) -> Vec<(&String, &RoleStatus, Option<Outdated>)> {
        let all = self.0.iter();
        let all = all.filter_map(|(endpoint, it)| Some((endpoint, it.as_ref()?.as_ref().ok()?)));
        let statuses = all.clone().map(|(_, status)| status);
        let primaries = Vec::from_iter(statuses.filter(|it| it.role == Role::Primary));
        all.map(|(endpoint, it)| (endpoint, it, it.outdated(&primaries, known)))
            .collect()
    }

    fn choose(&self, known: Option<&Timeline>) -> Option<&RoleStatus> {
        let all = self.assessed(known).into_iter();
        let current = all.filter_map(|(_, it, outdated)| outdated.is_none().then_some(it));
        current.min_by_key(|it| !it.continues(known))
    }

    /// Whether `endpoints`, which were chosen for the cluster with the status `chosen`, are wrong.
    fn has_moved(
        &self,
        chosen: &RoleStatus,
        endpoints: &[String],
        known: Option<&Timeline>,
    ) -> bool {
        let assessed = self.assessed(known);
        let is_silent = !assessed.iter().any(|it| endpoints.contains(it.0));
        assessed.into_iter().any(|(endpoint, status, outdated)| {
            let is_related = status.is_same_cluster(chosen) || status.continues(known);
            match endpoints.contains(endpoint) {
                true => outdated.is_some(),
                false => outdated.is_none() && (is_related || is_silent),
            }
        })
    }

    fn failure(&self, known: Option<&Timeline>) -> NoPrimary {
        let assessed = self.assessed(known).into_iter();
        let outdated = assessed.filter_map(|(endpoint, _, why)| Some((endpoint.clone(), why?)));
        let outdated = Vec::from_iter(outdated);
        let errors = self
            .0
            .iter()
            .filter_map(|(_, it)| it.as_ref()?.as_ref().err());
        match errors.max_by_key(|it| is_refusal(it)) {
            Some(error) if outdated.is_empty() => error.clone().into(),
            _ => NoPrimary::Outdated(outdated),
        }
    }
}

fn is_refused(response: &Option<Result<RoleStatus, Error>>) -> bool {
    matches!(response, Some(Err(error)) if is_refusal(error))
}

fn reasons(outdated: &[(String, Outdated)]) -> String {
    let all = outdated.iter();
    Vec::from_iter(all.map(|(endpoint, why)| format!("{endpoint} {why}"))).join("; ")
}
