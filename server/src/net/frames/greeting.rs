//! Recognises a client's library by its first SETTINGS frame. Unlike the user agent, that frame
//! arrives before the first call, and a proxy that speaks HTTP/2 sends its own.

use keystead_proto::MOVES_STREAMS;

use super::head::{HEAD_BYTES, Head, PREFACE_BYTES};

const SETTING_BYTES: usize = 6;
/// The preface, and a frame with all standard settings.
pub(super) const GREETING_BYTES: usize = PREFACE_BYTES + HEAD_BYTES + 8 * SETTING_BYTES;

const MAX_CONCURRENT_STREAMS: u16 = 3;
const MAX_HEADER_LIST_SIZE: u16 = 6;

/// Whether the client that has sent `first` is grpc-java or C-core; `None` until its settings are
/// complete.
pub(in crate::net) fn follows_connections(first: &[u8]) -> Option<bool> {
    has_setting(first, MAX_CONCURRENT_STREAMS, 0)
}

/// Whether the client moves its streams to another connection after a GOAWAY.
pub(super) fn moves_streams(first: &[u8]) -> bool {
    has_setting(first, MAX_HEADER_LIST_SIZE, MOVES_STREAMS) == Some(true)
}

fn has_setting(first: &[u8], id: u16, value: u32) -> Option<bool> {
    let frame = first.get(PREFACE_BYTES..)?;
    let settings = frame.get(HEAD_BYTES..HEAD_BYTES + Head::parse(frame)?.length)?;
    let is_it = |it: &[u8]| it[..2] == id.to_be_bytes() && it[2..] == value.to_be_bytes();
    Some(settings.chunks_exact(SETTING_BYTES).any(is_it))
}
