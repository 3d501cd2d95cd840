//! Checks whether a cluster keeps its quorum when the certificates of some members are revoked.
//!
//! A revoked member still responds to clients, and reports its last leader for a while. Only a
//! linearizable read proves that a member takes part in consensus.

use std::time::Duration;

use futures::future::join_all;
use keystead_client::Client;
use tokio::time::sleep;

use crate::cluster::{Cluster, Member, Reachability};

/// Members close a peer's connections one second after they have applied its revocation.
const DISCONNECT_TIME: Duration = Duration::from_secs(2);

impl Cluster {
    /// Whether a majority of the voters take part in consensus and are not among `names`. A single
    /// voter needs no peer. `client` supplies the credentials and the deadline.
    pub async fn has_quorum_without(&self, names: &[String], client: &Client) -> bool {
        let voters = self.members.iter().filter(|it| !it.is_learner);
        let (named, others): (Vec<_>, Vec<_>) = voters.partition(|it| names.contains(&it.name));
        let voters = named.len() + others.len();
        if named.is_empty() || voters == 1 {
            return true;
        }
        let checked = join_all(others.iter().map(|it| self.takes_part(it, client))).await;
        checked.into_iter().filter(|it| *it).count() > voters / 2
    }

    async fn takes_part(&self, member: &Member, client: &Client) -> bool {
        let endpoint = self.endpoints.iter().find(|it| it.id() == member.id);
        let Some(endpoint) = endpoint.filter(|_| member.state == Reachability::Up) else {
            return member.state == Reachability::Connected;
        };
        // After the first read, the member has applied all earlier revocations. At the second, they
        // are in effect.
        let reads = async {
            let client = client.at(&endpoint.address)?;
            client.members().await?;
            sleep(DISCONNECT_TIME).await;
            client.members().await
        };
        reads.await.is_ok()
    }
}
