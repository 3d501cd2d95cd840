//! Every row of the client's error table, as a caller sees it.

use std::time::Duration;

use keystead_client::{Client, Code, Error, Kind, Outcome};

use crate::fake::{Act, CANCEL, ENHANCE_YOUR_CALM, Fake, INTERNAL_ERROR, REFUSED_STREAM};
use crate::time_limit::with_enough_time;

/// Writes a key. The server treats the first attempt as `act` says and responds to later ones
/// normally.
async fn put_meets(act: Act) -> (Result<i64, Error>, Fake) {
    let fake = Fake::start([act]).await;
    let client = Client::lazy(fake.options()).expect("the URL is valid");
    let response = client
        .with_deadline(Duration::from_secs(5))
        .put("k", "v")
        .await;
    (response.map(|put| put.header.revision), fake)
}

#[tokio::test]
async fn a_write_that_certainly_did_not_run_is_repeated() {
    for act in [
        Act::ResetHead(REFUSED_STREAM),
        Act::GoAwayBefore,
        Act::Refuse(14, "etcdserver: no leader"),
        Act::Refuse(2, "etcdserver: no leader"),
        Act::Refuse(14, "etcdserver: rpc not supported for learner"),
        Act::Refuse(9, "etcdserver: rpc not supported for learner"),
        Act::Refuse(2, "etcdserver: too many requests"),
        Act::Refuse(8, "etcdserver: too many requests"),
        Act::Refuse(2, "raft proposal dropped"),
        Act::Refuse(2, "auth: revision in header is old"),
        Act::Refuse(3, "etcdserver: revision of auth store is old"),
    ] {
        let (response, fake) = put_meets(act.clone()).await;
        assert_eq!(response, Ok(7), "{act:?}");
        assert_eq!((fake.requests(), fake.ran().len()), (2, 1), "{act:?}");
    }
}

#[tokio::test]
async fn a_write_that_may_have_run_is_reported_and_never_repeated() {
    for (act, kind, code) in [
        (Act::DropAtHead, Kind::Unavailable, Code::Unavailable),
        (Act::DropAfter, Kind::Unavailable, Code::Unavailable),
        (Act::DropBeforeStatus, Kind::Unavailable, Code::Unavailable),
        (
            Act::Reset(INTERNAL_ERROR),
            Kind::Unavailable,
            Code::Unavailable,
        ),
        (Act::Reset(CANCEL), Kind::Unavailable, Code::Unavailable),
        (
            Act::Reset(ENHANCE_YOUR_CALM),
            Kind::Unavailable,
            Code::Unavailable,
        ),
        (Act::Http503, Kind::Unavailable, Code::Unavailable),
        (Act::Messages(Vec::new()), Kind::Internal, Code::Internal),
        (
            Act::Fail(14, "etcdserver: leader changed"),
            Kind::Unavailable,
            Code::Unavailable,
        ),
        (
            Act::Fail(14, "etcdserver: request timed out"),
            Kind::Unavailable,
            Code::Unavailable,
        ),
        (
            Act::Fail(14, "etcdserver: server stopped"),
            Kind::Unavailable,
            Code::Unavailable,
        ),
        (
            Act::Fail(4, "context deadline exceeded"),
            Kind::DeadlineExceeded,
            Code::DeadlineExceeded,
        ),
        (
            Act::Fail(1, "context canceled"),
            Kind::Cancelled,
            Code::Cancelled,
        ),
        (
            Act::Fail(2, "something else"),
            Kind::Internal,
            Code::Unknown,
        ),
        (
            Act::Fail(9, "etcdserver: too many learner members in cluster"),
            Kind::FailedPrecondition,
            Code::FailedPrecondition,
        ),
        (Act::Fail(13, "a panic"), Kind::Internal, Code::Internal),
    ] {
        let (response, fake) = put_meets(act.clone()).await;
        let error = response.expect_err("it fails");
        assert_eq!(
            (error.kind, error.code, error.outcome, error.retryable),
            (kind, code, Outcome::Unknown, false),
            "{act:?}: {error}"
        );
        assert_eq!(error.endpoint, fake.url());
        assert_eq!(fake.requests(), 1, "{act:?}");
    }
}

#[tokio::test]
async fn a_permanent_refusal_is_returned_with_the_text_of_the_server() {
    for (code, text, kind) in [
        (3, "etcdserver: key is not provided", Kind::InvalidArgument),
        (3, "etcdserver: request is too large", Kind::TooLarge),
        (3, "etcdserver: user name is empty", Kind::Unauthenticated),
        (
            5,
            "etcdserver: requested lease not found",
            Kind::LeaseNotFound,
        ),
        (5, "etcdserver: member not found", Kind::NotFound),
        (7, "etcdserver: permission denied", Kind::PermissionDenied),
        (
            8,
            "grpc: received message larger than max (6 vs. 2)",
            Kind::TooLarge,
        ),
        (
            9,
            "etcdserver: lease already exists",
            Kind::FailedPrecondition,
        ),
        (9, "etcdserver: not leader", Kind::NotLeader),
        (9, "etcdserver: not capable", Kind::Unimplemented),
        (
            11,
            "etcdserver: mvcc: required revision has been compacted",
            Kind::Compacted,
        ),
        (
            11,
            "etcdserver: mvcc: required revision is a future revision",
            Kind::FutureRevision,
        ),
        (11, "etcdserver: too large lease TTL", Kind::InvalidArgument),
        (
            12,
            "unknown method Put for service etcdserverpb.KV",
            Kind::Unimplemented,
        ),
        (15, "etcdserver: corrupt cluster", Kind::Corrupt),
        (16, "etcdserver: invalid auth token", Kind::Unauthenticated),
    ] {
        let (response, fake) = put_meets(Act::Refuse(code, text)).await;
        let error = response.expect_err("it is refused");
        assert_eq!(
            (
                error.kind,
                error.code as i32,
                error.server_message(),
                error.outcome
            ),
            (kind, code, text, Outcome::NotApplied)
        );
        assert!(!error.retryable, "{text}");
        assert_eq!((fake.requests(), fake.ran().len()), (1, 0), "{text}");
    }
}

#[tokio::test]
async fn a_promotion_that_a_follower_may_have_repeated_has_an_unknown_outcome() {
    let behind = "etcdserver: can only promote a learner member which is in sync with leader";
    for (code, text, outcome) in [
        (14, "etcdserver: no leader", Outcome::Unknown),
        (
            9,
            "etcdserver: can only promote a learner member",
            Outcome::Unknown,
        ),
        (9, behind, Outcome::Unknown),
        (7, "etcdserver: permission denied", Outcome::NotApplied),
    ] {
        let fake = Fake::start([Act::Refuse(code, text)]).await;
        let client = Client::lazy(fake.options()).expect("the URL is valid");
        let error = client.promote_member(1).await.expect_err("it is refused");
        assert_eq!((error.outcome, fake.requests()), (outcome, 1), "{text}");
    }
}

/// etcd applies the write that exceeds the quota before it returns this error.
#[tokio::test]
async fn a_full_store_may_have_applied_the_write() {
    let text = "etcdserver: mvcc: database space exceeded";
    let (response, fake) = put_meets(Act::Refuse(8, text)).await;
    let error = response.expect_err("the store is full");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::NoSpace, Outcome::Unknown)
    );
    assert!(!error.retryable);
    assert_eq!(fake.requests(), 1);
}

#[tokio::test]
async fn a_read_is_repeated_after_every_transient_failure() {
    for act in [
        Act::DropAtHead,
        Act::DropAfter,
        Act::DropBeforeStatus,
        Act::Reset(INTERNAL_ERROR),
        Act::GoAwayBefore,
        Act::Http503,
        Act::Fail(14, "etcdserver: leader changed"),
        Act::Fail(14, "etcdserver: request timed out"),
        Act::Refuse(14, "etcdserver: no leader"),
    ] {
        let fake = Fake::start([act.clone()]).await;
        let client = Client::lazy(fake.options()).expect("the URL is valid");
        let response = client.get("k").await;
        assert_eq!(response, Ok(None), "{act:?}");
        assert_eq!(fake.requests(), 2, "{act:?}");
    }
}

#[tokio::test]
async fn a_write_that_times_out_after_it_was_sent_has_an_unknown_outcome() {
    let fake = Fake::start([Act::Ignore, Act::Ignore]).await;
    let client = Client::lazy(fake.options()).expect("the URL is valid");
    let client = client.with_deadline(Duration::from_secs(3));
    let error = client
        .put("k", "v")
        .await
        .expect_err("the server does not respond");
    assert_eq!(
        (error.kind, error.outcome, error.retryable),
        (Kind::DeadlineExceeded, Outcome::Unknown, false)
    );
    let error = client
        .get("k")
        .await
        .expect_err("the server does not respond");
    assert_eq!(
        (error.kind, error.outcome, error.retryable),
        (Kind::DeadlineExceeded, Outcome::NotApplied, true)
    );
}

#[tokio::test]
async fn a_write_refused_until_the_deadline_fails_with_the_refusal() {
    let error = with_enough_time(Duration::from_secs(1), async |deadline| {
        let refusal = Act::Refuse(2, "etcdserver: too many requests");
        let fake = Fake::start(vec![refusal; 1000]).await;
        let client = Client::lazy(fake.options()).expect("the URL is valid");
        let put = client.with_deadline(deadline).put("k", "v").await;
        let error = put.expect_err("it is always refused");
        // The client pauses between attempts.
        let attempts = fake.requests();
        assert!(attempts as u128 <= deadline.as_millis() / 20, "{attempts}");
        // The deadline may also pass during an attempt.
        if attempts < 2 || error.kind == Kind::DeadlineExceeded {
            return Err(format!("{error:?} after {attempts} attempts"));
        }
        Ok(error)
    })
    .await;
    assert_eq!(
        (error.kind, error.message.as_str(), error.outcome),
        (
            Kind::TooManyRequests,
            "etcdserver: too many requests",
            Outcome::NotApplied
        )
    );
    assert!(error.retryable);
}
