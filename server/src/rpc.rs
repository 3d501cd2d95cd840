//! What the metrics and the JSON gateway know about a gRPC method. The methods are listed once, in
//! `service/routes.rs`.

/// The length of the prefix of each gRPC message.
pub(crate) const PREFIX_BYTES: usize = 5;

/// A gRPC method that the member serves.
pub(crate) struct Rpc {
    /// The path of its calls: `/service/method`.
    pub(crate) path: &'static str,
    pub(crate) streaming: Streaming,
    /// Its paths in the JSON gateway, below `/v3/`.
    pub(crate) gateway_paths: &'static [&'static str],
    /// Set for the methods whose requests are described in the log of slow calls.
    pub(crate) operation: Option<KvOperation>,
}

/// Which sides of a call send a stream of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Streaming {
    Neither,
    Server,
    Both,
}

/// An operation on keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KvOperation {
    Range,
    Put,
    DeleteRange,
    Txn,
}

impl Rpc {
    /// The full name of the service, and the name of the method.
    pub(crate) fn names(&self) -> (&'static str, &'static str) {
        split_path(self.path).expect("a test compares the paths with the .proto files")
    }
}

/// Splits `/service/method` into its names.
pub(crate) fn split_path(path: &str) -> Option<(&str, &str)> {
    path.strip_prefix('/')?.rsplit_once('/')
}
