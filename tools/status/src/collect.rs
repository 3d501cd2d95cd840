//! Asks the user's endpoints, and then the members that are not among them. It calls no other
//! address than those and the client URLs of the member list. Members are queried concurrently, so
//! unresponsive ones cost only one timeout in total.

use futures::future::join_all;
use keystead_client::relay::HttpDialler;
use keystead_client::{Client, ConnectOptions, Error, Hash, Kind};
use tokio::time::timeout;

use crate::cluster::{Cluster, Member, Reachability};
use crate::comparison::Endpoint;
use crate::metrics::Metrics;
use crate::scrape::scrape;
use crate::status::{Role, Status};

/// A hash reads the whole history, so the data of a larger store is not compared.
const MAX_HASHED_BYTES: i64 = 1 << 30;

/// How much to collect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Statuses, member lists and metrics.
    Status,
    /// Also the hashes of the data.
    Data,
}

/// A connection to one address, and what its member has reported.
struct Probe {
    client: Client,
    found: Endpoint,
}

/// Returns the cluster if any endpoint told its status, and why each other address did not.
pub(crate) async fn cluster_state(
    options: &ConnectOptions,
    depth: Depth,
) -> (Option<Cluster>, Vec<Error>) {
    if options.wait_for_server {
        // One member is enough. If none starts, the visits tell why.
        let _unreachable = Client::connect(options.clone()).await;
    }
    let (mut probes, mut failures) = probe_all(&options.endpoints, options).await;
    // The endpoints may also list the standby of a cluster, or a member that has left it.
    probes.sort_by_key(|Probe { found, .. }| {
        let has_no_leader = found.status.response.leader == 0;
        (found.members.is_none(), !found.is_primary(), has_no_leader)
    });
    let Some(first) = probes.first().map(|it| it.found.clone()) else {
        return (None, failures);
    };
    let listed = members(&first);
    let urls = listed.iter().flat_map(|member| &member.client_urls);
    let silent = failures.iter().map(|it| it.endpoint.clone());
    let silent = Vec::from_iter(silent.filter(|it| !urls.clone().any(|url| is_url_of(url, it))));

    let has_responded = |id| probes.iter().any(|it| it.found.id() == id);
    let missing = listed.iter().filter(|it| !has_responded(it.id));
    let urls = missing.flat_map(|member| member.client_urls.iter().cloned());
    let urls = Vec::from_iter(urls.filter(|url| is_worth_a_call(url, &options.endpoints)));
    let (more, failed) = probe_all(&urls, options).await;
    // From this machine, an advertised address such as localhost may lead to another server.
    let is_listed = |probe: &Probe| listed.iter().any(|it| it.id == probe.found.id());
    probes.extend(more.into_iter().filter(is_listed));
    failures.extend(failed);

    let mut own = probes.iter().map(|it| &it.found);
    let leader =
        own.find(|it| it.id() == first.status.response.leader && first.shares_cluster_with(it));
    let committed = leader.unwrap_or(&first).status.response.raft_index;
    // Entries that were committed between two visits must not count as lag.
    join_all(probes.iter_mut().map(Probe::refresh)).await;
    if depth == Depth::Data {
        add_hashes(&mut probes).await;
    }
    let endpoints = Vec::from_iter(probes.into_iter().map(|it| it.found));
    let own = Vec::from_iter(
        endpoints
            .iter()
            .filter(|it| endpoints[0].shares_cluster_with(it)),
    );
    let describe = |listed| member(listed, &own, committed);
    let mut members = Vec::from_iter(listed.into_iter().map(describe));
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let cluster = Cluster {
        status: endpoints[0].status.clone(),
        members,
        endpoints,
        silent,
    };
    (Some(cluster), failures)
}

/// Asks the members of each cluster for their hash at the highest revision that all of them have.
async fn add_hashes(probes: &mut [Probe]) {
    let can_hash = |it: &Endpoint| {
        let Status { response, role, .. } = &it.status;
        // An unfit member may refuse the call, which would be repeated for a minute.
        it.status.condition.is_none()
            && !response.is_learner
            && *role != Role::Loading
            && response.db_size_in_use_bytes <= MAX_HASHED_BYTES
    };
    let common_revision = |own: &Endpoint| {
        let all = probes.iter().map(|it| &it.found);
        let peers = Vec::from_iter(all.filter(|it| can_hash(it) && own.shares_cluster_with(it)));
        let revisions = peers.iter().map(|it| it.status.response.header.revision);
        revisions.min().filter(|_| can_hash(own) && peers.len() > 1)
    };
    let revisions = Vec::from_iter(probes.iter().map(|it| common_revision(&it.found)));
    let hashing = probes.iter_mut().zip(revisions);
    join_all(hashing.map(|(probe, revision)| probe.hash(revision))).await;
}

/// Whether an advertised URL may get the credentials. A user who chose TLS never sends them without
/// it, and a member's socket file is not on this machine.
pub fn may_call(url: &str, given: &[String]) -> bool {
    let is_encrypted = |url: &str| url.to_ascii_lowercase().starts_with("https://");
    is_encrypted(url) || (url.starts_with("http://") && !given.iter().any(|it| is_encrypted(it)))
}

fn is_worth_a_call(url: &str, given: &[String]) -> bool {
    may_call(url, given) && !given.iter().any(|endpoint| is_url_of(url, endpoint))
}

fn is_url_of(url: &str, endpoint: &str) -> bool {
    url == endpoint || url.strip_prefix("http://") == Some(endpoint)
}

async fn probe_all(addresses: &[String], options: &ConnectOptions) -> (Vec<Probe>, Vec<Error>) {
    let (mut probes, mut failures) = (Vec::new(), Vec::new());
    let results = join_all(addresses.iter().map(|it| Probe::to(it, options))).await;
    for (result, address) in results.into_iter().zip(addresses) {
        match result {
            Ok(probe) => probes.push(probe),
            Err(mut failure) => {
                failure.endpoint.clone_from(address);
                failures.push(failure);
            }
        }
    }
    (probes, failures)
}

/// A learner lists only itself.
fn members(endpoint: &Endpoint) -> Vec<keystead_client::Member> {
    endpoint.members.clone().unwrap_or_else(|| {
        vec![keystead_client::Member {
            id: endpoint.id(),
            client_urls: vec![endpoint.address.clone()],
            is_learner: true,
            ..Default::default()
        }]
    })
}

fn member(listed: keystead_client::Member, probes: &[&Endpoint], committed: u64) -> Member {
    let probe = probes.iter().find(|it| it.id() == listed.id);
    let applied = probe.map(|it| it.status.response.raft_applied_index);
    Member {
        id: listed.id,
        state: match probe {
            Some(_) => Reachability::Up,
            None if listed.client_urls.is_empty() => Reachability::Unstarted,
            None => state_by_peers(listed.id, probes),
        },
        name: match listed.name.is_empty() {
            true => format!("{:x}", listed.id),
            false => listed.name,
        },
        urls: listed.client_urls,
        is_learner: listed.is_learner,
        status: probe.map(|it| it.status.clone()),
        metrics: probe.and_then(|it| it.metrics.clone()),
        lag_entries: applied.map(|applied| committed.saturating_sub(applied)),
    }
}

/// Decides about a member that did not respond. This machine may only lack a route to it, so its
/// peers' view counts.
fn state_by_peers(id: u64, probes: &[&Endpoint]) -> Reachability {
    let remote = format!("{id:x}");
    let is_linked = probes.iter().any(|probe| match &probe.metrics {
        Some(metrics) => metrics
            .samples("etcd_network_active_peers")
            .any(|it| it.label("Remote") == remote && it.value > 0.0),
        None => probe.status.response.leader == id,
    });
    // A frozen process keeps its connections open.
    let reaches_several = probes.windows(2).any(|two| two[0].id() != two[1].id());
    match (is_linked, reaches_several) {
        (false, _) => Reachability::Down,
        (true, true) => Reachability::Silent,
        (true, false) => Reachability::Connected,
    }
}

impl Probe {
    async fn to(address: &str, options: &ConnectOptions) -> Result<Probe, Error> {
        let client = Client::connect(ConnectOptions {
            endpoints: vec![address.to_owned()],
            sync_interval: None,
            wait_for_server: false,
            ..options.clone()
        })
        .await?;
        let status = Status::from(client.status().await?);
        let members = match status.response.is_learner {
            true => None,
            false => Some(client.members_of_one().await?.members),
        };
        let found = Endpoint {
            address: address.to_owned(),
            status,
            members,
            metrics: metrics(address, options).await,
            hash: None,
        };
        Ok(Probe { client, found })
    }

    async fn refresh(&mut self) {
        if let Ok(status) = self.client.status().await {
            self.found.status = status.into();
        }
    }

    async fn hash(&mut self, revision: Option<i64>) {
        let Some(revision) = revision else {
            return;
        };
        // etcd 3.5 does not repeat the revision.
        let hashed = self.client.hash(revision).await;
        // The hash may be the first read to meet the damage, which the status then did not show.
        if hashed.as_ref().is_err_and(|it| it.kind == Kind::Corrupt) {
            self.found.status.condition = Some("damaged".to_owned());
        }
        self.found.hash = hashed.ok().map(|hash| Hash { revision, ..hash });
    }
}

/// With `--listen-client-http-urls`, a client URL serves no metrics.
async fn metrics(address: &str, options: &ConnectOptions) -> Option<Metrics> {
    let dialler = HttpDialler::new(address, options.tls.clone()).ok()?;
    let response = timeout(options.call.deadline, scrape(&dialler)).await;
    let (status, body) = response.ok()?.ok()?;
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
