//! Jobs: of all hosts one runs a job in a period, whatever their clocks say, and all see the
//! result.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::future::join_all;
use keystead_client::{
    CallOptions, Client, Cron, Job, JobRun, JobState, JobStatus, Kind, Tick, serde_json,
};
use tokio::time::timeout;

use super::{client as connect, eventually, on_each};

const HOUR: Duration = Duration::from_secs(3600);

/// How long a test watches a caller that must wait.
const MOMENT: Duration = Duration::from_millis(300);

fn job(client: &Client) -> Job {
    client.job("report", HOUR)
}

/// The tick of an hour in 1970.
fn tick(hour: u32) -> Tick {
    Tick::scheduled(UNIX_EPOCH + hour * HOUR)
}

async fn start(job: Job, tick: Tick) -> Option<JobRun> {
    job.start_tick(tick).await.expect("a response")
}

/// Runs the job if the tick is free, and returns whether it was.
async fn runs(client: &Client, tick: Tick) -> bool {
    let Some(run) = start(job(client), tick).await else {
        return false;
    };
    run.finish(0, "").await.expect("recorded");
    true
}

async fn status(client: &Client) -> JobStatus {
    let jobs = client.jobs("rep").await.expect("a list");
    let [status] = <[JobStatus; 1]>::try_from(jobs).expect("there is one job");
    status
}

async fn record(client: &Client) -> serde_json::Value {
    let kv = client.get("__jobs/report").await;
    let kv = kv.expect("a read").expect("the job has run");
    serde_json::from_slice(&kv.value).expect("it is JSON")
}

/// Ends one of the two leases of the record, as time would.
async fn end(client: &Client, lease: &str) {
    let lease = record(client).await[lease]
        .as_i64()
        .expect("it is a number");
    client.revoke(lease).await.expect("revoked");
}

/// Adds to a number in the record.
async fn change(client: &Client, field: &str, by: i64) {
    let mut record = record(client).await;
    let now = record[field].as_i64().expect("it is a number");
    record[field] = (now + by).into();
    let written = client.put("__jobs/report", record.to_string()).await;
    written.expect("written");
}

#[tokio::test]
async fn of_many_hosts_one_runs_a_job_and_all_see_its_result() {
    on_each(async |server| {
        let hosts: [Client; 8] = std::array::from_fn(|_| connect(server));
        for round in 0..3 {
            let jobs = hosts.iter().map(job);
            let started = join_all(jobs.map(async |job| job.start().await)).await;
            let started = started.into_iter().map(|run| run.expect("a response"));
            let mut runs: Vec<_> = started.flatten().collect();
            let run = runs.pop().expect("one host runs it");
            assert!(runs.is_empty(), "{} hosts ran it", runs.len() + 1);
            assert_eq!(status(&hosts[0]).await.state, JobState::Running);
            run.finish(round, format!("round {round}"))
                .await
                .expect("recorded");
            let JobState::Finished(result) = status(&hosts[1]).await.state else {
                panic!("the run has finished");
            };
            assert_eq!(
                (result.exit_code, result.output),
                (round, format!("round {round}"))
            );
            // Leases of the callers that were too slow are gone, so only that of the period is
            // left.
            let leases = hosts[2].leases().await.expect("a list").len();
            assert_eq!(leases, 1);
            end(&hosts[0], "period").await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_run_longer_than_its_period_is_not_overtaken() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let run = job(&client)
            .start()
            .await
            .expect("a response")
            .expect("it is free");
        end(&other, "period").await;
        assert!(job(&other).start().await.expect("a response").is_none());
        run.finish(0, "").await.expect("recorded");
        assert!(job(&other).start().await.expect("a response").is_some());
    })
    .await;
}

#[tokio::test]
async fn a_run_whose_process_died_uses_up_its_period_except_for_those_who_retry() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let run = job(&client)
            .start()
            .await
            .expect("a response")
            .expect("it is free");
        end(&other, "alive").await;
        assert_eq!(status(&other).await.state, JobState::Died);
        assert!(job(&other).start().await.expect("a response").is_none());
        let retried = job(&other).with_retry().start().await;
        let retried = retried.expect("a response").expect("the last run died");
        // The first process was only cut off.
        let error = run.finish(0, "late").await.expect_err("another run began");
        assert_eq!(error.kind, Kind::LockLost);
        retried.finish(1, "").await.expect("recorded");
        assert!(job(&client).start().await.expect("a response").is_none());
        let again = job(&client).with_retry().start().await;
        drop(again.expect("a response").expect("the last run failed"));
        eventually("the dropped run to count as died", async || {
            (status(&other).await.state == JobState::Died).then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn a_restarted_server_does_not_put_off_the_next_run() {
    on_each(async |server| {
        let client = connect(server);
        let run = job(&client)
            .start()
            .await
            .expect("a response")
            .expect("it is free");
        run.finish(0, "").await.expect("recorded");
        // By the clock, the run began an hour ago. The lease has just begun.
        change(&client, "since", -3600).await;
        assert!(job(&client).start().await.expect("a response").is_none());
        server.kill();
        server.restart().await;
        assert!(job(&client).start().await.expect("a response").is_some());
    })
    .await;
}

#[tokio::test]
async fn a_period_shorter_than_the_shortest_lease_is_refused() {
    on_each(async |server| {
        let client = connect(server);
        let short = client.job("report", Duration::from_secs(1)).start().await;
        let error = short.expect_err("etcd's shortest lease has two seconds");
        assert_eq!(error.kind, Kind::InvalidArgument, "{error}");
        assert_eq!(client.get("__jobs/report").await.expect("a read"), None);
        let nameless = client.job("", HOUR).start().await;
        assert_eq!(
            nameless.err().map(|error| error.kind),
            Some(Kind::InvalidArgument)
        );
    })
    .await;
}

#[tokio::test]
async fn a_caller_waits_for_a_period_that_ends_soon() {
    on_each(async |server| {
        let client = connect(server);
        let run = job(&client)
            .start()
            .await
            .expect("a response")
            .expect("it is free");
        run.finish(0, "").await.expect("recorded");
        change(&client, "since", -3598).await;
        // In another term, the clock counts too, so two seconds of the hour are left.
        change(&client, "term", 1).await;
        assert!(job(&client).start().await.expect("a response").is_some());
    })
    .await;
}

#[tokio::test]
async fn of_many_hosts_one_runs_each_tick_in_any_order() {
    on_each(async |server| {
        let hosts: [Client; 4] = std::array::from_fn(|_| connect(server));
        // 9000 is the tick of a host whose clock is a year ahead.
        for (hour, expected) in [(1, 1), (3, 1), (2, 1), (1, 0), (9000, 1), (4, 1), (3, 0)] {
            let ran = join_all(hosts.iter().map(|host| runs(host, tick(hour)))).await;
            let count = ran.into_iter().filter(|&ran| ran).count();
            assert_eq!(count, expected, "hour {hour}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_tick_waits_until_the_run_before_has_ended_or_died() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let first = start(job(&client), tick(1)).await.expect("it is free");
        assert!(start(job(&other), tick(1)).await.is_none());
        let mut second = Box::pin(start(job(&other), tick(2)));
        assert!(timeout(MOMENT, &mut second).await.is_err());
        first.finish(0, "").await.expect("recorded");
        let _second = second.await.expect("the first run has ended");
        let (third, ()) = tokio::join!(runs(&client, tick(3)), end(&other, "alive"));
        assert!(third);
        // The tick that died is used up, except for a caller that retries.
        assert!(!runs(&client, tick(2)).await);
        assert!(start(job(&client).with_retry(), tick(1)).await.is_none());
        assert!(start(job(&client).with_retry(), tick(2)).await.is_some());
    })
    .await;
}

#[tokio::test]
async fn a_host_that_retries_takes_over_a_tick_only_if_that_fails() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        for (hour, exit_code) in [(1, 0), (2, 1)] {
            let run = start(job(&client), tick(hour)).await.expect("it is free");
            let mut second = Box::pin(start(job(&other).with_retry(), tick(hour)));
            assert!(timeout(MOMENT, &mut second).await.is_err());
            run.finish(exit_code, "").await.expect("recorded");
            assert_eq!(second.await.is_some(), exit_code != 0);
        }
    })
    .await;
}

#[tokio::test]
async fn callers_with_and_without_ticks_share_a_job() {
    on_each(async |server| {
        let client = connect(server);
        let due = SystemTime::now() - HOUR / 2;
        let run = job(&client).start().await.expect("a response");
        let run = run.expect("it is free");
        run.finish(0, "").await.expect("recorded");
        assert!(!runs(&client, Tick::scheduled(due)).await);
        end(&client, "period").await;
        assert!(runs(&client, Tick::scheduled(due + HOUR)).await);
        assert!(!runs(&client, Tick::scheduled(due)).await);
        assert!(job(&client).start().await.expect("a response").is_none());
    })
    .await;
}

#[tokio::test]
async fn delayed_ticks_run_in_order_and_one_whose_caller_has_gone_is_recorded() {
    on_each(async |server| {
        let client = connect(server);
        let first = start(job(&client), tick(1)).await.expect("it is free");
        let mut callers = Vec::new();
        for (hour, waiting) in [(5, 1), (3, 2), (2, 3), (4, 4)] {
            let job = job(&connect(server));
            callers.push(tokio::spawn(async move {
                let run = start(job, tick(hour)).await.expect("it is free");
                run.finish(0, "").await.expect("recorded");
            }));
            eventually("the caller to wait", async || {
                record(&client).await["backlog"]["waiting"]
                    .get(waiting - 1)
                    .cloned()
            })
            .await;
        }
        callers.remove(1).abort();
        // The callers have changed its record, which does not end a run.
        first.finish(0, "").await.expect("recorded");
        for caller in join_all(callers).await {
            caller.expect("no panic");
        }
        assert_eq!(record(&client).await["ticks"]["last"], 5 * 3600);
        assert_eq!(status(&client).await.skipped, [UNIX_EPOCH + 3 * HOUR]);
        assert!(runs(&client, tick(3)).await);
        assert!(status(&client).await.skipped.is_empty());
    })
    .await;
}

#[tokio::test]
async fn a_caller_does_not_change_the_record_of_an_older_client_that_runs() {
    on_each(async |server| {
        let client = connect(server);
        let alive = client.grant(HOUR).await.expect("granted").lease;
        let older = format!(
            r#"{{"host":"a","program":"b","pid":1,"since":3600,"every_secs":3600,"period":1,"term":1,"alive":{alive},"ticks":{{"last":3600}}}}"#
        );
        let written = client.put("__jobs/report", older).await.expect("written");
        let hourly = Cron::new("0 * * * *", Some("UTC")).expect("it is valid");
        let job = client.cron_job("report", hourly);
        assert!(start(job.clone(), tick(1)).await.is_none());
        let mut next = Box::pin(start(job, tick(2)));
        assert!(timeout(MOMENT, &mut next).await.is_err());
        let stored = client.get("__jobs/report").await.expect("a read");
        assert_eq!(stored.map(|kv| kv.mod_revision), Some(written.header.revision));
        end(&client, "alive").await;
        assert!(next.await.is_some());
    })
    .await;
}

#[tokio::test]
async fn a_caller_waits_through_an_outage_that_is_longer_than_its_deadline() {
    on_each(async |server| {
        let client = connect(server);
        let options = CallOptions {
            deadline: MOMENT,
            ..client.call_options()
        };
        let job = job(&client.with_options(options));
        server.kill();
        let mut started = Box::pin(start(job, tick(1)));
        assert!(timeout(3 * MOMENT, &mut started).await.is_err());
        let (run, ()) = tokio::join!(started, server.restart());
        assert!(run.is_some());
    })
    .await;
}

#[tokio::test]
async fn closing_a_client_stops_its_run_but_leaves_the_job_taken_for_the_ttl() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let run = start(job(&client).with_ttl(HOUR), tick(1)).await;
        let run = run.expect("it is free");
        client.end_sessions().await.expect("they end");
        client.close();
        assert!(!run.held());
        assert_eq!(status(&other).await.state, JobState::Running);
        let alive = record(&other).await["alive"].as_i64().expect("a number");
        assert_eq!(
            other.time_to_live(alive).await.expect("a lease").granted,
            HOUR
        );
    })
    .await;
}
