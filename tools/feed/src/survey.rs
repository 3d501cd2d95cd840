//! Finds the primary among the endpoints of several clusters, and notices when another cluster takes its place.
//!
//! A feed stays with its cluster even if that is demoted, because a standby needs its last changes. A consumer that wants
//! the newest writes lets a survey choose the source.

use std::time::Duration;

use keystead_client::relay::client_among;
use keystead_client::{Client, Error, Kind};
use keystead_proto::internal::{Role, Timeline};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::source::Source;
use crate::standing::{Outdated, Standing};
use crate::task::Task;

/// The pause between two questions to an endpoint.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the other endpoints may take once a primary has answered. A later answer may still correct the choice.
const GRACE: Duration = Duration::from_secs(1);

/// Keeps asking each endpoint of a client for its role, over a connection of its own.
pub struct Survey {
    client: Client,
    answers: watch::Sender<Answers>,
    _asking: Vec<Task<()>>,
}

/// The last answer of each endpoint. `None` until its first call has ended.
struct Answers(Vec<(String, Option<Result<Standing, Error>>)>);

/// The cluster that has the newest writes.
pub struct Primary {
    /// Contains the endpoints of this cluster, and those that have not responded.
    pub source: Source,
    standing: Standing,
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

impl Survey {
    /// Starts polling the endpoints.
    ///
    /// # Errors
    /// An endpoint is not valid.
    pub fn start(client: &Client) -> Result<Survey, Error> {
        let endpoints = client.endpoints().iter();
        let answers = Answers(endpoints.clone().map(|it| (it.clone(), None)).collect());
        let answers = watch::Sender::new(answers);
        let mut asking = Vec::new();
        for (index, endpoint) in endpoints.enumerate() {
            let (member, answers) = (client.at(endpoint)?, answers.clone());
            asking.push(Task::spawn(async move {
                loop {
                    let answer = Standing::of(&member).await;
                    answers.send_modify(|all| all.0[index].1 = Some(answer));
                    sleep(INTERVAL).await;
                }
            }));
        }
        Ok(Survey {
            client: client.clone(),
            answers,
            _asking: asking,
        })
    }

    /// Chooses a primary that no other cluster has superseded. `known` is the consumer's timeline: a cluster that
    /// continues it is preferred, and its ancestors are refused.
    ///
    /// # Errors
    /// See [`NoPrimary`].
    pub async fn primary(&self, known: Option<&Timeline>) -> Result<Primary, NoPrimary> {
        let has_any = |all: &Answers| all.is_complete() || all.choose(known).is_some();
        self.wait_until(has_any).await;
        let _ = timeout(GRACE, self.wait_until(Answers::is_complete)).await;
        let answers = self.answers.borrow();
        let Some(standing) = answers.choose(known).cloned() else {
            return Err(answers.failure(known));
        };
        let mut endpoints = self.client.endpoints().to_vec();
        for (endpoint, other, outdated) in answers.judged(known) {
            if outdated.is_some() || !other.is_like(&standing) {
                endpoints.retain(|it| it != endpoint);
            }
        }
        let source = Source::new(client_among(&self.client, endpoints)?);
        Ok(Primary { source, standing })
    }

    /// Waits until `primary` has the wrong endpoints: one of them is outdated, or another one leads to the same cluster or
    /// to its successor. `timeline` is that of its feed.
    pub async fn moved(&self, primary: &Primary, timeline: Option<&Timeline>) {
        let is_wrong = |(endpoint, standing, outdated): (&String, &Standing, Option<Outdated>)| {
            let is_kin = standing.is_like(&primary.standing) || standing.continues(timeline);
            match primary.source.client().endpoints().contains(endpoint) {
                true => outdated.is_some(),
                false => outdated.is_none() && is_kin,
            }
        };
        self.wait_until(|all| all.judged(timeline).into_iter().any(is_wrong))
            .await;
    }

    /// The endpoints of the cluster that has the newest writes, by the last responses. `known` is as for
    /// [`primary`](Self::primary).
    pub fn newest(&self, known: Option<&Timeline>) -> Option<Vec<String>> {
        let answers = self.answers.borrow();
        let chosen = answers.choose(known)?;
        let judged = answers.judged(known).into_iter();
        let own = judged.filter(|(_, it, outdated)| outdated.is_none() && it.is_like(chosen));
        Some(own.map(|(endpoint, ..)| endpoint.clone()).collect())
    }

    /// The endpoints whose last response has a role and a timeline id that `fits` accepts. None if there is none.
    pub fn matching(&self, fits: impl Fn(Role, Option<u64>) -> bool) -> Option<Vec<String>> {
        let answers = self.answers.borrow();
        let judged = answers.judged(None).into_iter();
        let fitting =
            judged.filter(|(_, it, _)| fits(it.role, it.timeline.as_ref().map(|it| it.id)));
        let endpoints = Vec::from_iter(fitting.map(|(endpoint, ..)| endpoint.clone()));
        (!endpoints.is_empty()).then_some(endpoints)
    }

    /// The first endpoint whose last call has failed, with the error.
    pub fn failure(&self) -> Option<(String, Error)> {
        let answers = self.answers.borrow();
        let mut all = answers.0.iter();
        all.find_map(|(endpoint, it)| {
            Some((endpoint.clone(), it.as_ref()?.as_ref().err()?.clone()))
        })
    }

    async fn wait_until(&self, condition: impl FnMut(&Answers) -> bool) {
        drop(self.answers.subscribe().wait_for(condition).await);
    }
}

impl Primary {
    /// The cluster id in its response headers.
    pub fn cluster_id(&self) -> u64 {
        self.standing.cluster_id
    }

    /// Whether its feeds read a [history](crate::Kind::History).
    pub fn is_etcd(&self) -> bool {
        self.standing.is_etcd
    }

    /// Whether it has `timeline`, or a descendant of it.
    pub fn continues(&self, timeline: &Timeline) -> bool {
        self.standing.continues(Some(timeline))
    }
}

impl Answers {
    fn is_complete(&self) -> bool {
        self.0.iter().all(|(_, answer)| answer.is_some())
    }

    /// The endpoints that have answered.
    fn judged(&self, known: Option<&Timeline>) -> Vec<(&String, &Standing, Option<Outdated>)> {
        let all = self.0.iter();
        let all = all.filter_map(|(endpoint, it)| Some((endpoint, it.as_ref()?.as_ref().ok()?)));
        let standings = all.clone().map(|(_, standing)| standing);
        let primaries = Vec::from_iter(standings.filter(|it| it.role == Role::Primary));
        all.map(|(endpoint, it)| (endpoint, it, it.outdated(&primaries, known)))
            .collect()
    }

    fn choose(&self, known: Option<&Timeline>) -> Option<&Standing> {
        let all = self.judged(known).into_iter();
        let current = all.filter_map(|(_, it, outdated)| outdated.is_none().then_some(it));
        current.min_by_key(|it| !it.continues(known))
    }

    fn failure(&self, known: Option<&Timeline>) -> NoPrimary {
        let judged = self.judged(known).into_iter();
        let outdated = judged.filter_map(|(endpoint, _, why)| Some((endpoint.clone(), why?)));
        let outdated = Vec::from_iter(outdated);
        let errors = self
            .0
            .iter()
            .filter_map(|(_, it)| it.as_ref()?.as_ref().err());
        let is_refusal =
            |it: &&Error| matches!(it.kind, Kind::Unauthenticated | Kind::PermissionDenied);
        match errors.max_by_key(is_refusal) {
            Some(error) if outdated.is_empty() => error.clone().into(),
            _ => NoPrimary::Outdated(outdated),
        }
    }
}

fn reasons(outdated: &[(String, Outdated)]) -> String {
    let all = outdated.iter();
    Vec::from_iter(all.map(|(endpoint, why)| format!("{endpoint} {why}"))).join("; ")
}
