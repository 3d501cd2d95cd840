//! Asks the members of a cluster for the member list. A new member does this before it joins, so it
//! has no id yet. It also finds out if the members are etcd's, which speak HTTP with each other.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures::TryFutureExt as _;
use futures::future::join_all;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::peer::{ConnectionPurpose, Hello};
use keystead_state::Format;
use keystead_storage::data_dir::Identity;
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Builder;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::dial::Dialler;
use super::frame::{self, FrameReader};
use super::handshake::{HandshakeError, handshake, hello};
use crate::config::PeerTls;
use crate::task::boxed;

/// etcd does not respond to a handshake, so a peer that fails or is silent for this long also gets
/// a request of etcd's.
const ETCD_PROBE_DELAY: Duration = Duration::from_millis(250);
/// Only peer ports serve this path.
const ETCD_PROBE: &[u8] = b"GET /members HTTP/1.0\r\n\r\n";
/// A header of the requests and responses between etcd's members.
const ETCD_HEADER: &str = "\r\nx-etcd-cluster-id:";
/// More than the headers of etcd's response.
const ETCD_RESPONSE_BYTES: u64 = 4096;

/// Why no peer sent a member list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberListError {
    /// An etcd member listens at this peer URL.
    Etcd(String),
    /// The peer URLs that failed, each with its error. The others were silent.
    NoResponse(Vec<String>),
}

/// The member list of a cluster, as one member knows it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct MemberList {
    /// The cluster's id.
    pub cluster_id: u64,
    /// The format that the cluster uses.
    pub format: Format,
    /// The members, sorted by id. Empty if the member that responded has no log entry yet.
    pub members: Vec<Member>,
    /// The id of the member that responded. This and the following fields are empty if it runs an
    /// early build of 0.1.0.
    pub member_id: u64,
    /// Identifies its process.
    pub process: u64,
    /// Whether it leads or has just heard from its leader.
    pub has_leader: bool,
    /// The term and index of the last entry in its log.
    pub last: (u64, u64),
    /// The leader's response to a request to join: the new member's id, or why it must wait.
    pub admission: Option<Result<u64, String>>,
}

impl MemberList {
    /// Whether the cluster has more than the first entry that each initial member writes: it had a
    /// leader, or was restored.
    pub fn has_data(&self) -> bool {
        self.last.1 > 0 || self.members.iter().any(|it| !it.client_urls.is_empty())
    }
}

/// Asks all `peer_urls` at once and returns the first response that `fits`. If none fits, returns
/// the first response that lists a member: a member that is behind may know fewer members than
/// others. Blocks, and gives up on a peer that is silent for `max_wait`.
///
/// # Errors
/// There was no such response: see [`MemberListError`].
pub fn fetch_member_list(
    peer_urls: &[String],
    tls: Option<&PeerTls>,
    max_wait: Duration,
    fits: impl Fn(&MemberList) -> bool,
) -> Result<MemberList, MemberListError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| MemberListError::NoResponse(vec![error.to_string()]))?;
    let urls = peer_urls.to_vec();
    let (mut found, mut etcd, mut failures) = (None, None, Vec::new());
    runtime.block_on(async {
        let mut requests = JoinSet::new();
        for url in urls {
            let dialler = Dialler::new(tls, max_wait);
            requests.spawn(boxed(async move { fetch_or_probe(&url, &dialler).await }));
        }
        while let Some(response) = requests.join_next().await {
            match response {
                Ok(Ok(member_list)) if fits(&member_list) => {
                    found = Some(member_list);
                    return;
                }
                Ok(Ok(member_list)) if found.is_none() && !member_list.members.is_empty() => {
                    found = Some(member_list);
                }
                Ok(Err(MemberListError::Etcd(url))) => etcd = Some(url),
                Ok(Err(MemberListError::NoResponse(errors))) => failures.extend(errors),
                Ok(Ok(_)) | Err(_) => {}
            }
        }
    });
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();
    found.ok_or_else(|| etcd.map_or(MemberListError::NoResponse(failures), MemberListError::Etcd))
}

async fn fetch_or_probe(url: &str, dialler: &Dialler) -> Result<MemberList, MemberListError> {
    let etcd = || Err(MemberListError::Etcd(url.to_owned()));
    let mut fetching = pin!(fetch(url, dialler, None));
    let response = match timeout(ETCD_PROBE_DELAY, &mut fetching).await {
        Ok(Err(_)) if matches!(is_etcd(url, dialler).await, Ok(true)) => return etcd(),
        Ok(response) => response,
        Err(_) => tokio::select! {
            response = fetching => response,
            Ok(true) = is_etcd(url, dialler) => return etcd(),
        },
    };
    response.map_err(|error| {
        let failure = (!is_silence(&error)).then(|| format!("{url}: {error}"));
        MemberListError::NoResponse(Vec::from_iter(failure))
    })
}

fn is_silence(error: &HandshakeError) -> bool {
    matches!(error, HandshakeError::Io(error) if error.kind() == io::ErrorKind::TimedOut)
}

async fn is_etcd(url: &str, dialler: &Dialler) -> io::Result<bool> {
    let mut socket = dialler.connect(url).await?;
    socket.write_all(ETCD_PROBE).await?;
    socket.flush().await?;
    // etcd does not always close the connection after its response.
    let (mut limited, mut response) = (socket.take(ETCD_RESPONSE_BYTES), Vec::new());
    while dialler.step(limited.read_buf(&mut response)).await? > 0 {
        if is_from_etcd(&response) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether these bytes are the start of a request or a response of an etcd member.
pub(crate) fn is_from_etcd(bytes: &[u8]) -> bool {
    let is_header = |part: &[u8]| part.eq_ignore_ascii_case(ETCD_HEADER.as_bytes());
    bytes.windows(ETCD_HEADER.len()).any(is_header)
}

/// Asks all `urls` at once, and returns their results in the same order. A peer may be silent for
/// `limit`. `join` is sent as a request to join.
pub(crate) async fn fetch_member_lists(
    urls: &[String],
    tls: Option<&PeerTls>,
    join: Option<&Member>,
    limit: Duration,
) -> Vec<Result<MemberList, String>> {
    let dialler = Dialler::new(tls, limit);
    let fetching = urls.iter().map(|url| {
        fetch(url, &dialler, join).map_err(|error| match is_silence(&error) {
            true => "no response".to_owned(),
            false => error.to_string(),
        })
    });
    join_all(Vec::from_iter(fetching)).await
}

async fn fetch(
    url: &str,
    dialler: &Dialler,
    join: Option<&Member>,
) -> Result<MemberList, HandshakeError> {
    let nobody = Identity {
        cluster_id: 0,
        member_id: 0,
    };
    let inquiry = Hello {
        join: join.map(Member::encode_to_vec).unwrap_or_default().into(),
        ..hello(nobody, 0, ConnectionPurpose::Inquiry)
    };
    let (reader, mut writer) = tokio::io::split(dialler.connect(url).await?);
    let mut frames = FrameReader::new(reader, frame::MAX_BYTES);
    let welcome = dialler
        .step(handshake(&inquiry, &mut frames, &mut writer))
        .await?;
    let member_list = welcome.member_list.unwrap_or_default();
    let members = member_list.members.into_iter().map(Member::decode);
    Ok(MemberList {
        cluster_id: member_list.cluster_id,
        format: Format::numbered(member_list.format),
        members: members
            .collect::<Result<_, _>>()
            .map_err(io::Error::other)?,
        member_id: member_list.member_id,
        process: member_list.process,
        has_leader: member_list.has_leader,
        last: member_list
            .last
            .map_or((0, 0), |last| (last.term, last.index)),
        admission: match (member_list.admitted, member_list.not_admitted) {
            (0, reason) => (!reason.is_empty()).then_some(Err(reason)),
            (id, _) => Some(Ok(id)),
        },
    })
}
