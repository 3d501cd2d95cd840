//! TLS for the server's ports, for connections between members and for the client. Only this crate
//! uses rustls.
//!
//! Certificates are verified by the rules of Go's `crypto/x509`, as in etcd; see `x509`.

#![cfg_attr(
    windows,
    allow(dead_code, reason = "only `handshakes` uses parts of the acceptor")
)]

mod acceptor;
mod client_stream;
mod connector;
mod file_version;
mod files;
mod handshake_error;
// It accepts connections for the server, which does not run on Windows.
mod crl;
#[cfg(unix)]
mod handshakes;
mod holder;
mod peer_address;
mod pem;
mod protocol;
mod redact;
mod reload;
mod revocation;
mod roots;
mod settings;
#[doc(hidden)]
pub mod text_file;
mod validity;
mod verifier;
mod x509;

pub use acceptor::{Acceptor, ClientIdentity, ServerStream, Session};
pub use client_stream::ClientStream;
pub use connector::{Connector, ConnectorSettings, Trust};
#[doc(hidden)]
pub use file_version::FileVersion;
pub use files::KeyPair;
pub use handshake_error::is_plain_text;
#[cfg(unix)]
pub use handshakes::{AcceptedSocket, Handshakes, RegisteredSocket, Socket};
pub use holder::{CaKind, CaName, Holder};
pub use protocol::{CipherSuite, Protocols, Version};
pub use redact::{REDACTED, redact};
pub use reload::ReloadStatus;
pub use revocation::{Revocation, Revocations};
pub use settings::{Allowed, Settings};
pub use validity::{Expiry, Validity};
