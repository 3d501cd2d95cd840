//! Compares what the user's endpoints report, to find endpoints that belong to different clusters
//! and members whose data differs. It does no I/O.
//!
//! The cluster id cannot decide that: members that were restored separately have the same one, and
//! a standby has its source's. Two members are in one cluster only if they also list each other.

use keystead_client::{Hash, Member};

use crate::finding::Finding;
use crate::finding::Severity::{Bad, Neutral, Warning};
use crate::formatting::{distinct, list};
use crate::metrics::Metrics;
use crate::status::{Role, Status};

/// What the member at one address has reported.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The address at which it was asked.
    pub address: String,
    /// Its status.
    pub status: Status,
    /// Its member list. A learner has none.
    pub members: Option<Vec<Member>>,
    /// Its metrics, if it serves them at this address.
    pub metrics: Option<Metrics>,
    /// The hash of its data, at the same revision as the other members of its cluster. It needs the
    /// role root.
    pub hash: Option<Hash>,
}

impl Endpoint {
    pub(crate) fn id(&self) -> u64 {
        self.status.response.header.member_id
    }

    /// Whether its cluster is a primary that no promotion has stopped.
    pub(crate) fn is_primary(&self) -> bool {
        self.status.role == Role::Primary && !self.status.is_fenced()
    }

    pub(crate) fn shares_cluster_with(&self, other: &Endpoint) -> bool {
        if self.cluster_id() != other.cluster_id() {
            return false;
        }
        // Restores with default flags give all members the same id, but each publishes its own name
        // and URLs.
        if self.id() == other.id() {
            return self.own_entry() == other.own_entry();
        }
        // A member that lags may not list a new one yet.
        let has_same_leader = self.leader() != 0 && self.leader() == other.leader();
        match (self.lists(other), other.lists(self)) {
            (true, true) => true,
            (false, false) => false,
            _ => has_same_leader,
        }
    }

    /// Hashes are comparable if they cover the same revisions, and were computed by the same release
    /// of etcd. `None` without a hash.
    pub(crate) fn hash_scope(&self) -> Option<(i64, i64, &str)> {
        let (hash, version) = (self.hash?, &self.status.response.version);
        Some((hash.compact_revision, hash.revision, version))
    }

    fn cluster_id(&self) -> u64 {
        self.status.response.header.cluster_id
    }

    fn leader(&self) -> u64 {
        self.status.response.leader
    }

    fn own_entry(&self) -> Option<&Member> {
        self.members.iter().flatten().find(|it| it.id == self.id())
    }

    /// A learner may know any member.
    fn lists(&self, other: &Endpoint) -> bool {
        let members = self.members.as_ref();
        members.is_none_or(|members| members.iter().any(|it| it.id == other.id()))
    }
}

/// The endpoints of each cluster, in their order.
pub(crate) fn clusters(endpoints: &[Endpoint]) -> Vec<Vec<&Endpoint>> {
    let mut clusters: Vec<Vec<&Endpoint>> = Vec::new();
    for endpoint in endpoints {
        let mut known = clusters.iter_mut();
        match known.find(|it| it[0].shares_cluster_with(endpoint)) {
            Some(cluster) => cluster.push(endpoint),
            None => clusters.push(vec![endpoint]),
        }
    }
    clusters
}

/// The findings about the `endpoints` that responded, and about the `silent` ones that are not
/// members. The first endpoint belongs to the cluster that the other findings describe.
pub(crate) fn findings(endpoints: &[Endpoint], silent: &[String]) -> Vec<Finding> {
    let clusters = clusters(endpoints);
    let mut found = Vec::from_iter(split_brain(&clusters));
    for (index, cluster) in clusters.iter().enumerate() {
        found.extend(data(cluster));
        found.extend(leaders(cluster));
        if index > 0 {
            found.extend(further_cluster(&clusters[0], cluster));
        }
    }
    if !silent.is_empty() {
        let sentence = format!(
            "There is no response from {}, which this cluster does not list.",
            list(silent)
        );
        let advice = "If that is a standby, check its members. If it is a former member, remove it from the endpoints.";
        found.push(Finding::new(Neutral, sentence).advise(advice));
    }
    found
}

pub(crate) fn split_brain(clusters: &[Vec<&Endpoint>]) -> Option<Finding> {
    let writers = Vec::from_iter(clusters.iter().filter(|it| accepts_writes(it)));
    if writers.len() < 2 {
        return None;
    }
    let sentence = format!(
        "Split brain: the endpoints belong to {} separate clusters that are all primaries.",
        writers.len()
    );
    let mut advice = String::new();
    for cluster in writers {
        let (id, revision) = (
            cluster[0].cluster_id(),
            cluster[0].status.response.header.revision,
        );
        advice += &format!(
            "{}: cluster {id:x}, revision {revision}\n",
            addresses(cluster)
        );
    }
    advice += "Save a snapshot of each cluster, and stop all but the one whose data you keep.";
    Some(Finding::new(Bad, sentence).advise(advice))
}

fn accepts_writes(cluster: &[&Endpoint]) -> bool {
    cluster.iter().any(|it| it.is_primary() && it.leader() != 0)
}

/// Another cluster may be behind the same endpoints only as a standby of the first, or as its
/// former primary.
fn further_cluster(first: &[&Endpoint], other: &[&Endpoint]) -> Option<Finding> {
    if accepts_writes(other) {
        return None;
    }
    let (endpoint, addresses) = (other[0], addresses(other));
    // A standby has an id of its own until its first snapshot arrives.
    let is_loading = [endpoint, first[0]]
        .iter()
        .any(|it| it.status.role == Role::Loading);
    let is_kin = is_loading || endpoint.cluster_id() == first[0].cluster_id();
    if endpoint.is_primary() || !is_kin {
        let sentence = format!(
            "The server at {addresses} is not part of this cluster, and may return other data."
        );
        let advice = "Stop it, or remove it from the endpoints of all clients.";
        return Some(Finding::new(Bad, sentence).advise(advice));
    }
    let mut metrics = other.iter().flat_map(|it| &it.metrics);
    let is_stalled = metrics.any(|it| it.value("keystead_standby_stalled") > Some(0.0));
    let sentence = format!("The standby at {addresses} cannot follow its source or be promoted.");
    let command = format!("keystead --endpoints {} standby status", endpoint.address);
    is_stalled.then(|| Finding::new(Warning, sentence).run(command))
}

fn data(cluster: &[&Endpoint]) -> Option<Finding> {
    let hashed = Vec::from_iter(cluster.iter().filter_map(|it| Some((*it, it.hash?))));
    distinct(cluster.iter().filter_map(|it| it.hash_scope()))
        .into_iter()
        .find_map(|wanted| {
            let comparable = hashed.iter().filter(|it| it.0.hash_scope() == Some(wanted));
            let comparable = Vec::from_iter(comparable);
            let hashes = distinct(comparable.iter().map(|(_, hash)| hash.hash));
            if hashes.len() < 2 {
                return None;
            }
            let mut advice = String::new();
            for value in hashes {
                let equal = comparable.iter().filter(|(_, hash)| hash.hash == value);
                let addresses = list(equal.map(|(endpoint, _)| &endpoint.address));
                advice += &format!("{addresses}: hash {value}\n");
            }
            advice +=
                "Save a snapshot of each member, and replace the members whose data is wrong.";
            let sentence = format!("The members have different data at revision {}.", wanted.1);
            Some(Finding::new(Bad, sentence).advise(advice))
        })
}

fn leaders(cluster: &[&Endpoint]) -> Option<Finding> {
    let led = Vec::from_iter(cluster.iter().copied().filter(|it| it.leader() != 0));
    let other = *led.iter().find(|it| it.leader() != led[0].leader())?;
    let sentence = format!(
        "{} and {} report different leaders.",
        led[0].address, other.address
    );
    Some(match other.status.response.raft_term == led[0].status.response.raft_term {
        true => Finding::new(Bad, sentence).advise(
            "One cluster has only one leader in a term, so these are copies of a cluster. Stop one of them.",
        ),
        false => Finding::new(Warning, sentence)
            .advise("An election is under way. If this lasts, they belong to copies of a cluster: stop one of them."),
    })
}

fn addresses(cluster: &[&Endpoint]) -> String {
    list(cluster.iter().map(|it| &it.address))
}
