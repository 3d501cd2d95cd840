//! Asks other members for the hash of their history up to a revision.
//! Each request has its own connection: the other member reads all its rows for it, and a heartbeat
//! must not wait that long. The caller need not take part in consensus, so a member can compare
//! hashes before it starts. `serving/hash.rs` handles the requests.

use std::io;
use std::time::Duration;

use futures::future::join_all;
use keystead_mvcc::HashKv;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::peer::{
    ConnectionPurpose, Hash, PeerRequest, PeerResponse, Reason, peer_request, peer_response,
};
use keystead_storage::data_dir::Identity;
use tokio::io::{ReadHalf, WriteHalf};
use tokio::time::timeout;

use crate::config::PeerTls;
use crate::peers::DIAL_TIMEOUT;
use crate::peers::dial::Dialler;
use crate::peers::frame::{self, FrameReader};
use crate::peers::handshake::{HandshakeError, handshake, hello, send};
use crate::peers::socket::Socket;

/// The hash of another member's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerHash {
    /// The hash, and the revisions that it covers.
    pub hash: HashKv,
    /// The member's current revision when it responded.
    pub current_revision: i64,
}

/// Why a member returned no hash.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HashError {
    /// The member has compacted the revision.
    #[error("the member has compacted the revision")]
    Compacted,
    /// The member has not reached the revision yet.
    #[error("the member has not reached the revision yet")]
    Future,
    /// The member could not be reached, or refused for the reason given.
    #[error("{0}")]
    NoResponse(String),
}

impl From<HandshakeError> for HashError {
    fn from(error: HandshakeError) -> Self {
        Self::NoResponse(error.to_string())
    }
}

impl From<io::Error> for HashError {
    fn from(error: io::Error) -> Self {
        Self::NoResponse(error.to_string())
    }
}

/// One member's response to a request for its hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberHash {
    /// The member's id.
    pub member_id: u64,
    /// The hash, or why there is none.
    pub response: Result<PeerHash, HashError>,
}

/// Asks all `members` except `me` at once for their hash at `revision`, and sorts the responses by
/// member id. A member that takes longer than `max_wait` for the hash counts as unanswered.
pub(crate) async fn fetch_hashes(
    me: Identity,
    tls: Option<PeerTls>,
    members: Vec<Member>,
    revision: i64,
    max_wait: Duration,
) -> Vec<MemberHash> {
    let others = members.into_iter().filter(|it| it.id != me.member_id);
    let dialler = &Dialler::new(tls.as_ref(), DIAL_TIMEOUT);
    let asked = others.map(|member| async move {
        MemberHash {
            member_id: member.id,
            response: fetch_hash(me, dialler, &member, revision, max_wait).await,
        }
    });
    let mut responses = join_all(asked).await;
    responses.sort_unstable_by_key(|response| response.member_id);
    responses
}

/// Asks at the first peer URL at which the member responds.
async fn fetch_hash(
    me: Identity,
    dialler: &Dialler,
    member: &Member,
    revision: i64,
    max_wait: Duration,
) -> Result<PeerHash, HashError> {
    let mut failed = HashError::NoResponse("the member's peer URLs are not known".to_owned());
    for url in &member.peer_urls {
        match dial(me, dialler, member.id, url).await {
            Ok((frames, writer)) => {
                let hash = timeout(max_wait, request_hash(frames, writer, revision));
                return hash.await.map_err(io::Error::from)?;
            }
            Err(error) => failed = error.into(),
        }
    }
    Err(failed)
}

type Reader = FrameReader<ReadHalf<Box<dyn Socket>>>;
type Writer = WriteHalf<Box<dyn Socket>>;

async fn dial(
    me: Identity,
    dialler: &Dialler,
    to: u64,
    url: &str,
) -> Result<(Reader, Writer), HandshakeError> {
    let (reader, mut writer) = tokio::io::split(dialler.connect(url).await?);
    let mut frames = FrameReader::new(reader, frame::HANDSHAKE_BYTES);
    let hello = hello(me, to, ConnectionPurpose::Hash);
    // A member that is still starting accepts connections but does not respond.
    dialler
        .step(handshake(&hello, &mut frames, &mut writer))
        .await?;
    Ok((frames, writer))
}

async fn request_hash(
    mut frames: Reader,
    mut writer: Writer,
    revision: i64,
) -> Result<PeerHash, HashError> {
    let body = Some(peer_request::Body::HashAt(revision));
    send(&mut writer, &PeerRequest { id: 1, body }).await?;
    let response = frames.next::<PeerResponse>().await?;
    match response.and_then(|response| response.body) {
        Some(peer_response::Body::Hash(hash)) => Ok(parse_hash(&hash)),
        Some(peer_response::Body::Refused(refused)) => Err(match refused.reason() {
            Reason::Compacted => HashError::Compacted,
            Reason::Future => HashError::Future,
            _ => HashError::NoResponse(refused.text),
        }),
        // A release without this request closes the connection.
        _ => Err(HashError::NoResponse(
            "the member does not support hash requests".to_owned(),
        )),
    }
}

fn parse_hash(hash: &Hash) -> PeerHash {
    PeerHash {
        hash: HashKv {
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: hash.hash_revision,
        },
        current_revision: hash.current_revision,
    }
}
