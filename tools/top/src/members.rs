//! Connects to each member separately, and explains why a member did not respond. The user's
//! endpoints are tried first, because they also work through a tunnel.

use std::collections::{BTreeMap, HashMap};

use futures::future::join_all;
use keystead_client::relay::Relay;
use keystead_client::{Client, Kind};
use keystead_status::{Role, Status, may_call};
use prost::Message;

use crate::error::Error;

/// What a user of etcd can do instead.
const WITHOUT_TOP: &str = "`keystead endpoint status` shows the size of the store, `keystead ui` that of each prefix \
                           without its history, and /metrics the calls of each method";

/// Keeps a connection to each address.
pub struct Members<'a> {
    cluster: &'a Client,
    clients: HashMap<String, Client>,
}

/// A member, and its client or why there is none.
pub struct Member {
    pub(super) name: String,
    pub(super) is_learner: bool,
    client: Result<Client, Failure>,
}

/// Why a member has not responded.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) message: String,
    /// None if no call was made.
    error: Option<keystead_client::Error>,
}

/// The outcomes of a call to each member.
pub(super) struct Responses<'a, A> {
    pub(super) responded: Vec<(&'a Member, A)>,
    /// A sentence for each other member.
    pub(super) missing: Vec<String>,
}

impl<'a> Members<'a> {
    /// Connects to nothing yet. `cluster` has the user's endpoints and credentials.
    pub fn new(cluster: &'a Client) -> Self {
        let clients = HashMap::new();
        Self { cluster, clients }
    }

    /// Lists the members that have started, by name.
    ///
    /// # Errors
    /// No endpoint returns the member list.
    pub async fn find(&mut self) -> Result<Vec<Member>, Error> {
        let endpoints = &self.cluster.current_options().endpoints;
        let mut probed = self.probe(endpoints.clone()).await;
        let mut listed = list(&probed).await?;
        listed.retain(|member| !member.client_urls.is_empty());
        listed.sort_by(|a, b| a.name.cmp(&b.name));
        let find = |probed: &Probed, id| {
            let mut responded = probed.values().flatten();
            responded.find(|it| it.id == id).map(|it| it.client.clone())
        };
        let unfound = listed
            .iter()
            .filter(|member| find(&probed, member.id).is_none());
        let urls = unfound.flat_map(|member| member.client_urls.iter().cloned());
        let urls = Vec::from_iter(
            urls.filter(|url| may_call(url, endpoints) && !probed.contains_key(url)),
        );
        probed.extend(self.probe(urls).await);
        let members = listed.into_iter().map(|member| {
            let mut failures = member
                .client_urls
                .iter()
                .filter_map(|url| probed.get(url)?.clone().err());
            let client = find(&probed, member.id).ok_or_else(|| {
                let unknown = || {
                    Failure::new("it has no address that can be used here; add one to --endpoints")
                };
                failures.next().unwrap_or_else(unknown)
            });
            Member {
                name: member.name,
                is_learner: member.is_learner,
                client,
            }
        });
        Ok(members.collect())
    }

    /// Asks at all addresses at once which member responds there.
    async fn probe(&mut self, addresses: Vec<String>) -> Probed {
        let clients = Vec::from_iter(addresses.iter().map(|address| self.client(address)));
        let responses = clients.into_iter().map(async |client| {
            let client = client?;
            client.ready().await?;
            let status = Status::from(client.status().await?);
            Ok(Responder {
                id: status.response.header.member_id,
                role: status.role,
                client,
            })
        });
        addresses
            .into_iter()
            .zip(join_all(responses).await)
            .collect()
    }

    fn client(&mut self, address: &str) -> Result<Client, Failure> {
        if let Some(client) = self.clients.get(address) {
            return Ok(client.clone());
        }
        let builder = self.cluster.to_builder().configure(|options| {
            options.wait_for_server = false;
            options.call.requires_leader = false;
        });
        let client = builder.at(address.to_owned()).lazy()?;
        self.clients.insert(address.to_owned(), client.clone());
        Ok(client)
    }
}

type Probed = BTreeMap<String, Result<Responder, Failure>>;

/// The member at an address.
#[derive(Clone)]
struct Responder {
    id: u64,
    role: Role,
    client: Client,
}

/// Reads the member list at one of the addresses. A further connection would be among those that
/// `top` shows or closes.
async fn list(probed: &Probed) -> Result<Vec<keystead_client::Member>, Error> {
    let mut outcomes = Vec::from_iter(probed.values());
    // The endpoints may also name the standby of a cluster.
    outcomes.sort_by_key(|it| it.as_ref().is_ok_and(|found| found.role != Role::Primary));
    let mut last = Failure::new("no endpoint is given");
    for outcome in outcomes {
        last = match outcome {
            Ok(found) => match found.client.members_of_one().await {
                Ok(list) => return Ok(list.members),
                Err(error) => error.into(),
            },
            Err(failure) => failure.clone(),
        };
    }
    let plain = || Error::NoResponse(last.message);
    Err(last.error.map_or_else(plain, Error::Cluster))
}

impl Member {
    /// Makes a call that is safe to repeat.
    pub(super) async fn read<A: Message + Default>(
        &self,
        method: &'static str,
        request: &impl Message,
    ) -> Result<A, Failure> {
        let relay = Relay::new(&self.client.clone()?, None);
        let response = relay.read(method, &request.encode_to_vec()).await?;
        A::decode(response).map_err(|error| Failure::new(&error.to_string()))
    }
}

impl Failure {
    fn new(message: &str) -> Self {
        Self {
            message: message.to_owned(),
            error: None,
        }
    }

    fn is(&self, kind: Kind) -> bool {
        self.error.as_ref().is_some_and(|error| error.kind == kind)
    }
}

impl From<keystead_client::Error> for Failure {
    fn from(error: keystead_client::Error) -> Self {
        Self {
            message: error.message.clone(),
            error: Some(error),
        }
    }
}

impl<'a, A> Responses<'a, A> {
    /// Sorts the outcomes, which are in the order of `members`.
    ///
    /// # Errors
    /// No member has responded.
    pub(super) fn of(
        members: &'a [Member],
        outcomes: Vec<Result<A, Failure>>,
    ) -> Result<Self, Error> {
        let (mut responded, mut failed) = (Vec::new(), Vec::new());
        for (member, outcome) in members.iter().zip(outcomes) {
            match outcome {
                Ok(response) => responded.push((member, response)),
                Err(failure) => failed.push((&member.name, failure)),
            }
        }
        let any = |kind| failed.iter().any(|(_, failure)| failure.is(kind));
        let missing =
            Vec::from_iter(failed.iter().map(
                |(name, failure)| match failure.is(Kind::Unimplemented) {
                    true => format!(
                        "{name} is left out: its release does not count clients; upgrade it"
                    ),
                    false => format!("{name} is left out: {}", failure.message),
                },
            ));
        if !responded.is_empty() {
            return Ok(Self { responded, missing });
        }
        let message = if any(Kind::Unimplemented) {
            format!(
                "this cluster is etcd or an older Keystead, which cannot list or disconnect its clients, or measure its \
                 history; {WITHOUT_TOP}"
            )
        } else if any(Kind::PermissionDenied) {
            "permission denied: only a user with the role root may see or disconnect other clients"
                .to_owned()
        } else {
            missing.join("; ")
        };
        Err(Error::NoResponse(message))
    }
}
