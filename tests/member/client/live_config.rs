//! A live configuration has the last good value of its key, and says why if that is not the stored
//! one.

use std::sync::mpsc;
use std::thread;

use anyhow::Result;
use keystead_client::{Kind, LiveConfig};
use keystead_tests::Server;

use super::{TIMEOUT, client as connect, eventually};

const KEY: &str = "config/workers";

fn parse(value: &[u8]) -> Result<u32> {
    assert_ne!(value, b"panic", "expected by this test");
    Ok(str::from_utf8(value)?.parse()?)
}

async fn reaches(config: &LiveConfig<u32>, value: u32, error: Option<Kind>) {
    let now = || (*config.current(), config.error().map(|it| it.kind));
    let what = format!("{value} with the error {error:?}");
    eventually(&what, async || (now() == (value, error)).then_some(())).await;
}

#[tokio::test]
async fn a_configuration_keeps_its_last_good_value() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server).with_deadline(TIMEOUT);
    client.put(KEY, "4").await?;
    let ((parsed, inputs), (changed, changes)) = (mpsc::channel(), mpsc::channel());
    let config = client.config(KEY, move |value| {
        parsed.send(String::from_utf8_lossy(value).into_owned())?;
        parse(value)
    });
    let config = config.on_change(move |&workers| {
        changed.send(workers).expect("the test receives");
        assert_ne!(workers, 8, "expected by this test");
    });
    let config = config.await?;
    assert_eq!((*config.current(), config.error()), (4, None));

    for (edit, value, error) in [
        (Some("many"), 4, Some(Kind::InvalidArgument)),
        (None, 4, Some(Kind::NotFound)),
        (Some("8"), 8, None),
        (Some("8"), 8, None),
        (Some("panic"), 8, Some(Kind::InvalidArgument)),
        (Some("9"), 9, None),
    ] {
        match edit {
            Some(value) => _ = client.put(KEY, value).await?,
            None => _ = client.delete(KEY).await?,
        }
        reaches(&config, value, error).await;
    }
    let inputs = Vec::from_iter(inputs.try_iter());
    assert_eq!(inputs, ["4", "many", "8", "panic", "9"]);
    assert_eq!(Vec::from_iter(changes.try_iter()), [8, 9]);

    client.shutdown().await?;
    reaches(&config, 9, Some(Kind::Closed)).await;
    Ok(())
}

#[tokio::test]
async fn a_bad_first_value_fails_with_its_key_unless_there_is_a_default() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server).with_deadline(TIMEOUT);
    for kind in [Kind::NotFound, Kind::InvalidArgument] {
        let error = client.config(KEY, parse).await.expect_err("no value");
        assert!(error.kind == kind && error.message.contains(KEY), "{error}");
        let config = client.config(KEY, parse).with_default(1).await?;
        assert_eq!((*config.current(), config.error()), (1, Some(error)));
        client.put(KEY, "many").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_configuration_with_a_default_starts_during_an_outage() -> Result<()> {
    let mut server = Server::keystead().await;
    let writer = connect(&server).with_deadline(TIMEOUT);
    writer.put(KEY, "4").await?;
    server.kill();
    let client = connect(&server).with_offline_start();
    let error = client.config(KEY, parse).await.expect_err("no default");
    assert!(error.kind == Kind::Unavailable && error.message.contains(KEY));
    let config = client.config(KEY, parse).with_default(1).await?;
    reaches(&config, 1, Some(Kind::Unavailable)).await;
    server.restart().await;
    reaches(&config, 4, None).await;
    Ok(())
}

#[tokio::test]
async fn the_updates_end_with_the_last_clone_or_with_their_runtime() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server).with_deadline(TIMEOUT);
    client.put(KEY, "4").await?;
    let (changed, changes) = mpsc::channel();
    let config = client.config(KEY, parse);
    let config = config.on_change(move |&it| _ = changed.send(it)).await?;
    drop(config.clone());
    client.put(KEY, "5").await?;
    reaches(&config, 5, None).await;
    drop(config);
    let has_ended = || changes.try_recv() == Err(mpsc::TryRecvError::Disconnected);
    eventually("the task's end", async || has_ended().then_some(())).await;

    let opening = client.config(KEY, parse).into_future();
    let opened = thread::spawn(|| -> Result<_> {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        Ok(runtime.enable_all().build()?.block_on(opening)?)
    });
    let config = tokio::task::spawn_blocking(|| opened.join().expect("no panic")).await??;
    reaches(&config, 5, Some(Kind::Closed)).await;
    Ok(())
}
