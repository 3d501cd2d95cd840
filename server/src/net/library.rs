//! Tells client libraries apart, because each needs another signal to leave a member.
//!
//! The *greeting*, a connection's first SETTINGS frame, arrives before the first call, and a proxy
//! that speaks HTTP/2 sends its own. A call's headers may have passed through such a proxy.

use http::HeaderMap;
use http::header::USER_AGENT;
use keystead_proto::MOVES_STREAMS;

use super::frames::has_setting;

const MAX_CONCURRENT_STREAMS: u16 = 3;
const MAX_HEADER_LIST_SIZE: u16 = 6;

/// The library that has made a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Library {
    /// Keystead's. It repeats a refused call elsewhere, and moves its streams after a GOAWAY.
    Keystead,
    /// etcd's client for Go. It repeats a refused call at its next endpoint.
    Clientv3,
    /// grpc-go without the retries of clientv3, as in etcd's gRPC proxy.
    GrpcGo,
    /// Another of gRPC's own libraries, such as grpc-java, C-core or grpc-js.
    Grpc,
    /// Any other, such as tonic or a client of the JSON gateway. It may lose a call to a GOAWAY.
    #[default]
    Other,
}

impl Library {
    pub(super) fn of(greeting: &[u8], headers: &HeaderMap) -> Self {
        if has_setting(greeting, MAX_HEADER_LIST_SIZE, MOVES_STREAMS) == Some(true) {
            return Self::Keystead;
        }
        let agent = headers.get(USER_AGENT).and_then(|it| it.to_str().ok());
        match agent.unwrap_or_default() {
            agent if !agent.contains("grpc-") => Self::Other,
            agent if !agent.contains("grpc-go/") => Self::Grpc,
            // The interceptor that repeats calls also adds this header.
            _ if headers.contains_key("client-api-version") => Self::Clientv3,
            _ => Self::GrpcGo,
        }
    }

    pub(crate) fn is_go(self) -> bool {
        matches!(self, Self::Clientv3 | Self::GrpcGo)
    }

    /// Whether it is one of gRPC's own libraries, which repeat a call that crosses a GOAWAY.
    pub(super) fn is_grpc(self) -> bool {
        self.is_go() || self == Self::Grpc
    }
}

/// Whether the client is grpc-java or C-core, whose balancers use every endpoint that completes its
/// handshake. `None` until the greeting is complete.
pub(super) fn follows_connections(greeting: &[u8]) -> Option<bool> {
    has_setting(greeting, MAX_CONCURRENT_STREAMS, 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::request;

    #[test]
    fn the_headers_identify_a_library() {
        for (agent, header, expected) in [
            ("grpc-go/1.71.1", "client-api-version", Library::Clientv3),
            ("grpc-go/1.71.1", "token", Library::GrpcGo),
            ("grpc-java-netty/1.70.0", "token", Library::Grpc),
            ("tonic/0.14.2", "client-api-version", Library::Other),
        ] {
            let request = request("/", &[("user-agent", agent), (header, "3.6")]);
            assert_eq!(Library::of(&[], request.headers()), expected);
        }
    }
}
