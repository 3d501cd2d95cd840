//! The protobuf messages and services: etcd's v3 API, the content of Raft log entries, and the
//! protocol between members.
//!
//! The modules are generated from the `.proto` files beside this crate by `keystead-codegen` and
//! checked in; never edit them by hand. Each module is one protobuf package. Every bytes field is a
//! [`bytes::Bytes`], so a message that is decoded from `Bytes` shares its memory and copies no keys
//! or values. Clients are generic over the transport.

/// The descriptors of the JSON gateway's services and messages, as an encoded
/// `google.protobuf.FileDescriptorSet`. Fields have the names that JSON uses.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.binpb");

/// With this value of HTTP/2's `SETTINGS_MAX_HEADER_LIST_SIZE`, a client promises to move its
/// streams after a GOAWAY, and a stopping member waits for that. A header could not say so: it
/// passes through proxies, and GOAWAY does not.
pub const MOVES_STREAMS: u32 = (16 << 20) + 75;

/// Declares one module per package. Lints are off in generated code.
macro_rules! package {
    ($(#[doc = $doc:literal] $module:ident = $file:literal,)*) => {$(
        #[doc = $doc]
        #[allow(missing_docs, unused_qualifications, clippy::all, clippy::unwrap_used)]
        pub mod $module {
            include!(concat!("generated/", $file, ".rs"));
        }
    )*};
}

package! {
    /// Users, roles and permissions.
    authpb = "authpb",
    /// The services KV, Watch, Lease, Cluster, Maintenance and Auth.
    etcdserverpb = "etcdserverpb",
    /// Keys and events.
    mvccpb = "mvccpb",
    /// The Lock service.
    v3lockpb = "v3lockpb",
    /// The Election service.
    v3electionpb = "v3electionpb",
    /// gRPC's health service.
    health = "grpc.health.v1",
    /// The times and authors of changes.
    history = "keystead.history",
    /// The content of Raft log entries.
    internal = "keystead.internal",
    /// The protocol between members. Its Rust names may change in any release.
    peer = "keystead.peer",
    /// The service for backups and standbys.
    replication = "keystead.replication",
    /// The service behind `keystead top`.
    top = "keystead.top",
}

impl mvccpb::KeyValue {
    /// The value, decoded as UTF-8.
    ///
    /// # Errors
    /// The value is not valid UTF-8.
    pub fn text(&self) -> Result<&str, std::str::Utf8Error> {
        std::str::from_utf8(&self.value)
    }
}
