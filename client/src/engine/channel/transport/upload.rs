//! Tells a slow upload from a silent server. A ping waits behind the request in the socket's send
//! queue, so until that is empty, TCP's acknowledgements are the only sign of life.

/// A shorter queue does not count, because the kernel of a frozen server acknowledges small
/// requests for a long time. An upload soon fills its buffer.
const MIN_QUEUE_BYTES: u64 = 16 << 10;

/// A socket's sending side at the last check.
#[derive(Default)]
pub(super) struct Upload {
    written_bytes: u64,
    queued_bytes: u64,
}

impl Upload {
    /// Whether the peer has acknowledged a part of a long queue since the last check. `measure`
    /// returns the length of the queue, and is called only if that can be long.
    pub(super) fn has_advanced(
        &mut self,
        written_bytes: u64,
        measure: impl FnOnce() -> Option<u64>,
    ) -> bool {
        let was_long = self.queued_bytes >= MIN_QUEUE_BYTES;
        let if_stalled = self.queued_bytes + (written_bytes - self.written_bytes);
        let measured = (if_stalled >= MIN_QUEUE_BYTES).then(measure).flatten();
        (self.written_bytes, self.queued_bytes) = (written_bytes, measured.unwrap_or(0));
        was_long && self.queued_bytes < if_stalled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_acknowledgements_of_a_long_queue_are_progress() {
        let mut upload = Upload::default();
        for (what, written_kib, queued_kib, expected) in [
            ("a small request", 1, 1, false),
            ("its acknowledgement", 1, 0, false),
            ("a large request", 101, 100, false),
            ("the queue shrinks", 101, 70, true),
            ("it is refilled", 131, 70, true),
            ("it stalls", 131, 70, false),
            ("more requests join it", 141, 80, false),
            ("it drains", 141, 0, true),
            ("it stays empty", 141, 0, false),
        ] {
            let has_advanced = upload.has_advanced(written_kib << 10, || Some(queued_kib << 10));
            assert_eq!(has_advanced, expected, "{what}");
        }
    }
}
