//! The head of an HTTP/2 frame, as in RFC 9113, section 4.1.

/// The length of the preface that a client sends before its first frame.
pub(super) const PREFACE_BYTES: usize = 24;
pub(super) const HEAD_BYTES: usize = 9;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const PING: u8 = 6;
pub(super) const WINDOW_UPDATE: u8 = 8;
pub(super) const CONTINUATION: u8 = 9;

pub(super) struct Head {
    /// The length of the frame without its head.
    pub(super) length: usize,
    pub(super) kind: u8,
    pub(super) flags: u8,
}

impl Head {
    /// Reads the head with which `bytes` begin. None if it is incomplete.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let &[high, middle, low, kind, flags, ..] = bytes.first_chunk::<HEAD_BYTES>()?;
        Some(Self {
            length: u32::from_be_bytes([0, high, middle, low]) as usize,
            kind,
            flags,
        })
    }
}
