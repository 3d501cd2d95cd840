//! KV.RangeStream. It is new in etcd 3.7 and the tests compare with etcd 3.6, so these tests
//! compare it with Range on the same member.

use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::{RangeRequest, RangeStreamResponse};
use keystead_proto::mvccpb::KeyValue;
use keystead_tests::{Kind, Server, Session, Unary};
use tonic::transport::Endpoint;
use tonic::{Code, Request, Streaming};

use super::requests::{compact, delete, everything, get, put, range};
use super::users::{CHEAP, enable, log_in, user_revoke};

/// The keys of a [`stalled_stream`], whose values are several times what a member buffers for it.
const STALLED_KEYS: usize = 64;

/// Reads a stream and joins its parts: the pairs, and the header revision, `count` and `more` of
/// the last part.
async fn stream(
    s: &Session,
    request: RangeRequest,
) -> Result<(Vec<KeyValue>, i64, i64, bool), tonic::Status> {
    let parts = KvClient::new(s.channel()).range_stream(request).await?;
    join(parts.into_inner()).await
}

async fn join(
    mut parts: Streaming<RangeStreamResponse>,
) -> Result<(Vec<KeyValue>, i64, i64, bool), tonic::Status> {
    let mut pairs = Vec::new();
    let mut ended = None;
    while let Some(part) = parts.message().await? {
        assert!(ended.is_none(), "nothing follows the part with the header");
        let part = part
            .range_response
            .expect("each part holds a range response");
        pairs.extend(part.kvs);
        match part.header {
            Some(header) => ended = Some((header.revision, part.count, part.more)),
            None => assert!(
                part.count == 0 && !part.more,
                "only the last part has count and more"
            ),
        }
    }
    let (revision, count, more) = ended.expect("the last part has a header");
    Ok((pairs, revision, count, more))
}

#[tokio::test]
async fn the_joined_parts_of_a_stream_equal_the_range() {
    let mut s = Session::new(Server::keystead().await);
    let large = "v".repeat(300_000);
    for number in 0..60 {
        s.call(put(
            &format!("k{number:02}"),
            if number % 7 == 0 { &large } else { "small" },
        ))
        .await
        .expect("a put");
    }
    s.call(delete("k30")).await.expect("a delete");
    let requests = [
        everything(),
        range("k1", "k3"),
        get("k05"),
        get("missing"),
        RangeRequest {
            sort_order: 1,
            ..everything()
        },
        RangeRequest {
            limit: 25,
            ..everything()
        },
        RangeRequest {
            limit: 59,
            ..everything()
        },
        RangeRequest {
            revision: 40,
            ..everything()
        },
        RangeRequest {
            keys_only: true,
            ..everything()
        },
        RangeRequest {
            count_only: true,
            ..everything()
        },
        RangeRequest {
            serializable: true,
            limit: 3,
            ..range("k4", "k5")
        },
    ];
    for request in requests {
        let whole = s.call(request.clone()).await.expect("a range");
        let (pairs, revision, count, more) = stream(&s, request.clone()).await.expect("a stream");
        assert_eq!(pairs, whole.kvs, "{request:?}");
        assert_eq!((count, more), (whole.count, whole.more), "{request:?}");
        assert_eq!(
            revision,
            whole.header.expect("a header").revision,
            "{request:?}"
        );
    }
}

/// Returns a session of root, and a stream of the user `alice` that has begun and waits for its
/// client to read.
async fn stalled_stream() -> (Session, Streaming<RangeStreamResponse>) {
    let server = Server::start(Kind::Keystead, &CHEAP, &[]).await;
    let mut s = Session::new(server.expect("only etcd may be missing"));
    let value = "v".repeat(100_000);
    for number in 0..STALLED_KEYS {
        s.call(put(&format!("x{number:02}"), &value))
            .await
            .expect("a put");
    }
    enable(&mut s).await;
    log_in(&mut s, "alice", "alicepw").await;
    let mut request = Request::new(range("x", "y"));
    let token = s.token().expect("a token").parse().expect("ASCII");
    request.metadata_mut().insert("token", token);
    log_in(&mut s, "root", "rootpw").await;

    let endpoint = Endpoint::from_shared(format!("http://{}", s.server().address()));
    let endpoint = endpoint
        .expect("a URL")
        .initial_stream_window_size(64 << 10);
    let parts = KvClient::new(endpoint.connect_lazy())
        .range_stream(request)
        .await;
    (s, parts.expect("a stream").into_inner())
}

#[tokio::test]
async fn a_stream_shows_no_change_that_is_made_while_it_runs() {
    let (mut s, parts) = stalled_stream().await;
    let before = range("x", "y").send_as(s.channel(), s.token()).await;
    s.call(put("x61", "changed")).await.expect("a put");
    s.call(put("x62a", "added")).await.expect("a put");
    s.call(delete("x63")).await.expect("a delete");

    let (pairs, ..) = join(parts).await.expect("the stream ends");
    let versions = |pairs: Vec<KeyValue>| {
        Vec::from_iter(pairs.into_iter().map(|it| (it.key, it.mod_revision)))
    };
    assert_eq!(versions(pairs), versions(before.expect("a range").kvs));
}

#[tokio::test]
async fn a_stream_ends_when_its_user_loses_the_permission() {
    let (mut s, parts) = stalled_stream().await;
    s.call(user_revoke("alice", "clerk"))
        .await
        .expect("a revocation");
    let keys = join(parts).await.map(|(pairs, ..)| pairs.len());
    let refusal = keys.expect_err("the stream ends early");
    assert_eq!(refusal.message(), "etcdserver: permission denied");
}

#[tokio::test]
async fn unsupported_options_are_refused_with_the_errors_of_etcd_3_7() {
    let mut s = Session::new(Server::keystead().await);
    for value in ["1", "2", "3"] {
        s.call(put("k", value)).await.expect("a put");
    }
    s.call(compact(3)).await.expect("a compaction");
    let sorts = "RangeStream does not support custom sort orders";
    let filters = "RangeStream does not support revision filters";
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    let future = "etcdserver: mvcc: required revision is a future revision";
    let cases = [
        (
            RangeRequest {
                sort_order: 2,
                ..everything()
            },
            Code::Unimplemented,
            sorts,
        ),
        (
            RangeRequest {
                sort_target: 3,
                ..everything()
            },
            Code::Unimplemented,
            sorts,
        ),
        (
            RangeRequest {
                min_mod_revision: 1,
                ..everything()
            },
            Code::Unimplemented,
            filters,
        ),
        (
            RangeRequest {
                max_create_revision: 9,
                ..everything()
            },
            Code::Unimplemented,
            filters,
        ),
        (
            RangeRequest {
                revision: 2,
                ..everything()
            },
            Code::OutOfRange,
            compacted,
        ),
        (
            RangeRequest {
                revision: 9,
                ..everything()
            },
            Code::OutOfRange,
            future,
        ),
        (
            get(""),
            Code::InvalidArgument,
            "etcdserver: key is not provided",
        ),
    ];
    for (request, code, text) in cases {
        let refusal = stream(&s, request.clone())
            .await
            .expect_err("the option is not supported");
        assert_eq!(
            (refusal.code(), refusal.message()),
            (code, text),
            "{request:?}"
        );
    }
    assert!(
        everything().send(s.channel()).await.is_ok(),
        "the member must still answer"
    );
}
