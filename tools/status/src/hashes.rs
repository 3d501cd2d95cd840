//! Asks the members of each cluster for their hash at the highest revision that all of them have.

use futures::future::join_all;
use keystead_checklist::Outcome;

use crate::comparison::Endpoint;
use crate::probe::Probe;
use crate::status::{Role, Status};

/// A hash reads the whole history, so the data of a larger store is not compared.
const MAX_HASHED_BYTES: i64 = 1 << 30;

/// Adds the hashes. Returns for each probe whether its hash can be compared with another one.
pub(crate) async fn add(probes: &mut [Probe]) -> Vec<Outcome> {
    let revisions = Vec::from_iter(probes.iter().map(|it| common_revision(&it.found, probes)));
    let hash = async |(probe, revision): (&mut Probe, Result<i64, &str>)| match revision {
        Ok(revision) => probe.hash(revision).await,
        Err(excuse) => Outcome::Excused(excuse.to_owned()),
    };
    let outcomes = join_all(probes.iter_mut().zip(revisions).map(hash)).await;

    let compared = |(probe, outcome): (&Probe, Outcome)| {
        let mut others = probes.iter().map(|it| &it.found);
        match outcome {
            Outcome::Confirmed if !others.any(|it| is_comparable(&probe.found, it)) => {
                Outcome::Excused("no other member has hashed the same revisions".to_owned())
            }
            outcome => outcome,
        }
    };
    probes.iter().zip(outcomes).map(compared).collect()
}

/// The revision at which to hash, or why a member is not asked.
fn common_revision(own: &Endpoint, probes: &[Probe]) -> Result<i64, &'static str> {
    if let Some(excuse) = excuse(own) {
        return Err(excuse);
    }
    let all = probes.iter().map(|it| &it.found);
    let peers = all.filter(|it| excuse(it).is_none() && is_peer(own, it));
    let revision = |it: &Endpoint| it.status.response.header.revision;
    let lowest = peers.map(revision).min();
    let lowest = lowest.ok_or("no other member can be compared with it")?;
    Ok(lowest.min(revision(own)))
}

fn excuse(endpoint: &Endpoint) -> Option<&'static str> {
    let Status { response, role, .. } = &endpoint.status;
    Some(if endpoint.status.condition.is_some() {
        // It may refuse the call, which would be repeated until the deadline.
        "a member that is not fit is not compared"
    } else if response.is_learner {
        "a learner is not compared"
    } else if *role == Role::Loading {
        "a snapshot is being loaded"
    } else if response.db_size_in_use_bytes > MAX_HASHED_BYTES {
        "a store of more than 1 GiB is not compared"
    } else {
        return None;
    })
}

fn is_comparable(own: &Endpoint, other: &Endpoint) -> bool {
    is_peer(own, other) && own.hash_scope() == other.hash_scope()
}

/// Whether `other` is another member of the same cluster, and not another address of the same one.
fn is_peer(own: &Endpoint, other: &Endpoint) -> bool {
    own.id() != other.id() && own.shares_cluster_with(other)
}
