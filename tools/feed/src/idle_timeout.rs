//! The idle timeout after which a feed abandons a stream and tries another endpoint.

use std::time::Duration;

/// Far longer than the pause between two messages of a working source. It restarts with every part
/// of a message.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
