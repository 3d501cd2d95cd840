//! Streams that require a leader (metadata `hasleader`), on a member that loses its leader.

use std::time::Duration;

use futures::StreamExt as _;
use keystead_proto::etcdserverpb::lease_client::LeaseClient;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use keystead_tests::{Cluster, Kind};
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use super::leader::grant;
use super::{TIMEOUT, TIMING, eventually, on_each, put_eventually};

/// A request that sends `message` once and stays open.
fn request_stream<M: Send + 'static>(
    message: M,
    requires_leader: bool,
) -> Request<impl futures::Stream<Item = M> + Send + 'static> {
    let once = futures::stream::iter([message]);
    let mut request = Request::new(once.chain(futures::stream::pending()));
    if requires_leader {
        let value = "true".parse().expect("it is ASCII");
        request.metadata_mut().insert("hasleader", value);
    }
    request
}

/// Watches the key `k`. Like kube-apiserver, a watch that requires a leader also asks for progress.
pub(crate) async fn watch(
    channel: Channel,
    requires_leader: bool,
) -> Result<Streaming<WatchResponse>, Status> {
    let create = WatchCreateRequest {
        key: "k".into(),
        progress_notify: requires_leader,
        ..WatchCreateRequest::default()
    };
    let message = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    };
    let mut client = WatchClient::new(channel);
    let response = client.watch(request_stream(message, requires_leader)).await;
    Ok(response?.into_inner())
}

pub(super) async fn keep_alive(
    channel: Channel,
    id: i64,
) -> Result<Streaming<LeaseKeepAliveResponse>, Status> {
    let message = LeaseKeepAliveRequest { id };
    let mut client = LeaseClient::new(channel);
    let response = client.lease_keep_alive(request_stream(message, true)).await;
    Ok(response?.into_inner())
}

/// Reads a stream to its end, ignoring the messages. Returns the error if it ends with one.
pub(crate) async fn end<T>(stream: &mut Streaming<T>) -> Option<Status> {
    loop {
        match stream.message().await {
            Ok(Some(_)) => {}
            Ok(None) => return None,
            Err(status) => return Some(status),
        }
    }
}

fn assert_no_leader(status: Option<Status>) {
    let status = status.expect("the stream ends with an error");
    assert_eq!(
        (status.code(), status.message()),
        (Code::Unavailable, "etcdserver: no leader")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_streams_that_require_a_leader_end_when_there_is_none() {
    on_each(async |cluster| {
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;
        let lease = grant(cluster, leader, "leased").await;
        let channel = || cluster.channel(follower);
        let mut strict = watch(channel(), true).await.expect("there is a leader");
        let mut lenient = watch(channel(), false).await.expect("a stream");
        let mut keep_alives = keep_alive(channel(), lease).await.expect("a leader");
        let renewal = keep_alives.message().await.expect("the stream is open");
        assert!(renewal.expect("a response").ttl > 0);
        for stream in [&mut strict, &mut lenient] {
            let created = stream.message().await.expect("the stream is open");
            assert!(created.expect("a response").created);
        }
        let stopped = [leader, (leader + 2) % 3];
        for member in stopped {
            cluster.member(member).kill();
        }
        for ended in [
            timeout(TIMEOUT, end(&mut strict)).await,
            timeout(TIMEOUT, end(&mut keep_alives)).await,
        ] {
            assert_no_leader(ended.expect("the member ends the stream"));
        }
        let refused = watch(cluster.channel(follower), true).await;
        assert_no_leader(match refused {
            Ok(mut stream) => end(&mut stream).await,
            Err(status) => Some(status),
        });
        let silent = timeout(Duration::from_millis(100), lenient.message()).await;
        silent.expect_err("the stream without the requirement stays open");
        for member in stopped {
            cluster.member(member).launch();
        }
        put_eventually(cluster, leader, "k", "v").await;
        let event = timeout(TIMEOUT, lenient.message()).await;
        let event = event
            .expect("the watch continues")
            .expect("the stream is open");
        assert_eq!(event.expect("the stream is open").events.len(), 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_prefer_failover_all_watches_end_and_only_those_that_asked_get_progress() {
    let flags = [&TIMING[..], &["--prefer-failover"]].concat();
    let cluster = Cluster::start(Kind::Keystead, 3, &flags).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let mut strict = watch(cluster.channel(0), true).await.expect("a leader");
    let mut lenient = watch(cluster.channel(0), false).await.expect("a stream");
    let next = async |stream: &mut Streaming<WatchResponse>| {
        let message = timeout(TIMEOUT, stream.message()).await.expect("in time");
        message.map(|it| it.and_then(|it| it.header).expect("a header").revision)
    };
    next(&mut strict).await.expect("it is created");
    let created = next(&mut lenient).await.expect("it is created");
    put_eventually(&cluster, 0, "other", "v").await;
    (1..3).for_each(|member| cluster.member(member).kill());

    assert!(next(&mut strict).await.expect("progress") > created);
    assert_no_leader(next(&mut strict).await.err());
    let ended = next(&mut lenient).await.expect_err("no progress");
    let expected = "etcdserver: the member has lost its leader";
    assert_eq!(
        (ended.code(), ended.message()),
        (Code::Unavailable, expected)
    );
    eventually("a new watch", async || {
        let mut reopened = watch(cluster.channel(0), false).await.ok()?;
        reopened.message().await.ok()?.filter(|it| it.created)
    })
    .await;
}
