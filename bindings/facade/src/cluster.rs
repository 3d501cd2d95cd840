//! Cluster membership.

use keystead_client::{AddedMember, Members};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Lists the members. With `linearizable` a quorum confirms the list; otherwise one member returns what it knows.
    pub fn members(&self, linearizable: bool) -> Call<Members> {
        self.call(move |client| async move {
            if linearizable {
                client.members().await
            } else {
                client.members_of_one().await
            }
        })
    }

    /// Adds a member.
    pub fn add_member(&self, peer_urls: Vec<String>, is_learner: bool) -> Call<AddedMember> {
        self.call(move |client| async move { client.add_member(peer_urls, is_learner).await })
    }

    /// Changes the URLs at which the other members reach this member.
    pub fn update_member(&self, id: u64, peer_urls: Vec<String>) -> Call<Members> {
        self.call(move |client| async move { client.update_member(id, peer_urls).await })
    }
}
