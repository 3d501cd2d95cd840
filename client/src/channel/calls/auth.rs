//! The authentication token of a client with user and password. All calls share it, and it is
//! replaced when a server rejects it. This file makes no calls: `login.rs` requests the token.

use std::sync::{Arc, Weak};

use http::HeaderValue;

use crate::channel::transport::connection::Connection;
use crate::mutex::Mutex;
use crate::options::Credentials;
use crate::profile::LiveProfile;

/// The credentials and the current token.
pub(crate) struct Auth {
    credentials: Mutex<Credentials>,
    /// The credentials of the last successful login, or the initial ones before any login.
    accepted: Mutex<Credentials>,
    /// Replaces the credentials.
    profile: Option<LiveProfile>,
    token: Mutex<Option<Token>>,
    /// The connection of the last login.
    issuer: Mutex<Weak<Connection>>,
    /// Held while a call requests a token; other calls wait for its result.
    pub(crate) renewal: tokio::sync::Mutex<()>,
    /// The same for background tasks, which must not wait for a call on a blocked runtime.
    pub(crate) background_renewal: tokio::sync::Mutex<()>,
}

/// A token, or the fact that the server has authentication disabled.
#[derive(Clone)]
pub(crate) struct Token {
    /// Sent with every call; `None` when authentication is disabled.
    pub(crate) header: Option<HeaderValue>,
    /// Distinguishes this token from earlier ones, whose text may be equal.
    number: u64,
    /// A call with it has timed out, but no server has rejected it.
    is_suspect: bool,
}

impl Auth {
    pub(crate) fn new(credentials: Credentials, profile: Option<LiveProfile>) -> Auth {
        Auth {
            accepted: Mutex::new(credentials.clone()),
            credentials: Mutex::new(credentials),
            profile,
            token: Mutex::new(None),
            issuer: Mutex::new(Weak::new()),
            renewal: tokio::sync::Mutex::new(()),
            background_renewal: tokio::sync::Mutex::new(()),
        }
    }

    /// The credentials for the next login.
    pub(crate) fn credentials(&self) -> Credentials {
        if let Some((user, password)) = self.profile.as_ref().and_then(LiveProfile::login) {
            *self.credentials.lock() = Credentials { user, password };
        }
        self.credentials.lock().clone()
    }

    /// The last accepted password of the same user, if it is not the `rejected` one.
    pub(crate) fn fallback(&self, rejected: &Credentials) -> Option<Credentials> {
        let accepted = self.accepted.lock().clone();
        (accepted.user == rejected.user && accepted != *rejected).then_some(accepted)
    }

    /// The current token; `None` when a new one must be requested.
    pub(crate) fn token(&self) -> Option<Token> {
        self.token_for_keepalives()
            .filter(|token| !token.is_suspect)
    }

    /// The token until a server rejects it. Calls also time out on a busy member, where a lease
    /// cannot wait for a login.
    pub(crate) fn token_for_keepalives(&self) -> Option<Token> {
        self.token.lock().clone()
    }

    /// Stores a token received from the server.
    pub(crate) fn store(&self, header: Option<HeaderValue>) -> Token {
        // A number only has to differ from those of tokens that running calls still use.
        let number = fastrand::u64(..);
        let token = Token {
            header,
            number,
            is_suspect: false,
        };
        *self.token.lock() = Some(token.clone());
        token
    }

    pub(crate) fn accept(&self, credentials: Credentials) {
        *self.accepted.lock() = credentials;
    }

    /// Notes the connection that has responded to a login.
    pub(crate) fn logged_in(&self, connection: &Arc<Connection>) {
        *self.issuer.lock() = Arc::downgrade(connection);
    }

    /// A call on `connection` got no response. Later calls replace a token that came from another
    /// connection: a restored etcd does not reject it, but waits until its log reaches the index in
    /// the token.
    pub(crate) fn timed_out(&self, connection: &Arc<Connection>) {
        let is_issuer = self.issuer.lock().ptr_eq(&Arc::downgrade(connection));
        if !is_issuer && let Some(token) = &mut *self.token.lock() {
            token.is_suspect = true;
        }
    }

    /// A server rejected `token`. Drops it, unless another call has already replaced it.
    pub(crate) fn invalidate(&self, token: &Token) {
        let mut known = self.token.lock();
        if known
            .as_ref()
            .is_some_and(|known| known.number == token.number)
        {
            *known = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channel::endpoint::address::Address;

    #[tokio::test]
    async fn keepalives_keep_a_token_after_a_timeout_but_not_after_a_rejection() {
        let (socket, _server) = tokio::io::duplex(1024);
        let (requests, _driver) = h2::client::handshake(socket).await.expect("it has room");
        let address = Address::parse("localhost:1").expect("it is valid");
        let connection = Arc::new(Connection::new(requests, Arc::default(), &address, None));
        let auth = Auth::new(Credentials::new("alice", "secret"), None);
        let token = auth.store(Some(HeaderValue::from_static("a.1")));

        auth.timed_out(&connection);
        assert!(auth.token().is_none() && auth.token_for_keepalives().is_some());
        auth.invalidate(&token);
        assert!(auth.token_for_keepalives().is_none());
    }
}
