//! Ends a stream or a waiting call when its caller loses access: the user is deleted, the password
//! behind its token has changed, a permission is revoked, or authentication is turned on.
//!
//! It compares states and follows no events, so it also notices what a snapshot has changed. A
//! token that merely expires ends nothing, and neither does a change that leaves the access intact.

use std::sync::Arc;

use keystead_state::{Auth, Caller, Reader, Refusal};
use tokio::sync::watch;

use crate::auth::Credential;
use crate::error::GrpcStatus;
use crate::member::local_member::{LocalMember, SettledAuth};
use crate::net::grpc::Metadata;

/// Checks the permissions that a stream needs.
pub(crate) trait Permit: Fn(&Auth, Caller<'_>) -> Result<(), Refusal> {}

impl<F: Fn(&Auth, Caller<'_>) -> Result<(), Refusal>> Permit for F {}

/// The access of one open call.
#[derive(Clone)]
pub(crate) struct Access {
    reader: Reader,
    changes: watch::Receiver<SettledAuth>,
    login: Login,
    /// The users under which the login last held. None if authentication was off at its start.
    known: Option<Arc<Auth>>,
}

#[derive(Clone)]
enum Login {
    Token(Arc<Credential>),
    Certificate(Arc<str>),
    Anonymous,
}

/// Why a call has lost its access.
#[derive(Debug)]
pub(crate) struct Lost {
    refusal: Refusal,
    is_user_deleted: bool,
}

impl LocalMember {
    /// Checks the permissions of a call, and monitors them from then on.
    ///
    /// # Errors
    /// Those of [`LocalMember::caller`] and of `permit`.
    pub(crate) async fn admit(
        &self,
        metadata: &Metadata,
        permit: impl Permit,
    ) -> Result<Access, Refusal> {
        // A new token may have to wait for the entries before it, such as that of its password.
        self.caller(metadata).await?;
        let access = Access::new(self, metadata);
        self.caller(metadata).await?.permit(&self.reader, permit)?;
        Ok(access)
    }
}

impl Access {
    /// Monitors a call whose token and permissions are checked afterwards. In the other order, a
    /// change between the two would go unnoticed.
    pub(crate) fn new(member: &LocalMember, metadata: &Metadata) -> Self {
        let mut changes = member.settled_auth.clone();
        let known = changes.borrow_and_update().clone();
        let login = match (&metadata.token, &metadata.credential) {
            (Some(_), Some(credential)) => Login::Token(credential.clone()),
            _ => member
                .certified_name(metadata)
                .map_or(Login::Anonymous, |name| Login::Certificate(name.clone())),
        };
        Self {
            reader: member.reader.clone(),
            changes,
            login,
            known: known.filter(|it| it.enabled()),
        }
    }

    /// Waits until the access is lost.
    pub(crate) async fn ended(mut self, permit: impl Permit) -> Lost {
        while self.changes.changed().await.is_ok() {
            if let Err(lost) = self.check(&permit) {
                return lost;
            }
        }
        Refusal::Stopped.into()
    }

    /// Like [`check`](Self::check), for the events that were published so far. It costs one atomic
    /// load unless users or roles have changed.
    pub(crate) fn check_if_changed(&mut self, permit: impl Permit) -> Result<(), Lost> {
        match self.changes.has_changed() {
            Ok(false) => Ok(()),
            _ => self.check(permit),
        }
    }

    /// Checks that the caller may have what was read so far.
    pub(crate) fn check(&mut self, permit: impl Permit) -> Result<(), Lost> {
        self.changes.mark_unchanged();
        let auth = self.reader.auth();
        if !auth.enabled() {
            return Ok(());
        }
        let caller = Caller {
            user: self.user(&auth)?,
            auth_revision: auth.revision(),
        };
        permit(&auth, caller)?;
        self.known = Some(auth);
        Ok(())
    }

    /// Returns the user, if its login still holds under `auth`.
    fn user(&self, auth: &Auth) -> Result<&str, Lost> {
        let (user, refusal) = match &self.login {
            Login::Token(credential) => (credential.user(), Refusal::InvalidAuthToken),
            Login::Certificate(name) => (Some(name), Refusal::PermissionDenied),
            Login::Anonymous => (None, Refusal::UserNameEmpty),
        };
        let Some(user) = user else {
            return Err(refusal.into());
        };

        let known = self.known.as_deref();
        let is_user_deleted = known.is_some_and(|it| it.has_user(user)) && !auth.has_user(user);
        // Each hash has a salt of its own, so this also tells a new user of the same name.
        let has_same_password = |it: &Auth| it.password_hash(user) == auth.password_hash(user);
        let has_token = matches!(self.login, Login::Token(_));
        if is_user_deleted || has_token && !known.is_some_and(has_same_password) {
            return Err(Lost {
                refusal,
                is_user_deleted,
            });
        }
        Ok(user)
    }
}

impl Lost {
    /// The end of a watch stream. Its client opens another, after a new login if necessary, and
    /// then gets a refusal only for the watchers that it may no longer have.
    pub(crate) fn end_of_watch(self) -> GrpcStatus {
        match self.is_user_deleted {
            true => self.into(),
            false => GrpcStatus::reopen(self.refusal),
        }
    }
}

impl From<Refusal> for Lost {
    fn from(refusal: Refusal) -> Self {
        Self {
            refusal,
            is_user_deleted: false,
        }
    }
}

impl From<Lost> for GrpcStatus {
    fn from(lost: Lost) -> Self {
        lost.refusal.into()
    }
}
