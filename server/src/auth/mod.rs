//! Authentication: verifies passwords and issues tokens for them. The replicated state checks what
//! a user may do, and the services send the responses.
//!
//! 1. `net/call.rs` takes the token from the call's metadata, if authentication is enabled.
//! 2. `caller.rs` maps it to a user. Every member builds the table of simple tokens from the log
//!    (`simple.rs`), so a call waits for the entry that created its token. Tokens outlive restarts
//!    and failovers (`server/src/lifecycle/token_upkeep.rs`). JWTs are verified by `jwt.rs`.
//! 3. A write's record carries the user and the auth revision, so every member makes the same
//!    decision during apply (`state/src/auth`). A read is authorized by the member that serves it,
//!    and repeated if users or roles changed in the meantime.
//! 4. A login verifies the password outside the log (`password.rs`, `service/auth.rs`), and again
//!    if users changed before it was applied. A password that has matched the same hash before
//!    skips bcrypt (`verified.rs`).
//! 5. An open stream is authorized again after each change of users and roles
//!    (`server/src/member/auth/access.rs`).
//!
//! Two checks come before these steps:
//!
//! - After a start, calls wait until one read barrier has succeeded, and with `--require-auth`
//!   until authentication is on (`server/src/member/auth/confirmation.rs`). The stored users and
//!   roles may be stale until then. A member that knows that it does not follow the log refuses
//!   calls for the same reason (`server/src/member/serving.rs`).
//! - The TLS handshake rejects a revoked certificate, and its connections are closed when the
//!   revocation is applied (`server/src/member/auth/revocation.rs`). Revocations are stored in a
//!   role, so snapshots in etcd's format, backups and standbys carry them. A revocation covers all
//!   generations below a number, and none is lifted when a name is reused. So a member that is
//!   replaying old entries never rejects the leader's newer certificate.

mod algorithm;
mod caller;
mod credential;
mod jwt;
mod keys;
mod login_times;
mod password;
mod simple;
mod token_gaps;
mod tokens;
mod verified;

pub use algorithm::Algorithm;
pub(crate) use caller::Caller;
pub use credential::Credential;
pub use jwt::Jwt;
pub use keys::KeyError;
pub use password::{DEFAULT_BCRYPT_COST, MAX_BCRYPT_COST, MIN_BCRYPT_COST};
pub(crate) use password::{PasswordError, Passwords};
pub(crate) use simple::SimpleTokens;
pub use tokens::TokenKind;
pub(crate) use tokens::{NoToken, Tokens};
