//! The wire form of etcd's JSON gateway: messages as JSON, errors as HTTP responses, and the
//! handshake of a WebSocket. The member serves its own services in this form, and `keystead ui`
//! those of any cluster. This crate does no I/O.

pub mod handshake;
pub mod read;
pub mod status;
pub mod write;

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MethodDescriptor};

/// Decoded by the first request.
static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(keystead_proto::DESCRIPTORS)
        .expect("the descriptors are generated with the messages")
});

/// Describes the gRPC method with this path, such as `/etcdserverpb.KV/Put`.
pub fn describe(path: &str) -> Option<MethodDescriptor> {
    let (service, name) = path.strip_prefix('/')?.rsplit_once('/')?;
    let service = DESCRIPTORS.get_service_by_name(service)?;
    service.methods().find(|method| method.name() == name)
}
