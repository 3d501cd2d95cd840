//! The handshake of a connection between members: both sides say who they are and what the
//! connection is for, and both check it.
//! A connection whose handshake fails is logged and closed; no message on it is obeyed.

use std::io;

use bytes::BytesMut;
use keystead_proto::peer::{ConnectionPurpose, Hello, Welcome};
use keystead_state::{Format, NewerFormat};
use keystead_storage::data_dir::Identity;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

use super::frame::{self, FrameReader};

/// The only version of the protocol between members.
const VERSION: u32 = 1;
/// How the refusals of a caller from another cluster, and of one that expects another member,
/// begin.
pub(crate) const OTHER_CLUSTER: &str = "cluster ID mismatch";
pub(crate) const OTHER_MEMBER: &str = "member ID mismatch";

/// Why a connection cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// The listener refused the connection; the text is its reason.
    #[error("{0}")]
    Refused(String),
    /// The listener says that this member was removed from the cluster.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// The listener says that the cluster uses a format that this member does not understand.
    #[error(transparent)]
    TooOld(NewerFormat),
    /// The connection failed, or the response was not valid.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The first message of a connection from `me` to the member `to`.
pub(crate) fn hello(me: Identity, to: u64, purpose: ConnectionPurpose) -> Hello {
    Hello {
        version: VERSION,
        cluster_id: me.cluster_id,
        from: me.member_id,
        to,
        purpose: purpose.into(),
        dials_back: true,
        newest_format: Format::NEWEST.number(),
        ..Hello::default()
    }
}

/// Does the dialling side's half of the handshake.
pub(crate) async fn handshake<R, W>(
    hello: &Hello,
    frames: &mut FrameReader<R>,
    writer: &mut W,
) -> Result<Welcome, HandshakeError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    accepted(exchange(hello, frames, writer).await?)
}

/// Sends `hello`, and returns the response without checking it.
pub(super) async fn exchange<R, W>(
    hello: &Hello,
    frames: &mut FrameReader<R>,
    writer: &mut W,
) -> io::Result<Welcome>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    send(writer, hello).await?;
    let welcome = frames.next().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
    frames.accept_large_frames();
    Ok(welcome)
}

/// Checks that the listener has accepted the connection.
pub(super) fn accepted(welcome: Welcome) -> Result<Welcome, HandshakeError> {
    if welcome.removed {
        return Err(HandshakeError::Removed);
    }
    let cluster_format = Format::numbered(welcome.cluster_format);
    if cluster_format > Format::NEWEST {
        return Err(HandshakeError::TooOld(NewerFormat(cluster_format)));
    }
    if !welcome.refusal.is_empty() {
        return Err(HandshakeError::Refused(welcome.refusal));
    }
    if welcome.version != VERSION {
        return Err(HandshakeError::Refused(other_version(welcome.version)));
    }
    Ok(welcome)
}

/// Checks a dialling member's `Hello`. Returns the reason if the connection must be refused.
pub(crate) fn refusal(hello: &Hello, me: Identity) -> Option<String> {
    if hello.version != VERSION {
        return Some(other_version(hello.version));
    }
    if hello.purpose() == ConnectionPurpose::Inquiry {
        return None;
    }
    if hello.cluster_id != me.cluster_id {
        return Some(format!(
            "{OTHER_CLUSTER}: this member is in cluster {:016x}, the caller expected {:016x}; do the two have \
             different --initial-cluster or --initial-cluster-token?",
            me.cluster_id, hello.cluster_id
        ));
    }
    if hello.to != me.member_id {
        return Some(format!(
            "{OTHER_MEMBER}: this is member {:016x}, the caller expected {:016x}; are the addresses of two members \
             swapped?",
            me.member_id, hello.to
        ));
    }
    if hello.from == me.member_id {
        return Some(format!(
            "member {:016x} connected to itself: do two members use copies of one data directory?",
            hello.from
        ));
    }
    if hello.purpose() == ConnectionPurpose::Unspecified {
        return Some(
            "unknown purpose of the connection: this member needs a newer release".to_owned(),
        );
    }
    None
}

fn other_version(found: u32) -> String {
    format!("the members use protocol versions {VERSION} and {found}: run compatible releases")
}

/// The listener's response: accepted, or refused for the given reason.
pub(crate) fn welcome(refusal: Option<String>) -> Welcome {
    Welcome {
        version: VERSION,
        refusal: refusal.unwrap_or_default(),
        newest_format: Format::NEWEST.number(),
        ..Welcome::default()
    }
}

/// Encodes one message and writes it.
pub(crate) async fn send<W: AsyncWrite + Unpin>(
    writer: &mut W,
    message: &impl prost::Message,
) -> io::Result<()> {
    let mut out = BytesMut::new();
    frame::put(&mut out, message);
    writer.write_all(&out).await?;
    writer.flush().await
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: Identity = Identity {
        cluster_id: 0xc1,
        member_id: 2,
    };

    #[test]
    fn a_handshake_for_another_cluster_or_member_is_refused_with_the_reason() {
        let right = Hello {
            version: VERSION,
            cluster_id: 0xc1,
            from: 1,
            to: 2,
            purpose: ConnectionPurpose::Log.into(),
            ..Hello::default()
        };
        assert_eq!(refusal(&right, ME), None);
        let inquiry = Hello {
            version: VERSION,
            purpose: ConnectionPurpose::Inquiry.into(),
            ..Hello::default()
        };
        assert_eq!(refusal(&inquiry, ME), None);
        let cases = [
            (
                Hello {
                    cluster_id: 9,
                    ..right.clone()
                },
                "cluster ID mismatch",
            ),
            (
                Hello {
                    to: 3,
                    ..right.clone()
                },
                "swapped",
            ),
            (
                Hello {
                    from: 2,
                    ..right.clone()
                },
                "connected to itself",
            ),
            (
                Hello {
                    version: 2,
                    ..right.clone()
                },
                "versions 1 and 2",
            ),
            (
                Hello {
                    purpose: 99,
                    ..right.clone()
                },
                "unknown purpose",
            ),
        ];
        for (hello, expected) in cases {
            let reason = refusal(&hello, ME).unwrap();
            assert!(reason.contains(expected), "{reason}");
        }
    }
}
