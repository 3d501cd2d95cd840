//! The tokens that a client gets for its password. The services use both kinds, simple and signed,
//! through [`Tokens`].

use std::sync::Arc;
use std::time::Duration;

use keystead_state::Auth;
use sha2::{Digest as _, Sha256};

use super::caller::Caller;
use super::jwt::{Claims, Jwt, VerifyOnly};
use super::simple::SimpleTokens;

/// The kind of tokens that a member issues and accepts.
#[derive(Clone, Debug)]
pub enum TokenKind {
    /// Random tokens that every member knows. They expire when they have not been used for `ttl`.
    Simple {
        /// Measured by the clock of each member.
        ttl: Duration,
    },
    /// Signed tokens.
    Jwt(Arc<Jwt>),
    /// No tokens, so no user can log in.
    None,
}

/// The tokens of one member.
pub(crate) enum Tokens {
    Simple(Arc<SimpleTokens>),
    Jwt(Arc<Jwt>),
    None,
}

/// Why a user with the right password gets no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoToken {
    /// This member can only verify tokens.
    VerifyOnly,
    /// Tokens are turned off.
    NoTokens,
}

impl Tokens {
    pub(crate) fn new(kind: &TokenKind) -> Self {
        match kind {
            TokenKind::Simple { ttl } => Self::Simple(Arc::new(SimpleTokens::new(*ttl))),
            TokenKind::Jwt(jwt) => Self::Jwt(jwt.clone()),
            TokenKind::None => Self::None,
        }
    }

    /// Returns the random part of a simple token for the record of a login. Empty for signed
    /// tokens.
    pub(crate) fn draw(&self) -> String {
        match self {
            Self::Simple(_) => SimpleTokens::draw(),
            Self::Jwt(_) | Self::None => String::new(),
        }
    }

    /// Returns the token of a user after the login was applied. `applied` is the simple token from
    /// the log, and `auth` has the password that was compared.
    pub(crate) fn issue(
        &self,
        user: &str,
        auth: &Auth,
        applied: String,
    ) -> Result<String, NoToken> {
        let revision = auth.revision();
        match self {
            Self::Simple(tokens) => {
                tokens.issued(&applied, user, revision);
                Ok(applied)
            }
            Self::Jwt(jwt) => {
                let claims = Claims {
                    user: user.to_owned(),
                    revision,
                    password_id: password_id(auth, user),
                };
                jwt.sign(&claims).map_err(|VerifyOnly| NoToken::VerifyOnly)
            }
            Self::None => Err(NoToken::NoTokens),
        }
    }

    /// Returns the user of a token. `auth` has the current users and roles.
    pub(crate) fn read(&self, token: &str, auth: &Auth) -> Option<Caller> {
        match self {
            Self::Simple(tokens) => tokens.user_of(token).map(|name| Caller::User {
                name,
                auth_revision: auth.revision(),
            }),
            Self::Jwt(jwt) => jwt
                .read(token)
                .filter(|it| !has_old_password(it, auth))
                .map(|claims| Caller::User {
                    name: claims.user.into(),
                    auth_revision: claims.revision,
                }),
            Self::None => None,
        }
    }

    /// Returns the log position at which a simple token becomes known.
    pub(crate) fn known_from(&self, token: &str) -> Option<u64> {
        match self {
            Self::Simple(_) => SimpleTokens::position(token),
            Self::Jwt(_) | Self::None => None,
        }
    }

    /// The table of simple tokens. The other kinds have no state.
    pub(crate) fn simple(&self) -> Option<&Arc<SimpleTokens>> {
        match self {
            Self::Simple(tokens) => Some(tokens),
            Self::Jwt(_) | Self::None => None,
        }
    }
}

fn has_old_password(claims: &Claims, auth: &Auth) -> bool {
    claims.revision < auth.revision()
        && claims.password_id.is_some()
        && claims.password_id != password_id(auth, &claims.user)
}

/// A digest of the stored hash. Without that hash's salt, it does not help to guess the password.
fn password_id(auth: &Auth, user: &str) -> Option<String> {
    let digest = Sha256::digest(auth.password_hash(user).ok()?);
    Some(format!("{:x}", u64::from_be_bytes(*digest.first_chunk()?)))
}
