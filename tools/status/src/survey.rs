//! Asks the user's endpoints, and then the members that are not among them. It calls no other address than those and the
//! client URLs of the member list. Members are queried concurrently, so unresponsive ones cost only one timeout in
//! total.

use futures::future::join_all;
use keystead_client::relay::HttpDialler;
use keystead_client::{Client, ConnectOptions, Error};
use tokio::time::timeout;

use crate::cluster::{Cluster, Member, State};
use crate::metrics::Metrics;
use crate::scrape::scrape;
use crate::status::{Role, Status};

/// What the member at one address has told.
struct Visit {
    client: Client,
    address: String,
    status: Status,
    /// None from a learner.
    listed: Option<Vec<keystead_client::Member>>,
    metrics: Option<Metrics>,
}

/// Returns the cluster if any endpoint told its status, and why each other address did not.
pub(crate) async fn survey(options: &ConnectOptions) -> (Option<Cluster>, Vec<Error>) {
    if options.wait_for_server {
        // One member is enough. If none starts, the visits tell why.
        let _unreachable = Client::connect(options.clone()).await;
    }
    let (mut visits, mut failures) = visit_all(&options.endpoints, options).await;
    // The endpoints may also name the standby of a cluster.
    visits.sort_by_key(|it| (it.listed.is_none(), it.status.role != Role::Primary));
    let Some(first) = visits.first() else {
        return (None, failures);
    };
    let (status, listed) = (first.status.clone(), first.members());
    let missing = listed.iter().filter(|it| find(&visits, it.id).is_none());
    let urls = missing.flat_map(|member| member.client_urls.iter().cloned());
    let urls = Vec::from_iter(urls.filter(|url| is_worth_a_call(url, &options.endpoints)));
    let (more, failed) = visit_all(&urls, options).await;
    visits.extend(more);
    failures.extend(failed);
    visits.retain(|visit| listed.iter().any(|member| member.id == visit.id()));

    let leader = find(&visits, status.answer.leader).map_or(&status, |it| &it.status);
    let committed = leader.answer.raft_index;
    // Entries that were committed between two visits must not count as lag.
    join_all(visits.iter_mut().map(Visit::refresh)).await;
    let describe = |listed| member(listed, &visits, committed);
    let mut members = Vec::from_iter(listed.into_iter().map(describe));
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let status = visits.first().map_or(status, |it| it.status.clone());
    (Some(Cluster { status, members }), failures)
}

/// Whether an advertised URL may get the credentials. A user who chose TLS never sends them without it, and a member's
/// socket file is not on this machine.
pub fn may_call(url: &str, given: &[String]) -> bool {
    let is_encrypted = |url: &str| url.to_ascii_lowercase().starts_with("https://");
    is_encrypted(url) || (url.starts_with("http://") && !given.iter().any(|it| is_encrypted(it)))
}

fn is_worth_a_call(url: &str, given: &[String]) -> bool {
    let is_tried = |endpoint: &String| url == endpoint || url == format!("http://{endpoint}");
    may_call(url, given) && !given.iter().any(is_tried)
}

async fn visit_all(addresses: &[String], options: &ConnectOptions) -> (Vec<Visit>, Vec<Error>) {
    let (mut visits, mut failures) = (Vec::new(), Vec::new());
    let results = join_all(addresses.iter().map(|it| Visit::to(it, options))).await;
    for (result, address) in results.into_iter().zip(addresses) {
        match result {
            Ok(visit) => visits.push(visit),
            Err(mut failure) => {
                failure.endpoint.clone_from(address);
                failures.push(failure);
            }
        }
    }
    (visits, failures)
}

fn find(visits: &[Visit], id: u64) -> Option<&Visit> {
    visits.iter().find(|visit| visit.id() == id)
}

fn member(listed: keystead_client::Member, visits: &[Visit], committed: u64) -> Member {
    let visit = find(visits, listed.id);
    let applied = visit.map(|it| it.status.answer.raft_applied_index);
    Member {
        id: listed.id,
        state: match visit {
            Some(_) => State::Up,
            None if listed.client_urls.is_empty() => State::Unstarted,
            None => state_by_peers(listed.id, visits),
        },
        name: match listed.name.is_empty() {
            true => format!("{:x}", listed.id),
            false => listed.name,
        },
        urls: listed.client_urls,
        is_learner: listed.is_learner,
        status: visit.map(|it| it.status.clone()),
        metrics: visit.and_then(|it| it.metrics.clone()),
        lag_entries: applied.map(|applied| committed.saturating_sub(applied)),
    }
}

/// Decides about a member that did not answer. This machine may only lack a route to it, so its peers' view counts.
fn state_by_peers(id: u64, visits: &[Visit]) -> State {
    let remote = format!("{id:x}");
    let is_linked = visits.iter().any(|visit| match &visit.metrics {
        Some(metrics) => metrics
            .samples("etcd_network_active_peers")
            .any(|it| it.label("Remote") == remote && it.value > 0.0),
        None => visit.status.answer.leader == id,
    });
    // A frozen process keeps its connections open.
    let reaches_several = visits.windows(2).any(|two| two[0].id() != two[1].id());
    match (is_linked, reaches_several) {
        (false, _) => State::Down,
        (true, true) => State::Silent,
        (true, false) => State::Connected,
    }
}

impl Visit {
    async fn to(address: &str, options: &ConnectOptions) -> Result<Visit, Error> {
        let client = Client::connect(ConnectOptions {
            endpoints: vec![address.to_owned()],
            sync_interval: None,
            wait_for_server: false,
            ..options.clone()
        })
        .await?;
        let status = Status::from(client.status().await?);
        let listed = match status.answer.is_learner {
            true => None,
            false => Some(client.members_of_one().await?.members),
        };
        Ok(Visit {
            client,
            address: address.to_owned(),
            status,
            listed,
            metrics: metrics(address, options).await,
        })
    }

    fn id(&self) -> u64 {
        self.status.answer.header.member_id
    }

    fn members(&self) -> Vec<keystead_client::Member> {
        self.listed.clone().unwrap_or_else(|| {
            vec![keystead_client::Member {
                id: self.id(),
                client_urls: vec![self.address.clone()],
                is_learner: true,
                ..Default::default()
            }]
        })
    }

    async fn refresh(&mut self) {
        if let Ok(status) = self.client.status().await {
            self.status = status.into();
        }
    }
}

/// With `--listen-client-http-urls`, a client URL serves no metrics.
async fn metrics(address: &str, options: &ConnectOptions) -> Option<Metrics> {
    let dialler = HttpDialler::new(address, options.tls.clone()).ok()?;
    let answer = timeout(options.call.deadline, scrape(&dialler)).await;
    let (status, body) = answer.ok()?.ok()?;
    let text = String::from_utf8_lossy(&body);
    status.is_success().then(|| Metrics::parse(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_that_were_given_for_tls_are_not_sent_without_it() {
        for (url, given, expected) in [
            ("https://b:1", "https://a:1", true),
            ("http://b:1", "https://a:1", false),
            ("http://b:1", "a:1", true),
            ("unix:///run/b", "a:1", false),
        ] {
            let allowed = may_call(url, &[given.to_owned()]);
            assert_eq!(allowed, expected, "{url} {given}");
        }
    }
}
