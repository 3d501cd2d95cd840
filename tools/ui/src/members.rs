//! Finds the address of a member by its id. Addresses come only from the user's endpoints and from
//! the cluster's member list. The user's come first, because they also work through a tunnel.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http::{HeaderValue, Response};
use keystead_client::mutex::Mutex;
use keystead_client::relay::Relay;
use keystead_client::{Client, Code};
use keystead_proto::etcdserverpb::{Member, MemberListResponse};
use keystead_status::may_call;
use prost::Message as _;
use tokio::time::timeout;

use crate::endpoint::Endpoint;
use crate::refusal::Refusal;

/// How long only the user's endpoints are asked. One that hangs must not hide the members at other
/// addresses.
const HEAD_START: Duration = Duration::from_secs(1);

/// The members that were found so far.
pub(crate) struct Members {
    /// For the member list.
    client: Client,
    /// The user's endpoints at their last use, by address.
    given: Mutex<HashMap<String, Arc<Endpoint>>>,
    /// Holds only ids of the latest member list.
    found: Mutex<HashMap<u64, Arc<Endpoint>>>,
}

impl Members {
    pub(crate) fn new(client: Client) -> Members {
        Members {
            client,
            given: Mutex::default(),
            found: Mutex::default(),
        }
    }

    /// Returns the address at which a member responds. The caller must [`Members::forget`] it when
    /// it stops responding.
    pub(crate) async fn find(
        &self,
        id: u64,
        token: Option<HeaderValue>,
    ) -> Result<Arc<Endpoint>, Refusal> {
        if let Some(endpoint) = self.found.lock().get(&id) {
            return Ok(endpoint.clone());
        }
        let member = self.listed(id, token.clone()).await?;
        let ask = |candidates| responding_as(id, candidates, token.as_ref());
        let endpoint = match timeout(HEAD_START, ask(self.given())).await {
            Ok(Err(refusal)) if !concerns_user(&refusal) => ask(self.advertised(&member)).await?,
            Ok(given) => given?,
            Err(_) => ask([self.given(), self.advertised(&member)].concat()).await?,
        };
        self.found.lock().insert(id, endpoint.clone());
        Ok(endpoint)
    }

    /// The metrics of the first endpoint that serves them. They need no login, so they also tell
    /// why none succeeds.
    pub(crate) async fn any_metrics(&self) -> Result<Response<Bytes>, Refusal> {
        let given = self.given();
        let mut responses = FuturesUnordered::from_iter(given.iter().map(|it| it.metrics()));
        let mut last = Err(Refusal::not_served());
        while last.is_err()
            && let Some(response) = responses.next().await
        {
            last = response;
        }
        last
    }

    /// Makes the next request search again, because the member may have moved.
    pub(crate) fn forget(&self, id: u64) {
        self.found.lock().remove(&id);
    }

    async fn listed(&self, id: u64, token: Option<HeaderValue>) -> Result<Member, Refusal> {
        self.client.ready().await?;
        let relay = Relay::new(&self.client, token);
        let list = relay.read("/etcdserverpb.Cluster/MemberList", &[]).await?;
        let list = MemberListResponse::decode(list)
            .map_err(|error| Refusal::new(Code::Internal, error))?;
        let is_listed = |id: &u64| list.members.iter().any(|member| member.id == *id);
        self.found.lock().retain(|id, _| is_listed(id));
        let member = list.members.into_iter().find(|member| member.id == id);
        member.ok_or_else(|| Refusal::new(Code::NotFound, "etcdserver: member not found"))
    }

    /// The user's endpoints, which change with the profile.
    fn given(&self) -> Vec<Arc<Endpoint>> {
        let addresses = self.client.current_options().endpoints;
        let mut given = self.given.lock();
        given.retain(|address, _| addresses.contains(address));
        for address in addresses {
            if !given.contains_key(&address)
                && let Ok(endpoint) = Endpoint::new(&address, &self.client)
            {
                given.insert(address, Arc::new(endpoint));
            }
        }
        given.values().cloned().collect()
    }

    fn advertised(&self, member: &Member) -> Vec<Arc<Endpoint>> {
        let given = self.client.current_options().endpoints;
        let urls = member.client_urls.iter();
        urls.filter(|url| may_call(url, &given))
            .filter_map(|url| Endpoint::new(url, &self.client).ok().map(Arc::new))
            .collect()
    }
}

/// Asks all candidates at once, and returns the first that is the member.
async fn responding_as(
    id: u64,
    candidates: Vec<Arc<Endpoint>>,
    token: Option<&HeaderValue>,
) -> Result<Arc<Endpoint>, Refusal> {
    let mut responses = FuturesUnordered::new();
    for endpoint in candidates {
        responses.push(async move { (endpoint.member_id(token.cloned()).await, endpoint) });
    }
    let mut last = Refusal::new(
        Code::Unavailable,
        "the member advertises no address that keystead ui can reach; add one to --endpoints",
    );
    while let Some((response, endpoint)) = responses.next().await {
        match response {
            Ok(found) if found == id => return Ok(endpoint),
            Ok(_) => {}
            Err(refusal) if concerns_user(&refusal) => return Err(refusal),
            Err(refusal) => last = refusal,
        }
    }
    Err(last)
}

/// Whether every member would refuse in the same way.
fn concerns_user(refusal: &Refusal) -> bool {
    matches!(refusal.code, Code::PermissionDenied | Code::Unauthenticated)
}
