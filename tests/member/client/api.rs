//! The conventions of a Rust library: borrowed arguments, streams, serde, `Debug`, and no limit as
//! `Duration::MAX`.

use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use keystead_client::*;
use keystead_tests::Server;
use serde_json::{from_value, json, to_value};

use super::client as connect;

#[tokio::test]
async fn keys_and_values_may_be_borrowed_or_owned() -> Result<()> {
    async fn generic(client: &Client, key: impl Into<Bytes>) -> Result<bool> {
        Ok(client.get(key).await?.is_some())
    }
    let server = Server::keystead().await;
    let (client, key) = (connect(&server), String::from("a/1"));
    let kv = client.kv();
    kv.put(&key, b"one").await?;
    kv.put(b"a/2", vec![2]).await?;
    kv.put("b", &key[..1]).await?;
    assert_eq!(kv.get(key.as_str()).await?.expect("a key").value, "one");
    assert!(generic(&client, key).await?);
    assert_eq!(kv.get_prefix("a/").await?.len(), 2);
    assert_eq!(kv.delete("a/").await?.deleted, 0);
    assert_eq!(kv.delete_prefix("a/").await?.deleted, 2);
    assert_eq!(kv.delete("b").await?.deleted, 1);
    Ok(())
}

#[tokio::test]
async fn streams_yield_events_and_end_after_an_error() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server);
    let watcher = client.watch(Watch::new(KeyRange::all())).await?;
    let mut endpoints = client.resolve("api").await?.into_stream();
    assert_eq!(endpoints.try_next().await?.map(|it| it.len()), Some(0));
    let _registration = client.register("api", Endpoint::new("a:1")).await?;
    assert_eq!(endpoints.try_next().await?.map(|it| it.len()), Some(1));
    // `StreamExt` is in scope, and does not replace the watcher's own method.
    assert!(matches!(watcher.next().await?, Some(Notice::Events { .. })));
    client.put("key", "").await?;
    let notice = watcher.into_stream().try_next().await?;
    assert!(matches!(notice, Some(Notice::Events { .. })));
    let keys = client.scan(Scan::new(KeyRange::all())).into_stream();
    assert_eq!(keys.try_collect::<Vec<_>>().await?.len(), 2);
    let mut leaders = client.election("election").observe().into_stream();
    assert_eq!(leaders.try_next().await?, Some(LeaderEvent::NoLeader));
    client.shutdown().await?;
    let rest: Vec<_> = leaders.map_err(|error| error.kind).collect().await;
    assert_eq!(rest, [Err(Kind::Closed)]);
    Ok(())
}

#[test]
fn options_come_from_a_configuration_file_and_debug_hides_the_password() -> Result<()> {
    let options: ConnectOptions = from_value(json!({
        "endpoints": ["http://127.0.0.1:1"],
        "namespace": "app/",
        "sync_interval": "1m",
        "call": {"deadline": "1500ms"},
        "credentials": {"user": "worker", "password": "hunter2"},
    }))?;
    let mut expected = ConnectOptions::new(["http://127.0.0.1:1"]);
    expected.namespace = "app/".into();
    expected.sync_interval = Some(Duration::from_secs(60));
    expected.call.deadline = Duration::from_millis(1500);
    expected.credentials = Some(Credentials::new("worker", "hunter2"));
    assert_eq!(options, expected);
    assert_eq!(from_value::<ConnectOptions>(to_value(&options)?)?, options);
    for wrong in [json!({"endpoint": []}), json!({"dial_timeout": "2"})] {
        assert!(from_value::<ConnectOptions>(wrong).is_err());
    }
    let builder = Client::builder(options);
    let shown = format!("{builder:?} {:?}", builder.clone().lazy()?);
    assert!(shown.contains("app/") && !shown.contains("hunter2"));
    Ok(())
}

#[tokio::test]
async fn the_longest_duration_causes_no_panic() -> Result<()> {
    const MAX: Duration = Duration::MAX;
    let server = Server::keystead().await;
    let mut options = ConnectOptions::new([format!("http://{}", server.address())]);
    (options.call.deadline, options.dial_timeout) = (MAX, MAX);
    (options.keepalive_interval, options.keepalive_timeout) = (MAX, MAX);
    options.sync_interval = Some(MAX);
    let client = Client::connect(options).await?;
    client
        .once(Txn::when([]).then([Op::Put(Put::new("key", ""))]))
        .run()
        .await?;
    client.cache(KeyRange::all()).await?.sync().await?;
    client.lock("lock").lock_within(MAX).await?.unlock().await?;
    client.barrier("barrier").wait_within(MAX).await?;
    client.queue("queue").enqueue("item").await?;
    client.queue("queue").dequeue_within(MAX).await?;
    let mut check = Check::new(|| async { Ok(()) });
    (check.interval, check.timeout) = (MAX, MAX);
    let register = Register::new("api", Endpoint::new("a:1"));
    client
        .register_checked(register, check)
        .await?
        .withdraw()
        .await?;
    for too_long in [
        client.session(MAX).await.err(),
        client.job("job", MAX).start().await.err(),
        client
            .job("job", MAX)
            .start_tick(Tick::clock(MAX))
            .await
            .err(),
    ] {
        assert_eq!(too_long.map(|it| it.kind), Some(Kind::InvalidArgument));
    }
    Ok(client.shutdown().await?)
}
