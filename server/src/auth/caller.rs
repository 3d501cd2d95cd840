//! The client that makes a call, and the check of its permissions.

use std::sync::Arc;

use keystead_proto::internal::Record;
use keystead_state::{self as state, Auth, Reader, Refusal};

/// The client that makes a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// Authentication was off when the call arrived, so every client may do everything.
    AuthDisabled,
    /// Authentication is on, and the client has neither a token nor a certificate that names a
    /// user.
    Anonymous,
    /// A user, identified by a valid token or, without a token, by a valid certificate.
    User {
        /// The user's name.
        name: Arc<str>,
        /// The revision of users and roles for which the token was valid.
        auth_revision: u64,
    },
}

impl Caller {
    /// Returns the caller in the form that the state's permission checks need.
    pub(crate) fn view(&self) -> state::Caller<'_> {
        match self {
            Self::AuthDisabled | Self::Anonymous => state::Caller::ANONYMOUS,
            Self::User {
                name,
                auth_revision,
            } => state::Caller {
                user: name,
                auth_revision: *auth_revision,
            },
        }
    }

    /// Adds the user to a record, so that the state can check permissions when it applies the
    /// record.
    pub(crate) fn sign(&self, record: &mut Record) {
        if let Self::User {
            name,
            auth_revision,
        } = self
        {
            record.user = name.to_string();
            record.auth_revision = *auth_revision;
        }
    }

    /// Checks the caller's permissions. Always passes if authentication was off.
    ///
    /// # Errors
    /// The errors of `check`.
    pub(crate) fn permit(
        &self,
        reader: &Reader,
        check: impl FnOnce(&Auth, state::Caller<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        match self {
            Self::AuthDisabled => Ok(()),
            _ => check(&reader.auth(), self.view()),
        }
    }

    /// Checks that users and roles have not changed since the caller's permissions were checked.
    /// Called after a read, before its result is sent.
    ///
    /// # Errors
    /// [`Refusal::OldAuthRevision`].
    pub(crate) fn still_permitted(&self, reader: &Reader) -> Result<(), Refusal> {
        self.permit(reader, |auth, caller| match caller.auth_revision {
            0 => Ok(()),
            revision if revision == auth.revision() => Ok(()),
            _ => Err(Refusal::OldAuthRevision),
        })
    }
}
