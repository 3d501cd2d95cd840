//! TLS for the server's ports, for connections between members and for the client. Only this crate
//! uses rustls.
//!
//! Certificates are verified by the rules of Go's `crypto/x509`, as in etcd; see `x509`.

#![cfg_attr(
    any(windows, not(feature = "server")),
    allow(
        dead_code,
        unused_imports,
        reason = "only the server uses parts of the shared modules"
    )
)]

#[cfg(feature = "server")]
mod acceptor;
#[cfg(feature = "client")]
mod client_stream;
#[cfg(feature = "client")]
mod connector;
#[cfg(feature = "client")]
mod crl;
#[cfg(feature = "client")]
mod file_version;
#[cfg(feature = "client")]
mod files;
#[doc(hidden)]
pub mod fork_gate;
#[cfg(feature = "client")]
mod handshake_error;
// It accepts connections for the server, which does not run on Windows.
#[cfg(all(unix, feature = "server"))]
mod handshakes;
#[cfg(feature = "client")]
mod holder;
#[cfg(feature = "server")]
mod peer_address;
#[cfg(feature = "client")]
mod pem;
#[cfg(feature = "client")]
mod protocol;
mod redact;
#[cfg(feature = "client")]
mod reload;
#[cfg(feature = "client")]
mod revocation;
#[cfg(feature = "client")]
mod roots;
#[cfg(feature = "client")]
mod settings;
#[doc(hidden)]
pub mod text_file;
#[cfg(feature = "client")]
mod validity;
#[cfg(feature = "client")]
mod verifier;
#[cfg(feature = "client")]
mod x509;

#[cfg(feature = "server")]
pub use acceptor::{Acceptor, ClientIdentity, ServerStream, Session};
#[cfg(feature = "client")]
pub use client_stream::ClientStream;
#[cfg(feature = "client")]
pub use connector::{Connector, ConnectorSettings, Trust};
#[doc(hidden)]
#[cfg(feature = "client")]
pub use file_version::FileVersion;
#[cfg(feature = "client")]
pub use files::KeyPair;
#[cfg(feature = "client")]
pub use handshake_error::{is_plain_text, is_refused_certificate};
#[cfg(all(unix, feature = "server"))]
pub use handshakes::{AcceptedSocket, Handshakes, RegisteredSocket, Socket, Turn};
#[cfg(feature = "client")]
pub use holder::{CaKind, CaName, Holder, REPLICATION_USER_PREFIX, replication_user};
#[cfg(feature = "client")]
pub use protocol::{CipherSuite, Protocols, Version};
pub use redact::{REDACTED, redact};
#[cfg(feature = "client")]
pub use reload::ReloadStatus;
#[cfg(feature = "client")]
pub use revocation::{Revocation, Revocations};
#[cfg(feature = "client")]
pub use settings::{Allowed, Settings};
#[cfg(feature = "client")]
pub use validity::{Expiry, Validity};
