//! Notifies open streams that their user was deleted. A watch checks permissions only when it is
//! created, and would otherwise deliver keys for ever.

use std::sync::Arc;

use keystead_state::Refusal;
use tokio::sync::broadcast::{self, error::RecvError};

use super::credential::Credential;

/// A stream that has missed more deletions than this checks whether its user exists.
const QUEUED_DELETIONS: usize = 256;

/// Announces deletions to all streams of the member. Cheap to clone.
#[derive(Clone)]
pub(crate) struct DeletedUsers(broadcast::Sender<Deletion>);

#[derive(Clone)]
enum Deletion {
    /// It counts also if a new user has this name by now.
    Of(Arc<str>),
    Unknown,
}

impl DeletedUsers {
    pub(crate) fn new() -> Self {
        Self(broadcast::Sender::new(QUEUED_DELETIONS))
    }

    pub(crate) fn deleted(&self, user: &str) {
        let _no_streams = self.0.send(Deletion::Of(user.into()));
    }

    /// All users were replaced by those of a snapshot.
    pub(crate) fn replaced(&self) {
        let _no_streams = self.0.send(Deletion::Unknown);
    }

    /// Waits until the user of `credential` is deleted, from this call on. Returns the refusal for
    /// the user's calls.
    pub(crate) fn wait<Missing: Fn(&str) -> bool>(
        &self,
        credential: Option<Arc<Credential>>,
        is_missing: Missing,
    ) -> impl Future<Output = Refusal> + use<Missing> {
        let subscribed = credential.map(|credential| (credential, self.0.subscribe()));
        async move {
            let Some((credential, mut deletions)) = subscribed else {
                return std::future::pending().await;
            };
            loop {
                let deletion = deletions.recv().await;
                let is_deleted = match (deletion, credential.user()) {
                    (Err(RecvError::Closed), _) => return Refusal::Stopped,
                    (_, None) => false,
                    (Ok(Deletion::Of(name)), Some(user)) => name == *user,
                    (_, Some(user)) => is_missing(user),
                };
                match credential.token() {
                    Some(_) if is_deleted => return Refusal::InvalidAuthToken,
                    None if is_deleted => return Refusal::PermissionDenied,
                    _ => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn certified(user: &str) -> Option<Arc<Credential>> {
        Some(Arc::new(Credential::new(None, Some(&user.into()))))
    }

    #[test]
    fn a_stream_ends_with_its_user_even_if_the_name_is_taken_again() {
        let users = DeletedUsers::new();
        let [own, other] = ["alice", "bob"].map(|user| users.wait(certified(user), |_| false));
        users.deleted("alice");
        assert_eq!(own.now_or_never(), Some(Refusal::PermissionDenied));
        assert_eq!(other.now_or_never(), None);
    }

    #[test]
    fn after_a_snapshot_only_the_streams_of_missing_users_end() {
        let users = DeletedUsers::new();
        let wait = |user| users.wait(certified(user), |name| name == "alice");
        let [missing, kept] = ["alice", "bob"].map(wait);
        users.replaced();
        assert_eq!(missing.now_or_never(), Some(Refusal::PermissionDenied));
        assert_eq!(kept.now_or_never(), None);
    }
}
