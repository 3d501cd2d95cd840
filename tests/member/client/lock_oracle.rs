//! Processes in Rust and Go compete for one lock while they are paused or lose their connection.
//! Each writes its fencing token while it holds the lock. At the end the server's history must show
//! that only the owner of the lock wrote, and that tokens never decreased.

use std::collections::BTreeMap;
use std::env;
use std::io::{self, BufRead, BufReader, Read};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_client::{
    Client, ConnectOptions, Event, EventKind, KeyRange, Kind, Notice, Watch, Watcher,
};
use keystead_tests::{Link, Random, Relay, Server, is_long, optional_oracle, seed};
use tokio::time::{sleep, timeout};

use super::{client as connect, on_each};

/// The environment variable that gives a holder the URL of the server.
const SERVER: &str = "KEYSTEAD_TEST_HOLDER";
const LOCK: &str = "oracle/lock";
const DATA: &str = "oracle/data";
const END: &str = "oracle/zz-end";
/// The shortest TTL that etcd grants.
const TTL: Duration = Duration::from_secs(2);
/// Writes under one acquisition.
const WRITES: usize = 4;
const HOLDERS: usize = 3;
/// The number of pairs of faults in a short run.
const FAULTS: usize = 5;
/// A long run lasts this long. It continues until a holder that lost the lock had a write refused,
/// but at most for `EXTRA_RUN` longer.
const LONG_RUN: Duration = Duration::from_secs(300);
const EXTRA_RUN: Duration = Duration::from_secs(120);
/// The time limit of each step.
const STEP_LIMIT: Duration = Duration::from_secs(60);

/// The Rust holder. [`rust_holder`] runs only this test, in a separate process, until its standard
/// input is closed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "the test below runs it in a separate process"]
async fn subprocess_holder() {
    let url = env::var(SERVER).expect("the test below sets it");
    let client = Client::lazy(ConnectOptions::new([url])).expect("the variable has a URL");
    let lock = client.lock(LOCK).with_ttl(TTL);
    let stdin_closed =
        tokio::task::spawn_blocking(|| io::stdin().lock().read_to_end(&mut Vec::new()));
    while !stdin_closed.is_finished() {
        let Ok(guard) = lock.lock_within(2 * TTL).await else {
            sleep(TTL / 10).await;
            continue;
        };
        let token = guard.fencing_token().to_string();
        for _ in 0..WRITES {
            match guard.put(DATA, token.clone()).await {
                Err(error) if error.kind == Kind::LockLost => {
                    println!("\nrefused");
                    break;
                }
                // The history shows whether a write with an unknown outcome was applied.
                _ => sleep(TTL / 40).await,
            }
        }
        // The lock may be lost already.
        guard.unlock().await.ok();
    }
}

/// A holder's process. It is killed when this is dropped.
struct Holder {
    process: Child,
    input: Option<ChildStdin>,
    relay: Relay,
}

impl Holder {
    /// Starts `command` with the URL of a new relay to the server, and adds the writes that the
    /// lock refused to `refused`.
    async fn start(
        server: &Server,
        refused: &Arc<AtomicU64>,
        command: impl Fn(&str) -> Command,
    ) -> Holder {
        let relay = Relay::before(server.address()).await;
        let mut process = command(&format!("http://{}", relay.address()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the program can be run");
        let output = BufReader::new(process.stdout.take().expect("it is piped"));
        let refused = refused.clone();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                refused.fetch_add(u64::from(line == "refused"), Relaxed);
            }
        });
        Holder {
            input: process.stdin.take(),
            process,
            relay,
        }
    }

    fn signal(&self, name: &str) {
        let pid = self.process.id().to_string();
        let sent = Command::new("sh")
            .args(["-c", "kill -s $0 $1", name, &pid])
            .status();
        assert!(sent.expect("sh is part of every system").success());
    }

    /// Pauses the process or breaks its connection for a while.
    async fn inject_fault(&self, random: &mut Random) {
        let duration = *random.pick(&[TTL / 4, TTL * 3 / 2]);
        match random.below(4) {
            0 | 1 => {
                self.signal("STOP");
                sleep(duration).await;
                self.signal("CONT");
            }
            _ => {
                let (requests, responses) = *random.pick(&[
                    (Link::Discard, Link::Discard),
                    (Link::Open, Link::Discard),
                    (Link::Refuse, Link::Refuse),
                ]);
                self.relay.set_each(requests, responses);
                sleep(duration).await;
                self.relay.break_connections();
                self.relay.set(Link::Open);
            }
        }
    }

    /// Closes the standard input and waits until the process exits.
    async fn finish(mut self) {
        drop(self.input.take());
        let begin = Instant::now();
        while self
            .process
            .try_wait()
            .expect("its state is readable")
            .is_none()
        {
            assert!(begin.elapsed() < STEP_LIMIT, "a holder does not exit");
            sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        // After `finish`, the process has already exited.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

fn rust_holder(url: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("the running test has a path"));
    command
        .args([
            "--exact",
            "--ignored",
            "client::lock_oracle::subprocess_holder",
        ])
        .arg("--nocapture")
        .env(SERVER, url);
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_faults_only_the_lock_owner_writes_and_fencing_tokens_never_decrease() {
    let seed = seed();
    on_each(async |server| {
        let refused = Arc::new(AtomicU64::new(0));
        let mut holders = Vec::new();
        for _ in 0..HOLDERS {
            holders.push(Holder::start(server, &refused, rust_holder).await);
        }
        if let Some(program) = optional_oracle("concurrency") {
            let go = |url: &str| {
                let mut command = Command::new(&program);
                command.args(["-endpoint", url, "-guard"]);
                command
            };
            holders.push(Holder::start(server, &refused, go).await);
        }
        let mut random = Random::new(seed);
        let begin = Instant::now();
        let mut faults = 0;
        while faults < 2 * FAULTS
            || is_long() && (begin.elapsed() < LONG_RUN || refused.load(Relaxed) == 0)
        {
            assert!(
                begin.elapsed() < LONG_RUN + EXTRA_RUN,
                "{faults} faults, but no holder lost the lock while it wrote, so the run proves little"
            );
            let [mut one, mut other] = [0, 1].map(|_| Random::new(random.bits()));
            let at = random.below(holders.len() as u64) as usize;
            let next = (at + 1) % holders.len();
            tokio::join!(
                holders[at].inject_fault(&mut one),
                holders[next].inject_fault(&mut other)
            );
            sleep(TTL / 8).await;
            faults += 2;
        }
        for holder in holders {
            holder.finish().await;
        }
        let checked = check(&history(server).await).expect("only the owner of the lock wrote");
        println!(
            "{:?}: {faults} faults, {} writes of {} owners, {} refused",
            server.kind(),
            checked.writes,
            checked.owners,
            refused.load(Relaxed)
        );
        assert!(
            checked.owners > if is_long() { 2 * HOLDERS } else { 0 },
            "{checked:?}"
        );
    })
    .await;
}

/// All events of the lock and of the guarded key.
async fn history(server: &Server) -> Vec<Event> {
    let client = connect(server);
    client.put(END, "").await.expect("the member runs");
    let all = Watch {
        start_revision: 1,
        ..Watch::new(KeyRange::prefix("oracle/"))
    };
    let watcher = client.watch(all).await.expect("the member runs");
    timeout(STEP_LIMIT, read_to_the_end(&watcher))
        .await
        .expect("the watch reaches the end in time")
}

async fn read_to_the_end(watcher: &Watcher) -> Vec<Event> {
    let mut history = Vec::new();
    loop {
        let notice = watcher.next().await.expect("the watch continues");
        let Some(Notice::Events { events, .. }) = notice else {
            continue;
        };
        let ended = events.iter().any(|event| event.kv.key == END);
        history.extend(events);
        if ended {
            return history;
        }
    }
}

#[derive(Debug, Default, PartialEq)]
struct Checked {
    writes: usize,
    /// How many acquisitions of the lock wrote.
    owners: usize,
}

/// Replays a history and checks every guarded write.
///
/// # Errors
/// The first write whose client did not own the lock.
fn check(history: &[Event]) -> Result<Checked, String> {
    let mut queue: BTreeMap<i64, Bytes> = BTreeMap::new();
    let mut checked = Checked::default();
    let mut last = 0;
    for Event { kind, kv, .. } in history {
        if kv.key.starts_with(LOCK.as_bytes()) {
            queue.retain(|_, key| *key != kv.key);
            if *kind == EventKind::Put {
                queue.insert(kv.create_revision, kv.key.clone());
            }
        }
        if kv.key != DATA {
            continue;
        }
        let revision = kv.mod_revision;
        let token: i64 = String::from_utf8_lossy(&kv.value)
            .parse()
            .map_err(|error| format!("at {revision}: no token: {error}"))?;
        if token < last {
            return Err(format!("at {revision}: token {token} after {last}"));
        }
        let owner = queue.keys().next().copied();
        if owner != Some(token) {
            return Err(format!(
                "at {revision}: {token} wrote, the owner was {owner:?}"
            ));
        }
        checked.writes += 1;
        checked.owners += usize::from(token > last);
        last = token;
    }
    Ok(checked)
}

#[cfg(test)]
mod tests {
    use keystead_client::KeyValue;

    use super::*;

    fn event(kind: EventKind, key: &str, value: &str, created: i64, revision: i64) -> Event {
        Event {
            kind,
            kv: KeyValue {
                key: key.to_owned().into(),
                value: value.to_owned().into(),
                create_revision: created,
                mod_revision: revision,
                ..KeyValue::default()
            },
            prev_kv: None,
        }
    }

    fn joins_queue(client: &str, revision: i64) -> Event {
        event(
            EventKind::Put,
            &format!("{LOCK}/{client}"),
            "",
            revision,
            revision,
        )
    }

    fn leaves_queue(client: &str, revision: i64) -> Event {
        event(
            EventKind::Delete,
            &format!("{LOCK}/{client}"),
            "",
            0,
            revision,
        )
    }

    fn writes(token: i64, revision: i64) -> Event {
        event(EventKind::Put, DATA, &token.to_string(), 4, revision)
    }

    #[test]
    fn a_history_with_writes_of_owners_passes() {
        let history = [
            joins_queue("a", 2),
            joins_queue("b", 3),
            writes(2, 4),
            writes(2, 5),
            leaves_queue("a", 6),
            writes(3, 7),
        ];
        let checked = Checked {
            writes: 3,
            owners: 2,
        };
        assert_eq!(check(&history), Ok(checked));
    }

    #[test]
    fn writes_of_waiting_departed_and_stale_clients_are_found() {
        let waiting = [joins_queue("a", 2), joins_queue("b", 3), writes(3, 4)];
        let left = [joins_queue("a", 2), leaves_queue("a", 3), writes(2, 4)];
        let stale = [
            joins_queue("a", 2),
            joins_queue("b", 3),
            leaves_queue("a", 4),
            writes(3, 5),
            writes(2, 6),
        ];
        for (history, error) in [
            (&waiting[..], "at 4: 3 wrote, the owner was Some(2)"),
            (&left[..], "at 4: 2 wrote, the owner was None"),
            (&stale[..], "at 6: token 2 after 3"),
        ] {
            assert_eq!(check(history), Err(error.to_owned()));
        }
    }
}
