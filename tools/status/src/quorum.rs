//! Checks which members take part in consensus, before one is stopped or its certificate is revoked.
//!
//! A member that is cut off still responds to clients, and reports its last leader for a while. Only
//! a linearizable read proves that it takes part.

use std::time::Duration;

use futures::future::join_all;
use keystead_checklist::{Checklist, Outcome};
use keystead_client::Client;
use tokio::time::sleep;

use crate::cluster::{Cluster, Member, Reachability};

/// Members close a peer's connections one second after they have applied its revocation.
const DISCONNECT_TIME: Duration = Duration::from_secs(2);

impl Cluster {
    /// Whether each member is fit and serves a linearizable read, by name. Unlike a read of a key,
    /// this also works on a standby. `client` supplies the credentials and the deadline.
    pub async fn check_members(&self, client: &Client) -> Checklist<String> {
        let names = || self.members.iter().map(|it| it.name.clone());
        let mut checklist = Checklist::of(names());
        let outcomes = join_all(self.members.iter().map(|it| self.check(it, client))).await;
        for (name, outcome) in names().zip(outcomes) {
            checklist.record(name, outcome);
        }
        checklist
    }

    async fn check(&self, member: &Member, client: &Client) -> Outcome {
        if member.is_learner {
            return Outcome::Excused("a learner is not part of the quorum".to_owned());
        }
        let Some(address) = self.address_of(member) else {
            return member.absence();
        };
        if let Some(condition) = member.condition() {
            return Outcome::Failed(format!("its condition is {condition}"));
        }
        Outcome::of(&async { client.at(address)?.members().await }.await)
    }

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
        let Some(address) = self.address_of(member) else {
            return member.state == Reachability::Connected;
        };
        // After the first read, the member has applied all earlier revocations. At the second, they
        // are in effect.
        let reads = async {
            let client = client.at(address)?;
            client.members().await?;
            sleep(DISCONNECT_TIME).await;
            client.members().await
        };
        reads.await.is_ok()
    }
}
