//! Asks the user's endpoints, and then the members that are not among them. It calls no other
//! address than those and the client URLs of the member list. Members are queried concurrently, so
//! unresponsive ones cost only one timeout in total.

use futures::future::join_all;
use keystead_checklist::{Checklist, Outcome};
use keystead_client::{Client, ConnectOptions, Error};

use crate::check::{Check, Subject};
use crate::cluster::{Cluster, Member, Reachability};
use crate::comparison::Endpoint;
use crate::hashes;
use crate::probe::{Probe, accepts_connections};

/// What to collect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Statuses, member lists and metrics. If the endpoints belong to several clusters, the result
    /// describes a primary.
    Primary,
    /// Metrics only if they are needed. It describes a cluster that is not a primary, if there is one.
    Standby,
    /// Like `Primary`, with the hashes of the data.
    Data,
}

/// Returns the cluster if any endpoint told its status, and why each other address did not.
pub(crate) async fn cluster_state(
    options: &ConnectOptions,
    scope: Scope,
) -> (Option<Cluster>, Vec<Error>) {
    if options.wait_for_server {
        // One member is enough. If none starts, the visits tell why.
        let _unreachable = Client::connect(options.clone()).await;
    }
    let (mut probes, mut failures) = probe_all(&options.endpoints, options).await;
    // The endpoints may also list the standby of a cluster, or a member that has left it.
    probes.sort_by_key(|Probe { found, .. }| {
        let has_other_role = found.is_primary() == (scope == Scope::Standby);
        let has_no_leader = found.status.response.leader == 0;
        (found.members.is_none(), has_other_role, has_no_leader)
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
    let mut readings = vec![(Subject::Status, vec![Outcome::Confirmed; probes.len()])];
    // Only the metrics show whether the peers reach a member that does not respond.
    let is_missing =
        |member: &keystead_client::Member| probes.iter().all(|it| it.found.id() != member.id);
    if scope != Scope::Standby || listed.iter().any(is_missing) {
        let scraped = join_all(probes.iter_mut().map(|it| it.scrape(options))).await;
        // Entries that were committed between two visits must not count as lag.
        let refreshed = join_all(probes.iter_mut().map(Probe::refresh)).await;
        readings.extend([(Subject::Metrics, scraped), (Subject::Status, refreshed)]);
    }
    if scope == Scope::Data && listed.len() > 1 {
        readings.push((Subject::Data, hashes::add(&mut probes).await));
    }

    let endpoints = Vec::from_iter(probes.into_iter().map(|it| it.found));
    let own = Vec::from_iter(
        endpoints
            .iter()
            .filter(|it| endpoints[0].shares_cluster_with(it)),
    );
    let describe = |listed| member(listed, &own, committed, &failures);
    let mut members = join_all(listed.into_iter().map(describe)).await;
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let cluster = Cluster {
        status: endpoints[0].status.clone(),
        checklist: checklist(&members, &endpoints, &readings),
        members,
        endpoints,
        silent,
    };
    (Some(cluster), failures)
}

/// Lists each subject of each member. `readings` has the outcome at each of the `endpoints`.
fn checklist(
    members: &[Member],
    endpoints: &[Endpoint],
    readings: &[(Subject, Vec<Outcome>)],
) -> Checklist<Check> {
    let check = |subject, member: &Member| Check {
        subject,
        member: member.name.clone(),
    };
    let mut checklist = Checklist::of(members.iter().map(|it| check(Subject::Status, it)));
    for member in members {
        let is_its = |it: &Endpoint| it.id() == member.id && endpoints[0].shares_cluster_with(it);
        match endpoints.iter().position(is_its) {
            Some(index) => readings.iter().for_each(|(subject, outcomes)| {
                checklist.record(check(*subject, member), outcomes[index].clone());
            }),
            None => checklist.record(check(Subject::Status, member), member.absence()),
        }
    }
    checklist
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

async fn member(
    listed: keystead_client::Member,
    probes: &[&Endpoint],
    committed: u64,
    failures: &[Error],
) -> Member {
    let probe = probes.iter().find(|it| it.id() == listed.id);
    let applied = probe.map(|it| it.status.response.raft_applied_index);
    let mut state = match probe {
        Some(_) => Reachability::Up,
        None if listed.client_urls.is_empty() => Reachability::Unstarted,
        None => state_by_peers(listed.id, probes),
    };
    let mut failure = None;
    if matches!(state, Reachability::Connected | Reachability::Silent) {
        failure = failure_with_route(&listed.client_urls, failures).await;
    }
    if failure.is_some() {
        state = Reachability::Silent;
    }
    Member {
        id: listed.id,
        state,
        failure,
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

/// The error of one of these URLs, if a missing route does not explain it.
async fn failure_with_route(urls: &[String], failures: &[Error]) -> Option<String> {
    for failure in failures {
        let is_its = urls.iter().any(|url| is_url_of(url, &failure.endpoint));
        if is_its && accepts_connections(&failure.endpoint).await {
            return Some(format!("{}: {}", failure.endpoint, failure.message));
        }
    }
    None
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
