//! Gives each stream a small flow-control window at first, and the full one when the member has
//! memory for its message.
//!
//! The member must be able to buffer whatever a client is allowed to send. But h2 gives all streams
//! the same window. So h2 is set up with the full window, a small one is advertised to the client,
//! and the difference follows for each stream in a WINDOW_UPDATE frame that h2 does not know of.
//! From then on both agree. A client that ignores the small window is still held to that of its
//! connection.
//!
//! One large window would let waiting calls fill the memory, and a small one would cost large
//! requests many round trips.

use std::cell::RefCell;
use std::task::{Context, Waker};

use h2::RecvStream;

use super::head::{HEAD_BYTES, Head, WINDOW_UPDATE};

/// A setting has an id of two bytes and a value of four.
const SETTING_BYTES: usize = 6;
const INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];

/// The windows of one connection's streams.
pub(in crate::net) struct StreamWindows {
    small_bytes: u32,
    full_bytes: u32,
    /// The streams whose frame is not written yet.
    opened: RefCell<Vec<u32>>,
    connection: RefCell<Waker>,
}

impl StreamWindows {
    /// `full_bytes` must be h2's window for streams, and larger than `small_bytes`.
    pub(in crate::net) fn new(small_bytes: u32, full_bytes: u32) -> Self {
        Self {
            small_bytes,
            full_bytes,
            opened: RefCell::default(),
            connection: RefCell::new(Waker::noop().clone()),
        }
    }

    /// Whether a stream of which `read_bytes` were read is about to run out of its small window.
    pub(in crate::net) fn is_nearly_used(&self, read_bytes: usize) -> bool {
        read_bytes >= self.small_bytes as usize / 2
    }

    /// Gives a stream its full window. Call it at most once for each stream.
    pub(in crate::net) fn open(&self, stream: &RecvStream) {
        self.opened.borrow_mut().push(stream.stream_id().as_u32());
        self.connection.borrow().wake_by_ref();
    }

    /// Names the task that writes to the connection.
    pub(super) fn register(&self, cx: &Context<'_>) {
        self.connection.borrow_mut().clone_from(cx.waker());
    }

    /// Puts the small window into the SETTINGS frame with which `written` begins.
    pub(super) fn announce(&self, written: &mut [u8]) {
        let length = Head::parse(written).map_or(0, |head| head.length);
        let settings = written.get_mut(HEAD_BYTES..HEAD_BYTES + length);
        for setting in settings.unwrap_or_default().chunks_exact_mut(SETTING_BYTES) {
            if setting.starts_with(&INITIAL_WINDOW_SIZE) {
                setting[2..].copy_from_slice(&self.small_bytes.to_be_bytes());
            }
        }
    }

    /// Appends the frames for the opened streams. `written` must end between two frames.
    pub(super) fn write_updates(&self, written: &mut Vec<u8>) {
        for stream in self.opened.take() {
            written.extend_from_slice(&[0, 0, 4, WINDOW_UPDATE, 0]);
            written.extend_from_slice(&stream.to_be_bytes());
            written.extend_from_slice(&(self.full_bytes - self.small_bytes).to_be_bytes());
        }
    }
}
