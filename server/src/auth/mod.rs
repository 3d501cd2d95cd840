//! Authentication: verifies passwords and issues tokens for them. The replicated state checks what
//! a user may do, and the services send the responses.

mod algorithm;
mod caller;
mod credential;
mod deleted_users;
mod jwt;
mod keys;
mod password;
mod simple;
mod tokens;
mod verified;

pub use algorithm::Algorithm;
pub(crate) use caller::Caller;
pub use credential::Credential;
pub(crate) use deleted_users::DeletedUsers;
pub use jwt::Jwt;
pub use keys::KeyError;
pub use password::{DEFAULT_BCRYPT_COST, MAX_BCRYPT_COST, MIN_BCRYPT_COST};
pub(crate) use password::{PasswordError, Passwords};
pub use tokens::TokenKind;
pub(crate) use tokens::{NoToken, Tokens};
