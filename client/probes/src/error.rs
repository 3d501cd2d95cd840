//! Why a probe cannot be created.

use std::io;

/// Why a probe cannot be created. The texts do not repeat the URL, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidProbe {
    /// The URL has no scheme, or an unknown one.
    #[error("the URL of a check must begin with http://, https://, tcp://, grpc:// or grpcs://")]
    Scheme,
    /// The URL has no host.
    #[error("the URL of a check needs a host, such as 127.0.0.1 or [::1]")]
    Host,
    /// The URL lacks a port that it needs, or the port is not valid.
    #[error("the URL of a check needs a port from 1 to 65535 after its host")]
    Port,
    /// The text is not a URL.
    #[error("the URL of a check is not valid: {0}")]
    Syntax(#[source] http::uri::InvalidUri),
    /// The URL has a part that its scheme cannot use.
    #[error("the URL of a {scheme}:// check cannot have {part}")]
    UnusedPart {
        /// The scheme.
        scheme: &'static str,
        /// The part, such as "a path".
        part: &'static str,
    },
    /// There are TLS options, but the URL's scheme does not use TLS.
    #[error("a check with TLS options needs a URL that begins with https:// or grpcs://")]
    UnusedTls,
    /// There is a header, but the URL's scheme sends nothing.
    #[error("a tcp:// check sends no headers")]
    UnusedHeader,
    /// The name of a header is not valid.
    #[error("the name of a check's header is empty, or has a character that HTTP does not allow")]
    HeaderName,
    /// The value of the header with this name is not valid, or there are two headers `Host`.
    #[error("the check's header {0} has a value that HTTP does not allow")]
    HeaderValue(String),
    /// A file with certificates or a key cannot be used.
    #[error("the TLS files of a check cannot be used: {0}")]
    TlsFiles(#[source] io::Error),
}
