//! The client's background work does not depend on the application's runtime, and ends with
//! `shutdown` or the process.

use std::future::pending;
use std::time::{Duration, Instant};
use std::{env, thread};

use anyhow::Result;
use keystead_client::*;
use keystead_tests::Server;
use tokio::process::Command;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::unbounded_channel;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::{TIMEOUT, client as connect, eventually, keys_below};

/// No lease of this TTL expires during a test.
const HOUR: Duration = Duration::from_secs(3600);
const MEMBER: &str = "KEYSTEAD_TEST_MEMBER";

/// A runtime that stands still outside `block_on`, like one that is blocked.
fn runtime() -> Runtime {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.expect("there are free descriptors")
}

fn block_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < TIMEOUT, "waited for {what} in vain");
        thread::sleep(Duration::from_millis(10));
    }
}

#[tokio::test]
async fn background_work_continues_on_a_runtime_that_is_blocked_or_has_ended() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server);
    spawn_blocking(move || {
        let blocked = runtime();
        blocked.block_on(client.put("color", "red"))?;
        let guard = blocked.block_on(client.lock("lock").lock())?;
        let cache = runtime().block_on(client.cache(KeyRange::key("color")))?;
        let mut check = Check::new(|| async { Ok(()) });
        check.interval = Duration::from_millis(50);
        let register = Register::new("api", Endpoint::new("a:1"));
        let registration = runtime().block_on(client.register_checked(register, check))?;

        let mut left = guard.time_left();
        block_until("a renewal", || {
            std::mem::replace(&mut left, guard.time_left()) < left
        });
        runtime().block_on(client.delete("color"))?;
        block_until("the cache", || cache.is_empty() == Ok(true));
        assert!(guard.held());
        runtime().block_on(client.delete(guard.key().clone()))?;
        block_until("the loss", || !guard.held());
        block_until("the check", || {
            registration
                .failure()
                .is_some_and(|it| it.reason.contains("runtime"))
        });
        Ok(())
    })
    .await?
}

#[tokio::test]
async fn objects_whose_tasks_have_ended_say_so() -> Result<()> {
    let server = Server::keystead().await;
    let options = ConnectOptions::new([format!("http://{}", server.address())]);
    let (guard, cache, registration) = spawn_blocking(|| {
        background::use_runtime_of_this_thread();
        runtime().block_on(async {
            let client = Client::lazy(options)?;
            anyhow::Ok((
                client.lock("lock").with_ttl(HOUR).lock().await?,
                client.cache(KeyRange::all()).await?,
                client.register("api", Endpoint::new("a:1")).await?,
            ))
        })
    })
    .await??;
    assert!(!guard.held());
    assert_eq!(cache.len().map_err(|it| it.kind), Err(Kind::Closed));
    assert!(matches!(registration.state(), RegistrationState::Lost(_)));
    Ok(())
}

#[tokio::test]
async fn a_shutdown_releases_everything_and_refuses_new_work() -> Result<()> {
    let server = Server::keystead().await;
    let (client, other) = (connect(&server), connect(&server));
    let guard = client.lock("lock").with_ttl(HOUR).lock().await?;
    let registration = client.register("api", Endpoint::new("a:1")).await?;
    let cache = client.cache(KeyRange::all()).await?;
    drop(client.session(HOUR).await?);
    tokio::try_join!(client.shutdown(), client.shutdown())?;
    assert!(!guard.held());
    assert!(matches!(registration.state(), RegistrationState::Lost(_)));
    assert!(other.leases().await?.is_empty());
    for refused in [
        cache.len().err(),
        client.get("key").await.err(),
        client.session(HOUR).await.err(),
        client.lock("lock").lock().await.err(),
        client.resolve("api").await.err(),
        client.register("api", Endpoint::new("a:1")).await.err(),
    ] {
        assert_eq!(refused.map(|it| it.kind), Some(Kind::Closed));
    }
    Ok(())
}

#[tokio::test]
async fn ending_the_sessions_ends_a_campaign_loop_but_not_the_client() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server);
    let election = client.election("election");
    let _leadership = election.campaign("").await?;
    let lock = client.lock("lock");
    client.end_sessions().await?;
    assert!(lock.lock().await?.held());
    let refused = election.campaign("").await.expect_err("it has ended");
    assert_eq!(refused.kind, Kind::Closed);
    assert!(client.election("election").campaign("").await?.held());
    Ok(())
}

#[tokio::test]
async fn a_candidate_leads_again_after_an_error_or_a_loss_until_the_shutdown() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server);
    let (election, (elected, mut terms)) = (client.election("election"), unbounded_channel());
    let mut runs = 0;
    let leading = tokio::spawn(async move {
        let leading = election.lead("", |leadership| {
            runs += 1;
            elected.send(leadership).expect("the test is running");
            async move {
                if runs == 1 {
                    Err("it failed".into())
                } else {
                    pending().await
                }
            }
        });
        leading.await
    });
    let mut next = async || timeout(TIMEOUT, terms.recv()).await.ok().flatten();
    let failed = next().await.expect("a first term");
    let lost = next().await.expect("a second term");
    assert!(!failed.held());
    client.delete(lost.key().clone()).await?;
    assert!(next().await.expect("a third term").term() > lost.term());
    client.shutdown().await?;
    Ok(timeout(TIMEOUT, leading).await???)
}

#[tokio::test]
async fn a_normal_exit_frees_locks() -> Result<()> {
    let server = Server::keystead().await;
    let client = connect(&server);
    let mut command = Command::new(env::current_exe()?);
    command
        .args([
            "--exact",
            "--ignored",
            "client::lifecycle::subprocess_exit_with_locks",
        ])
        .env(MEMBER, server.address().to_string());
    // The exit waits for only a second, which a busy machine may exceed.
    eventually("an exit that frees its locks", async || {
        client.kv().delete_prefix("").await.expect("a deletion");
        assert!(command.status().await.expect("it starts").success());
        assert_eq!(keys_below(&client, "report").await, 1);
        (keys_below(&client, "locks/").await == 0).then_some(())
    })
    .await;
    Ok(())
}

#[tokio::test]
#[ignore = "a test above runs it in a separate process"]
async fn subprocess_exit_with_locks() -> Result<()> {
    let options = ConnectOptions::new([env::var(MEMBER)?]);
    let lock = async |name| {
        Client::lazy(options.clone())?
            .lock(name)
            .with_ttl(HOUR)
            .lock()
            .await
    };
    std::mem::forget(lock("locks/static").await?);
    lock("locks/dropped").await?.put("report", "").await?;
    Ok(())
}
