//! Finds the gRPC code that belongs to one of etcd's error texts. etcd's grpc-proxy passes on the
//! text with the code UNKNOWN, and etcd itself does so for a few errors. Called by
//! `channel/grpc/classification.rs`.

use tonic::Code;

/// How the texts of each code begin, after "etcdserver: ".
const TEXTS: &[(Code, &[&str])] = &[
    (
        Code::InvalidArgument,
        &[
            "key is not provided",
            "key not found",
            "value is provided",
            "lease is provided",
            "too many operations in txn request",
            "duplicate key given in txn request",
            "invalid sort option",
            "request is too large",
            "given member URLs are invalid",
            "user name is empty",
            "revision of auth store is old",
        ],
    ),
    (
        Code::OutOfRange,
        &["mvcc: required revision", "too large lease TTL"],
    ),
    (
        Code::ResourceExhausted,
        &["mvcc: database space exceeded", "too many requests"],
    ),
    (
        Code::NotFound,
        &["requested lease not found", "member not found"],
    ),
    (
        Code::FailedPrecondition,
        &[
            "lease already exists",
            "member ID already exist",
            "Peer URLs already exists",
            "re-configuration failed due to not enough started members",
            "too many learner members in cluster",
            "rpc not supported for learner",
            "not capable",
        ],
    ),
    (Code::PermissionDenied, &["permission denied"]),
    (Code::Unauthenticated, &["invalid auth token"]),
    (
        Code::Unavailable,
        &[
            "no leader",
            "leader changed",
            "server stopped",
            "request timed out",
            "unhealthy cluster",
        ],
    ),
    (Code::DataLoss, &["corrupt cluster"]),
    (Code::Cancelled, &["request cancel"]),
    (Code::DeadlineExceeded, &["context deadline exceeded"]),
];

/// Returns `code`, unless it is UNKNOWN and the message has a code of its own.
pub(crate) fn restore(code: Code, message: &str) -> Code {
    let (Code::Unknown, Some(text)) = (code, message.strip_prefix("etcdserver: ")) else {
        return code;
    };
    TEXTS
        .iter()
        .find(|(_, beginnings)| {
            beginnings
                .iter()
                .any(|beginning| text.starts_with(beginning))
        })
        .map_or(code, |&(code, _)| code)
}
