//! Reads a client's first SETTINGS frame, by which `net/library.rs` recognises it.

use super::head::{HEAD_BYTES, Head, PREFACE_BYTES};

const SETTING_BYTES: usize = 6;
/// The preface, and a frame with all standard settings.
pub(super) const GREETING_BYTES: usize = PREFACE_BYTES + HEAD_BYTES + 8 * SETTING_BYTES;

/// Whether the `first` bytes of a connection have this setting. `None` until the frame is complete.
pub(in crate::net) fn has_setting(first: &[u8], id: u16, value: u32) -> Option<bool> {
    let frame = first.get(PREFACE_BYTES..)?;
    let settings = frame.get(HEAD_BYTES..HEAD_BYTES + Head::parse(frame)?.length)?;
    let is_it = |it: &[u8]| it[..2] == id.to_be_bytes() && it[2..] == value.to_be_bytes();
    Some(settings.chunks_exact(SETTING_BYTES).any(is_it))
}
