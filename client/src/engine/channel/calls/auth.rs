//! The authentication token of a client with user and password. All calls share it, and it is
//! replaced when a server rejects it. This file makes no calls: `login.rs` requests the token.

use std::sync::{Arc, Weak};

use http::HeaderValue;

use crate::config::options::Credentials;
use crate::config::profile::LiveProfile;
use crate::config::settings::{Login, Settings};
use crate::engine::channel::grpc::classification::Classification;
use crate::engine::channel::transport::connection::Connection;
use crate::engine::channel::{Effect, Failure, rpc};
use crate::types::error::{Error, Result};
use crate::types::mutex::Mutex;

/// Where the token of a call comes from.
#[derive(Clone)]
pub(crate) enum Identity {
    Password(Arc<Auth>),
    /// There is none, or it is another program's and is never renewed.
    Fixed(Option<HeaderValue>),
}

/// The credentials and the current token.
pub(crate) struct Auth {
    credentials: Mutex<Credentials>,
    /// The credentials of the last successful login, or the initial ones before any login.
    pub(super) accepted: Mutex<Credentials>,
    /// Replaces the credentials.
    profile: Option<LiveProfile>,
    pub(super) token: Mutex<Arc<Token>>,
    /// Held while a call requests a token; other calls wait for its result.
    pub(super) renewal: tokio::sync::Mutex<()>,
    /// The same for background tasks, which must not wait for a call on a blocked runtime.
    pub(super) background_renewal: tokio::sync::Mutex<()>,
}

/// The result of a login.
#[derive(Default)]
pub(super) struct Token {
    /// Sent with every call; `None` when authentication is disabled.
    pub header: Option<HeaderValue>,
    /// The connection of the login.
    pub issuer: Weak<Connection>,
    pub trust: Mutex<Trust>,
}

/// The trust in a token only ever falls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trust {
    #[default]
    Rejected,
    /// A call with it has timed out.
    Suspect,
    Valid,
}

impl Identity {
    /// # Errors
    /// `InvalidArgument`: the token is not valid.
    pub(crate) fn new(settings: &Settings) -> Result<Identity> {
        match &settings.login {
            None => Ok(Identity::Fixed(None)),
            Some(Login::Token(token)) => HeaderValue::from_str(token)
                .map(|token| Identity::Fixed(Some(token)))
                .map_err(|_| Error::invalid("the token contains a control character")),
            Some(Login::Password(credentials)) => Ok(Identity::Password(Arc::new(Auth {
                credentials: Mutex::new(credentials.clone()),
                accepted: Mutex::new(inherited_login(settings).unwrap_or(credentials.clone())),
                profile: settings.extras.profile.clone(),
                token: Mutex::default(),
                renewal: tokio::sync::Mutex::new(()),
                background_renewal: tokio::sync::Mutex::new(()),
            }))),
        }
    }
}

/// The profile's login that has last worked for another client, such as that of a parent process.
fn inherited_login(settings: &Settings) -> Option<Credentials> {
    let (user, password) = settings.extras.profile.as_ref()?.accepted_login()?;
    Some(Credentials { user, password })
}

impl Auth {
    /// The credentials for the next login.
    pub(crate) fn credentials(&self) -> Credentials {
        if let Some((user, password)) = self.profile.as_ref().and_then(LiveProfile::login) {
            *self.credentials.lock() = Credentials { user, password };
        }
        self.credentials.lock().clone()
    }

    pub(super) fn record_accepted(&self, credentials: Credentials) {
        if let Some(profile) = &self.profile {
            profile.record_accepted_login(&credentials.user, &credentials.password);
        }
        *self.accepted.lock() = credentials;
    }

    /// The token for a call of the method at `path`; `None` when a new one must be requested.
    pub(super) fn token_for(&self, path: &str) -> Option<Arc<Token>> {
        Some(self.token.lock().clone()).filter(|it| it.serves(path))
    }
}

impl Token {
    fn serves(&self, path: &str) -> bool {
        match *self.trust.lock() {
            Trust::Valid => true,
            // Calls also time out on a busy member, where a lease cannot wait for a login.
            Trust::Suspect => path == rpc::LEASE_KEEP_ALIVE.path,
            Trust::Rejected => false,
        }
    }

    pub(super) fn lower_trust(&self, to: Trust) {
        let mut trust = self.trust.lock();
        *trust = to.min(*trust);
    }

    /// Discards the token if it is the cause of `failure`, and returns whether it is.
    pub(super) fn discard_after(&self, failure: &Failure) -> bool {
        let is_stale = Classification::of(failure, Effect::Read).stale_token;
        if is_stale {
            self.lower_trust(Trust::Rejected);
        }
        is_stale
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keepalives_keep_a_token_after_a_timeout_but_not_after_a_rejection() {
        let token = Token {
            trust: Mutex::new(Trust::Valid),
            ..Token::default()
        };
        for (trust, expected) in [
            (Trust::Valid, [true, true]),
            (Trust::Suspect, [false, true]),
            (Trust::Rejected, [false, false]),
            (Trust::Suspect, [false, false]),
        ] {
            token.lower_trust(trust);
            let paths = [rpc::PUT.path, rpc::LEASE_KEEP_ALIVE.path];
            assert_eq!(paths.map(|it| token.serves(it)), expected, "{trust:?}");
        }
    }
}
