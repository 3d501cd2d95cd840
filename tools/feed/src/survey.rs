//! Asks other clusters once whether they have taken over, before a stopped member becomes a primary
//! again: `keystead recover`.

use futures::future::join_all;
use keystead_client::{Client, Error};
use keystead_proto::internal::{Role, Timeline};

use crate::role_status::{Outdated, RoleStatus};

/// What a member of another cluster has reported.
#[derive(Clone, Debug)]
pub struct Standing {
    /// Its revision.
    pub revision: i64,
    /// Why its cluster is not the current primary. `None` if it is.
    pub outdated: Option<Outdated>,
}

/// Asks all endpoints of `client` at once, on behalf of a primary with the timeline `own`. Returns
/// each endpoint with its response, except those that lead to that primary's own cluster.
pub async fn survey(
    client: &Client,
    own: Option<Timeline>,
) -> Vec<(String, Result<Standing, Error>)> {
    let own = RoleStatus {
        cluster_id: 0,
        revision: 0,
        is_etcd: false,
        role: Role::Primary,
        timeline: own,
        successor: None,
    };
    let ask = |endpoint: &String| {
        let member = client.at(endpoint);
        async move { RoleStatus::of(&member?).await }
    };
    let responses = join_all(client.endpoints().iter().map(ask)).await;

    // A name or a proxy may have moved there after a promotion.
    let is_own = |it: &RoleStatus| {
        it.role == Role::Primary && it.timeline.is_some() && it.timeline == own.timeline
    };
    let standing = |it: RoleStatus| Standing {
        revision: it.revision,
        outdated: it.outdated(&[&own], None),
    };
    let all = client.endpoints().iter().cloned().zip(responses);
    all.filter(|(_, response)| !response.as_ref().is_ok_and(is_own))
        .map(|(endpoint, response)| (endpoint, response.map(standing)))
        .collect()
}
