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
        let mut checklist = Checklist::of(self.members.iter().map(|it| it.name.clone()));
        for member in &self.members {
            checklist.record(member.name.clone(), fitness(member));
        }
        // The quorum may be lost then, and each read would wait for its deadline.
        if checklist.verdict().is_err() {
            return checklist;
        }

        let read = async |(member, address): (&Member, &str)| {
            let listed = async { client.at(address)?.members().await };
            (member.name.clone(), Outcome::of(&listed.await))
        };
        for (name, outcome) in join_all(self.responding_voters().map(read)).await {
            checklist.record(name, outcome);
        }
        checklist
    }

    /// The voters that have responded, with their addresses.
    pub fn responding_voters(&self) -> impl Iterator<Item = (&Member, &str)> {
        let voters = self.members.iter().filter(|it| !it.is_learner);
        voters.filter_map(|it| Some((it, self.address_of(it)?)))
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

/// What the member's own status says.
fn fitness(member: &Member) -> Outcome {
    if member.is_learner {
        return Outcome::Excused("a learner is not part of the quorum".to_owned());
    }
    let Some(status) = &member.status else {
        return member.absence();
    };
    match (&status.condition, status.response.leader) {
        (Some(condition), _) => Outcome::Failed(format!("its condition is {condition}")),
        (None, 0) => Outcome::Failed("it knows no leader".to_owned()),
        (None, _) => Outcome::Confirmed,
    }
}
