//! Lists, adds, removes, updates and promotes members.

use keystead_proto::etcdserverpb::{
    self as pb, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, ResponseHeader,
};

use crate::client::Client;
use crate::config::options::CallOptions;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Member {
    /// The member's id.
    pub id: u64,
    /// The member's name; empty until it has started for the first time.
    pub name: String,
    /// The URLs for other members.
    pub peer_urls: Vec<String>,
    /// The URLs for clients; empty until the member has started for the first time.
    pub client_urls: Vec<String>,
    /// The member is a learner, which has no vote.
    pub is_learner: bool,
}

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Members {
    /// The response header.
    pub header: Header,
    /// All members. After a change, the resulting list.
    pub members: Vec<Member>,
}

/// The response to [`Client::add_member`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct AddedMember {
    /// The response header.
    pub header: Header,
    /// The new member.
    pub member: Member,
    /// All members.
    pub members: Vec<Member>,
}

impl From<pb::Member> for Member {
    fn from(member: pb::Member) -> Member {
        Member {
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
        }
    }
}

impl Members {
    fn new(header: Option<ResponseHeader>, members: Vec<pb::Member>) -> Members {
        Members {
            header: header.into(),
            members: members.into_iter().map(Member::from).collect(),
        }
    }
}

impl Client {
    /// Lists the members, with a linearizable read.
    ///
    /// # Errors
    /// See [`Client::range`].
    #[doc(alias = "member_list")]
    pub async fn members(&self) -> Result<Members> {
        let request = MemberListRequest { linearizable: true };
        let response = self.call(&rpc::MEMBER_LIST, &request).await?;
        Ok(Members::new(response.header, response.members))
    }

    /// The earlier name of [`Client::members_serializable`].
    #[doc(hidden)]
    pub async fn members_of_one(&self) -> Result<Members> {
        self.members_serializable().await
    }

    /// Lists the members as known to the member that responds. The list may be outdated. It works
    /// without a leader.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn members_serializable(&self) -> Result<Members> {
        let options = CallOptions {
            requires_leader: false,
            ..self.call_options()
        };
        let request = MemberListRequest {
            linearizable: false,
        };
        let channel = self.channel();
        let response = channel.call(&rpc::MEMBER_LIST, &request, &options).await?;
        Ok(Members::new(response.header, response.members))
    }

    /// Adds a member, which must be started afterwards. A learner has no vote until it is promoted.
    ///
    /// # Errors
    /// `FailedPrecondition`: a member with one of these peer URLs exists, or the cluster is not
    /// healthy enough. With the outcome `Unknown`, the member may have been added or may still be.
    pub async fn add_member(
        &self,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<AddedMember> {
        let request = MemberAddRequest {
            peer_urls,
            is_learner,
        };
        let response = self.call(&rpc::MEMBER_ADD, &request).await?;
        let Members { header, members } = Members::new(response.header, response.members);
        Ok(AddedMember {
            header,
            member: response.member.unwrap_or_default().into(),
            members,
        })
    }

    /// Removes a member from the cluster.
    ///
    /// # Errors
    /// `NotFound`: the member does not exist, or was already removed. See [`Client::add_member`]
    /// for the rest.
    pub async fn remove_member(&self, id: u64) -> Result<Members> {
        let request = MemberRemoveRequest { id };
        let response = self.call(&rpc::MEMBER_REMOVE, &request).await?;
        Ok(Members::new(response.header, response.members))
    }

    /// Changes the peer URLs of a member.
    ///
    /// # Errors
    /// `NotFound`. See [`Client::add_member`] for the rest.
    pub async fn update_member(&self, id: u64, peer_urls: Vec<String>) -> Result<Members> {
        let request = MemberUpdateRequest { id, peer_urls };
        let response = self.call(&rpc::MEMBER_UPDATE, &request).await?;
        Ok(Members::new(response.header, response.members))
    }

    /// Promotes a learner to a voting member.
    ///
    /// # Errors
    /// `NotFound`; `FailedPrecondition`: the member already has a vote, or has not caught up with
    /// the leader. Their outcome is `Unknown`, because a follower of etcd repeats a promotion whose
    /// response it lost. See [`Client::add_member`] for the rest.
    pub async fn promote_member(&self, id: u64) -> Result<Members> {
        let request = MemberPromoteRequest { id };
        let response = self.call(&rpc::MEMBER_PROMOTE, &request).await?;
        Ok(Members::new(response.header, response.members))
    }
}
