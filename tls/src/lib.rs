//! TLS for the server's ports, for connections between members and for the client. Only this crate
//! uses rustls.
//!
//! Certificates are judged by the rules of Go's `crypto/x509`, as in etcd; see `x509`.

mod acceptor;
mod client_stream;
mod connector;
mod files;
mod handshake_error;
mod handshakes;
mod peer_address;
mod pem;
mod protocol;
mod reload;
mod revocation;
mod roots;
mod settings;
mod verifier;
mod x509;

pub use acceptor::{Acceptor, ClientIdentity, ServerStream, Session};
pub use client_stream::ClientStream;
pub use connector::{Connector, ConnectorSettings, Trust};
pub use handshake_error::is_plain_text;
pub use handshakes::{AcceptedSocket, Handshakes, RegisteredSocket, Socket};
pub use protocol::{CipherSuite, Protocols, Version};
pub use settings::{Allowed, KeyPair, Settings};
