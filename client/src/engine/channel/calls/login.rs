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
use super::auth::{Auth, Identity, Token, Trust};
use crate::config::options::Credentials;
use crate::engine::channel::policy::Policy;
use crate::engine::channel::policy::timing::MIN_HEDGE_DELAY;
use crate::engine::channel::transport::connection::Head;
use crate::engine::channel::{Channel, Exchange, Failure, frame, rpc};
use crate::types::mutex::Mutex;

/// How often a call requests a new token before it returns the server's refusal. Every change to
/// users or roles invalidates all tokens at once.
pub(crate) const RENEWALS: u32 = 4;

impl Channel {
    /// Adds the user's token and repeats the call with a new one if the server rejects it.
    pub(in crate::engine::channel) async fn authorized(
        &self,
        call: &Exchange,
        last: &mut Attempt,
        login: &mut Attempt,
    ) -> Result<Bytes, Failure> {
        let message = call.request.as_ref().map_err(Clone::clone)?;
        let (mut head, mut renewals) = (Head::new(call.path, call.options.requires_leader), 0);
        loop {
            let token = self.authorize(&mut head, login).await?;
            let token = token.filter(|_| renewals < RENEWALS);
            match self.attempts(&head, call.effect, message, last).await {
                Err(failure) if token.as_ref().is_some_and(|it| it.discard_after(&failure)) => {}
                result => return result,
            }
            renewals += u32::from(!token.is_some_and(|it| self.has_failed_over(&it, last)));
            last.sent = false;
        }
    }

    /// Whether an outage has moved the call away from the member that issued its token. Connections
    /// then take turns, and a standby knows no token of its primary, so a rejection is no news.
    fn has_failed_over(&self, token: &Token, last: &Attempt) -> bool {
        let connection = last.connection.as_ref().map(Arc::as_ptr);
        connection != Some(token.issuer.as_ptr()) && !self.balancer.read(Policy::is_connected)
    }

    /// Adds the token to `head`, and returns it if it can be renewed. The first call that needs a
    /// token requests it. While that lasts, `login` has its attempts.
    pub(super) async fn authorize(
        &self,
        head: &mut Head,
        login: &mut Attempt,
    ) -> Result<Option<Arc<Token>>, Failure> {
        let token = match &self.identity {
            Identity::Fixed(header) => {
                head.token.clone_from(header);
                return Ok(None);
            }
            Identity::Password(auth) => match auth.token_for(head.path) {
                Some(token) => token,
                None => Box::pin(self.log_in(auth, login)).await?,
            },
        };
        head.token.clone_from(&token.header);
        Ok(Some(token))
    }

    /// Logs in with the current password, or else with the previous one: a profile and the cluster
    /// cannot change at the same moment.
    async fn log_in(&self, auth: &Auth, last: &mut Attempt) -> Result<Arc<Token>, Failure> {
        // A waiting thread does not take this lock, because it may be held up in the middle of a
        // call.
        let _renewal = if self.is_for_waiting_thread {
            None
        } else if self.balancer.tasks.runtime_id() == Some(Handle::current().id()) {
            Some(auth.background_renewal.lock().await)
        } else {
            Some(auth.renewal.lock().await)
        };

        // Another call may have logged in while this one waited for the lock.
        if let Some(token) = auth.token_for(rpc::AUTHENTICATE.path) {
            return Ok(token);
        }

        let (current, previous) = (auth.credentials(), auth.accepted.lock().clone());
        if previous.user == current.user && previous != current {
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

    /// Exchanges user and password for a token, and stores that.
    async fn authenticate(
        &self,
        auth: &Auth,
        credentials: Credentials,
        last: &mut Attempt,
    ) -> Result<Arc<Token>, Failure> {
        let request = AuthenticateRequest {
            name: credentials.user.clone(),
            password: credentials.password.clone(),
        };
        let head = Head::new(rpc::AUTHENTICATE.path, true);
        let message = frame::encode(&request)?;
        let effect = rpc::AUTHENTICATE.effect;

        let response = tokio::select! {
            response = self.attempts(&head, effect, &message, last) => response,
            response = Box::pin(self.hedge_login(&head, &message)) => response,
        };
        let header = match response {
            Ok(response) => {
                auth.record_accepted(credentials);
                let AuthenticateResponse { token, .. } = frame::decode(response)?;
                let problem = "the server sent a token that is not a valid header value";
                // It is not marked as sensitive, so that HPACK sends it only once per connection.
                Some(HeaderValue::from_str(&token).map_err(|_| Failure::invalid(problem))?)
            }
            Err(Failure::Status(_, message)) if message.contains("is not enabled") => None,
            // A member or proxy that is stopping has not judged the password.
            Err(Failure::Status(code, message))
                if code == Code::Cancelled || message.contains("context canceled") =>
            {
                return Err(Failure::Unreachable(message));
            }
            Err(Failure::Status(code, message)) => return Err(Failure::NoToken(code, message)),
            Err(failure) => return Err(failure),
        };

        let issuer = std::mem::take(last).connection;
        let token = Arc::new(Token {
            header,
            issuer: issuer.as_ref().map(Arc::downgrade).unwrap_or_default(),
            trust: Mutex::new(Trust::Valid),
        });
        *auth.token.lock() = token.clone();
        Ok(token)
    }

    /// Repeats a slow login while a lease waits for it, because a gRPC proxy may have given it to a
    /// silent member.
    async fn hedge_login(&self, head: &Head, message: &Bytes) -> Result<Bytes, Failure> {
        let delay = || self.balancer.read(Policy::login_hedge_delay);
        sleep(delay().unwrap_or(MIN_HEDGE_DELAY)).await;
        loop {
            let Some(delay) = delay() else {
                sleep(MIN_HEDGE_DELAY).await;
                continue;
            };
            let mut attempt = Attempt::default();
            let login = self.attempts(head, rpc::AUTHENTICATE.effect, message, &mut attempt);
            if let Ok(response) = timeout(delay, login).await {
                return response;
            }
        }
    }
}
