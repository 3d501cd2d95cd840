//! Chooses the session of a lock, an election or a registration.

use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::engine::channel::Boxed;
use crate::engine::session::shared::Purpose;
use crate::engine::session::task::{SessionHandle, session_lost};
use crate::lease::session::Session;
use crate::types::error::{Error, Result};

/// The default TTL. If a holder dies, other clients wait this long; a holder that loses its
/// connection keeps its locks for almost this long.
pub(crate) const DEFAULT_TTL: Duration = Duration::from_secs(10);

/// The session to use for a lock, an election or a registration.
#[derive(Clone)]
pub(crate) enum SessionSource {
    /// The client's shared session with this TTL.
    Shared(Duration),
    /// A session of the user.
    Own(Box<Session>),
}

impl Default for SessionSource {
    fn default() -> SessionSource {
        SessionSource::Shared(DEFAULT_TTL)
    }
}

impl SessionSource {
    /// Returns the session, starting it if necessary. Fails if the user's own session is lost.
    pub(crate) fn handle<'a>(
        &'a self,
        client: &'a Client,
    ) -> Boxed<'a, Result<Arc<SessionHandle>>> {
        Box::pin(async move {
            client.channel().admit()?;
            match self {
                SessionSource::Shared(ttl) => {
                    let (channel, call) = (client.channel(), client.call_options());
                    client.check_epoch()?;
                    let session = client
                        .sessions()
                        .shared(channel, call, *ttl, Purpose::Recipes)
                        .await?;
                    client.check_epoch().map(|()| session)
                }
                SessionSource::Own(session) => {
                    session.handle().usable()?;
                    Ok(session.handle().clone())
                }
            }
        })
    }

    /// Waits until the user's own session is lost. A shared one is replaced, so it never fails.
    pub(crate) async fn failed(&self) -> Error {
        let SessionSource::Own(session) = self else {
            return std::future::pending().await;
        };
        let session = session.handle();
        session.attribute(session_lost(session.validity().lost().await))
    }
}
