//! Asks the members of a cluster for the member list. A new member does this before it joins, so it has no id yet.

use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_proto::peer::Line;
use keystead_state::Format;
use keystead_storage::data_dir::Identity;
use prost::Message as _;
use tokio::runtime::Builder;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::dial::connect;
use super::frame::{self, FrameReader};
use super::handshake::{HandshakeError, handshake};
use crate::config::PeerTls;
use crate::task::boxed;

/// The member list of a cluster, as one member knows it.
#[derive(Debug, Clone, PartialEq)]
pub struct Roster {
    /// The cluster's id.
    pub cluster_id: u64,
    /// The format that the cluster uses.
    pub format: Format,
    /// The members, sorted by id. Empty if the member that answered has no log entry yet.
    pub members: Vec<Member>,
}

/// Asks all `peer_urls` at once and returns the first answer that `fits`. If none fits within `patience`, returns the first
/// answer that names a member, or `None` if there was none: a member that is behind may know fewer members than others.
/// Blocks for at most `patience`.
///
/// # Errors
/// The system could not create the resources of a runtime, such as file descriptors.
pub fn ask_for_members(
    peer_urls: &[String],
    tls: Option<&PeerTls>,
    patience: Duration,
    fits: impl Fn(&Roster) -> bool,
) -> std::io::Result<Option<Roster>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let urls = peer_urls.to_vec();
    let mut found = None;
    let fitting = async {
        let mut asked = JoinSet::new();
        for url in urls {
            let tls = tls.cloned();
            asked.spawn(boxed(async move {
                let answer = ask(&url, tls.as_ref()).await;
                answer.inspect_err(
                    |error| tracing::debug!(url, %error, "a peer did not send the member list"),
                )
            }));
        }
        while let Some(answer) = asked.join_next().await {
            let Ok(Ok(roster)) = answer else { continue };
            let fits = fits(&roster);
            if fits || (found.is_none() && !roster.members.is_empty()) {
                found = Some(roster);
            }
            if fits {
                return;
            }
        }
    };
    // On a timeout, an answer found so far is still returned.
    runtime
        .block_on(async { timeout(patience, fitting).await })
        .ok();
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();
    Ok(found)
}

async fn ask(url: &str, tls: Option<&PeerTls>) -> Result<Roster, HandshakeError> {
    let nobody = Identity {
        cluster_id: 0,
        member_id: 0,
    };
    let (reader, mut writer) = tokio::io::split(connect(url, tls).await?);
    let mut frames = FrameReader::new(reader, frame::MAX_BYTES);
    let welcome = handshake(nobody, 0, Line::Inquiry, &mut frames, &mut writer).await?;
    let roster = welcome.roster.unwrap_or_default();
    let members = roster.members.into_iter().map(Member::decode);
    Ok(Roster {
        cluster_id: roster.cluster_id,
        format: Format::numbered(roster.format),
        members: members
            .collect::<Result<_, _>>()
            .map_err(std::io::Error::other)?,
    })
}
