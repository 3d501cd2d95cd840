//! The state of a registration, which its task publishes and its handle reads.

use crate::types::session_state::Loss;

/// Whether an endpoint is registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RegistrationState {
    /// The endpoint has been registered since this revision.
    Registered {
        /// The revision.
        revision: i64,
        /// The loss of a session after which the endpoint was registered again; otherwise `None`.
        after: Option<Loss>,
    },
    /// The session was lost for this reason. The endpoint is not registered, or will disappear
    /// soon. It is being registered again. After an
    /// [offline start](crate::Client::with_offline_start), the reason is `Expired`.
    Lost(Loss),
    /// The endpoint is not registered because its check fails or it is in maintenance: see
    /// [`Registration::failure`](crate::Registration::failure). It returns when neither is the
    /// case.
    Failing,
    /// Another client deleted the key of the healthy endpoint. The deletion may be intended, so the
    /// endpoint is not registered again, not even after an outage. It returns when maintenance of
    /// it ends, or when the cluster revokes or forgets its lease.
    Removed,
    /// This process has withdrawn the endpoint. The state does not change again.
    Withdrawn,
}
