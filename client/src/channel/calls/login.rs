//! Gives each call the user's token: logs in when there is none, and again when a server rejects
//! it.

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderValue;
use keystead_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tonic::Code;

use super::attempts::Attempt;
use super::auth::{Auth, Token};
use crate::channel::grpc::classification::Classification;
use crate::channel::policy::HEDGE_DELAY;
use crate::channel::transport::connection::Head;
use crate::channel::{Channel, Effect, Failure, frame, rpc};
use crate::options::Credentials;

/// How often a call requests a new token before it returns the server's refusal. Every change to
/// users or roles invalidates all tokens at once.
pub(crate) const RENEWALS: u32 = 4;

impl Channel {
    /// Adds the user's token and repeats the call with a new one if the server rejects it.
    pub(crate) async fn authorized(
        &self,
        mut head: Head,
        effect: Effect,
        message: &Bytes,
        last: &mut Attempt,
        login: &mut Attempt,
    ) -> Result<Bytes, Failure> {
        let mut renewals = 0;
        loop {
            let token = self.token(head.path, login).await?;
            head.token = self.token_header(token.as_ref());
            let failure = match self.attempts(&head, effect, message, last).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };

            match token {
                Some((auth, token))
                    if renewals < RENEWALS && Classification::of(&failure, effect).stale_token =>
                {
                    auth.invalidate(&token);
                    renewals += 1;
                    last.sent = false;
                }
                _ => return Err(failure),
            }
        }
    }

    pub(crate) fn token_header(&self, own: Option<&(Arc<Auth>, Token)>) -> Option<HeaderValue> {
        own.map_or(&self.relayed_token, |(_, token)| &token.header)
            .clone()
    }

    /// The token to send, if the client has a user. The first call that needs a token requests it.
    /// While that lasts, `login` has its attempts.
    pub(crate) async fn token(
        &self,
        path: &str,
        login: &mut Attempt,
    ) -> Result<Option<(Arc<Auth>, Token)>, Failure> {
        let Some(auth) = &self.auth else {
            return Ok(None);
        };
        let with = |token| Some((auth.clone(), token));
        let known = match path == rpc::LEASE_KEEP_ALIVE.path {
            true => auth.token_for_keepalives(),
            false => auth.token(),
        };
        if let Some(token) = known {
            return Ok(with(token));
        }

        // A waiting thread does not take this lock, because it may be held up in the middle of a
        // call.
        let _renewal = if self.is_for_waiting_thread {
            None
        } else if self.tasks().runtime_id() == Some(Handle::current().id()) {
            Some(auth.background_renewal.lock().await)
        } else {
            Some(auth.renewal.lock().await)
        };

        // Another call may have logged in while this one waited for the lock.
        if let Some(token) = auth.token() {
            return Ok(with(token));
        }

        let header = Box::pin(self.log_in(auth, login)).await?;
        *login = Attempt::default();
        Ok(with(auth.store(header)))
    }

    /// Logs in with the current password, or else with the previous one: a profile and the cluster
    /// cannot change at the same moment.
    async fn log_in(
        &self,
        auth: &Auth,
        last: &mut Attempt,
    ) -> Result<Option<HeaderValue>, Failure> {
        let current = auth.credentials();
        if let Some(previous) = auth.fallback(&current) {
            for credentials in [current.clone(), previous] {
                match self.authenticate(auth, credentials, last).await {
                    Err(Failure::NoToken(..)) => {}
                    result => return result,
                }
            }
            // The cluster's password may have changed between those two attempts.
        }
        self.authenticate(auth, current, last).await
    }

    /// Exchanges user and password for a token. `None` when the server has authentication disabled.
    async fn authenticate(
        &self,
        auth: &Auth,
        credentials: Credentials,
        last: &mut Attempt,
    ) -> Result<Option<HeaderValue>, Failure> {
        let request = AuthenticateRequest {
            name: credentials.user.clone(),
            password: credentials.password.clone(),
        };
        let head = Head {
            path: rpc::AUTHENTICATE.path,
            requires_leader: true,
            token: None,
        };
        let message = frame::encode(&request)?;
        let effect = rpc::AUTHENTICATE.effect;

        let response = tokio::select! {
            response = self.attempts(&head, effect, &message, last) => response,
            response = Box::pin(self.hedge_login(&head, &message)) => response,
        };
        let response = match response {
            Ok(response) => response,
            Err(Failure::Status(_, message)) if message.contains("is not enabled") => {
                return Ok(None);
            }
            // A member or proxy that is stopping has not judged the password.
            Err(Failure::Status(code, message))
                if code == Code::Cancelled || message.contains("context canceled") =>
            {
                return Err(Failure::Unreachable(message));
            }
            Err(Failure::Status(code, message)) => {
                return Err(Failure::NoToken(code, message));
            }
            Err(failure) => return Err(failure),
        };

        auth.accept(credentials);
        if let Some(connection) = &last.connection {
            auth.logged_in(connection);
        }
        let response: AuthenticateResponse = frame::decode(response)?;
        // The header is not marked as sensitive, so that HPACK sends its value only once per
        // connection.
        HeaderValue::from_str(&response.token)
            .map(Some)
            .map_err(|_| {
                Failure::InvalidResponse(
                    "the server sent a token that is not a valid header value".to_owned(),
                )
            })
    }

    /// Repeats a slow login while a lease waits for it, because a gRPC proxy may have given it to a
    /// silent member.
    async fn hedge_login(&self, head: &Head, message: &Bytes) -> Result<Bytes, Failure> {
        sleep(self.balancer.login_budget().unwrap_or(HEDGE_DELAY)).await;
        loop {
            let Some(budget) = self.balancer.login_budget() else {
                sleep(HEDGE_DELAY).await;
                continue;
            };
            let mut attempt = Attempt::default();
            let login = self.attempts(head, rpc::AUTHENTICATE.effect, message, &mut attempt);
            if let Ok(response) = timeout(budget, login).await {
                return response;
            }
        }
    }
}
