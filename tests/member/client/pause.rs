//! A process that holds a lock is paused for longer than its TTL and then continues.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, io};

use keystead_client::{Client, ConnectOptions};

use super::{client as connect, on_each};

/// The environment variable that gives the holder the URL of the server.
const SERVER: &str = "KEYSTEAD_TEST_PAUSED_HOLDER";

/// The holder of the lock. The test below runs only this test, in a separate process.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "the test below runs it in a separate process"]
async fn subprocess_holder() {
    let url = env::var(SERVER).expect("the test below sets it");
    let client = Client::lazy(ConnectOptions::new([url])).expect("the variable has a URL");
    let lock = client.lock("locks/x").with_ttl(Duration::from_secs(5));
    let guard = lock.lock().await.expect("free");
    println!("\nholds {}", guard.held());
    // The other test pauses this process here, resumes it and then sends the line.
    let line = tokio::task::spawn_blocking(|| io::stdin().lock().read_line(&mut String::new()));
    line.await.expect("no panic").expect("a line");
    println!("\nthen {} {:?}", guard.held(), guard.state());
    let written = guard.put("data", "stale").await;
    println!("\nwrites {:?}", written.map_err(|error| error.kind));
}

/// Reads up to a line that begins with `begins`, and returns the rest of that line.
fn line(output: &mut impl BufRead, begins: &str) -> String {
    loop {
        let mut line = String::new();
        let read = output.read_line(&mut line).expect("it can be read");
        assert!(read > 0, "the holder exited before it printed {begins:?}");
        if let Some(rest) = line.trim_end().strip_prefix(begins) {
            return rest.to_owned();
        }
    }
}

fn signal(process: &Child, name: &str) {
    let sent = Command::new("sh")
        .args(["-c", "kill -s $0 $1", name, &process.id().to_string()])
        .status();
    assert!(sent.expect("sh is part of every system").success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_holder_learns_of_its_lost_lock_before_it_writes() {
    on_each(async |server| {
        let mut holder = Command::new(env::current_exe().expect("the running test has a path"))
            .args([
                "--exact",
                "--ignored",
                "client::pause::subprocess_holder",
                "--nocapture",
            ])
            .env(SERVER, format!("http://{}", server.address()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("this program can be run");
        let mut output = BufReader::new(holder.stdout.take().expect("it is piped"));
        assert_eq!(line(&mut output, "holds "), "true");
        signal(&holder, "STOP");
        let client = connect(server);
        let next = client
            .lock("locks/x")
            .lock()
            .await
            .expect("the lock is free after the lease has expired");
        signal(&holder, "CONT");
        let mut input = holder.stdin.take().expect("it is piped");
        input
            .write_all(b"go on\n")
            .expect("the holder reads its input");
        assert_eq!(line(&mut output, "then "), "false Lost(Paused)");
        assert_eq!(line(&mut output, "writes "), "Err(LockLost)");
        assert!(holder.wait().expect("the holder exits").success());
        assert_eq!(client.get("data").await.expect("a read"), None);
        next.unlock().await.expect("the lock was held");
    })
    .await;
}
