//! `register`, `resolve` and `services`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::Duration;

use keystead_client::serde_json::{self, Value, json};
use keystead_tests::{Kind, Server, eventually, keystead};
use rustix::process::{Pid, Signal, kill_process, test_kill_process_group};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};
use tokio::process::Command;

use super::running::{Running, next_line};
use super::{command, connect, finish, line, on_each, run, with_signals};

/// The lease survives a frozen machine.
const REGISTER: &str = "register svc/api a:1 --ttl 10m";
/// The end of a script that runs until it is stopped, and runs its traps meanwhile.
const SERVE: &str = "echo started; for _ in $(seq 3000); do sleep 0.1; done";

/// `register` with a shell script as its program. In the script, `$0` is `keystead`.
fn register(server: &Server, options: &str, script: &str) -> Command {
    let check = if options.contains("--check") {
        ""
    } else {
        "--no-check"
    };
    let line = format!("{REGISTER} {options} {check} -- sh -c");
    let mut register = command(server, line.split_whitespace());
    register.arg(script).arg(keystead());
    register
}

pub(super) async fn json_of(server: &Server, line: &str) -> Value {
    let (_, output, errors) = run(server, &format!("{line} -w json")).await;
    serde_json::from_str(&output).expect(&errors)
}

/// What a health page returns, and how often it has responded so.
#[derive(Default)]
struct Health {
    status: AtomicU16,
    responses: AtomicU32,
}

impl Health {
    fn set(&self, status: u16) {
        self.status.store(status, Ordering::Relaxed);
        self.responses.store(0, Ordering::Relaxed);
    }
}

/// Starts an HTTP server, and returns its URL.
async fn health_page(health: Arc<Health>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let _ = socket.read(&mut [0; 4096]).await;
            let status = health.status.load(Ordering::Relaxed);
            health.responses.fetch_add(1, Ordering::Relaxed);
            let response = format!("HTTP/1.1 {status} X\r\nContent-Length: 6\r\n\r\nsecret");
            let _ = socket.write_all(response.as_bytes()).await;
        }
    });
    format!("http://{address}/health")
}

#[tokio::test]
async fn an_address_follows_its_check_and_the_reason_can_be_read() {
    on_each(async |server| {
        let health = Arc::new(Health::default());
        health.set(503);
        let url = health_page(health.clone()).await;
        let reason = format!("{url}: status 503 Service Unavailable");
        let mut watch = Running::start(&mut command(server, ["resolve", "svc/api", "--watch"]));
        watch.prints(&[""]).await;
        let options = r#"--metadata {"zone":"a"} --check-interval 50ms --check-timeout 2m"#;
        let options = format!(
            "{REGISTER} {options} --check {url} --failure-threshold 6 --success-threshold 4"
        );
        let mut register = Running::start(&mut command(server, options.split(' ')));
        register.reports(r#"error="secret""#).await;
        register.reports(&format!("a:1 is failing: {reason}")).await;

        let (code, output, errors) = run(server, "resolve svc/api").await;
        assert!(
            code == 69 && output.is_empty() && errors.contains("1 failing"),
            "{errors}"
        );
        let (code, output, _) = run(server, "resolve svc/api --all").await;
        let is_explained = output.starts_with("a:1, failing, ") && output.trim().ends_with(&reason);
        assert!(code == 69 && is_explained, "{output}");
        let counted = line(0, "svc/api, 0 healthy, 1 failing\n", "");
        assert_eq!(run(server, "services").await, counted);

        health.set(200);
        register.reports("registered a:1 in svc/api").await;
        assert!(health.responses.load(Ordering::Relaxed) >= 4);
        watch.prints(&["a:1", ""]).await;
        let endpoints = json!([{"address": "a:1", "metadata": {"zone": "a"}}]);
        assert_eq!(json_of(server, "resolve svc/api").await, endpoints);

        health.set(503);
        watch.prints(&[""]).await;
        assert!(health.responses.load(Ordering::Relaxed) >= 6);
        let all = json_of(server, "resolve svc/api --all").await;
        assert_eq!(all[0]["reason"], reason);
        assert_eq!(all[0]["pid"], register.pid().as_raw_pid());

        for running in [&mut register, &mut watch] {
            running.send(Signal::TERM);
            assert_eq!(running.code().await, Some(0));
        }
        assert_eq!(run(server, "services").await, line(0, "", ""));
        assert_eq!(
            run(server, "lease list").await,
            line(0, "found 0 leases\n", "")
        );
    })
    .await;
}

#[tokio::test]
async fn the_address_of_a_program_is_listed_once_it_accepts_connections() {
    let server = Server::keystead().await;
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = socket.local_addr().expect("it is bound");
    let register = format!("register svc/api {address} --ttl 10m --drain 0 -- sleep 600");
    let mut running = Running::start(&mut command(&server, register.split(' ')));
    running.reports("--no-check").await;
    assert_eq!(run(&server, "resolve svc/api").await.0, 69);

    let _listener = socket.listen(1).expect("it is bound");
    running.reports("registered").await;
    let listed = line(0, &format!("{address}\n"), "");
    assert_eq!(run(&server, "resolve svc/api").await, listed);
    running.send(Signal::TERM);
    running.code().await;
}

#[tokio::test]
async fn a_check_that_hangs_fails_at_its_timeout() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = silent.local_addr().expect("it is bound");
    let line = format!("{REGISTER} --check http://{address} --check-timeout 70ms");
    let mut running = Running::start(&mut command(&server, line.split(' ')));
    running
        .reports("a:1 is failing: the check did not finish within 70ms")
        .await;
}

#[tokio::test]
async fn all_checks_must_pass_and_a_command_that_hangs_is_killed_with_its_children() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let health = Arc::new(Health::default());
    health.set(503);
    let url = health_page(health.clone()).await;
    let directory = server.directory();
    let options = format!(
        "{REGISTER} --check-interval 50ms --check-timeout 2m --check {url} --check-header A:b"
    );
    let mut register = command(&server, options.split(' '));
    register.args([
        "--check-command",
        "test -e ready || { echo not; echo ready >&2; exit 3; }",
    ]);
    // The supervisor of the program reaps the commands too.
    register.args(["--drain", "0", "--", "sleep", "600"]);
    let mut running = Running::start(register.current_dir(directory));
    let reasons = format!("{url}: status 503 Service Unavailable; test: exit code 3");
    running.reports(r#"check="test" error="not ready""#).await;
    running.reports(&reasons).await;
    health.set(200);
    std::fs::write(directory.join("ready"), "").expect("written");
    running.reports("registered").await;
    std::fs::remove_file(directory.join("ready")).expect("removed");
    running.reports("a:1 is failing: test: exit code 3").await;
    eventually("the stored reason", async || {
        let all = json_of(&server, "resolve svc/api --all").await;
        (all[0]["reason"] == "test: exit code 3").then_some(())
    })
    .await;
    running.send(Signal::TERM);
    running.code().await;

    let options = format!("{REGISTER} --check-interval 1h --check-timeout 3s --check-command true");
    let mut register = command(&server, options.split(' '));
    register.args([
        "--check-command",
        "TOKEN=secret sleep 600 & echo $! >child; wait",
    ]);
    let mut running = Running::start(register.current_dir(directory));
    running.reports("sh: did not finish within 3s").await;
    let child = std::fs::read_to_string(directory.join("child")).expect("it has started");
    eventually("the end of the child", async || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.trim()));
        (!status.unwrap_or_default().contains("sleeping")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_service_is_resolved_without_those_below_it() {
    on_each(async |server| {
        let client = connect(server);
        for (key, address) in [
            ("svc/api/a:1", "a:1"),
            ("svc/api/a:1#2a", "a:1"),
            ("svc/api/named-in-go", "two\nlines"),
            ("svc/api/admin/b:1", "b:1"),
            ("other/c:1", "c:1"),
        ] {
            let value = json!({"Op": 0, "Addr": address}).to_string();
            client.put(key, value).await.expect("a write");
        }
        client.put("svc/api/setting", "1").await.expect("a write");
        let skipped = "keystead: warning: skipped the key \"svc/api/setting\", whose value is not a JSON object; \
                       an endpoint is stored as {\"Addr\":\"HOST:PORT\"}\n";
        for (arguments, expected, warning) in [
            ("resolve svc/api", "a:1\ntwo\\nlines\n", skipped),
            ("resolve svc --nested", "a:1\nb:1\ntwo\\nlines\n", skipped),
            ("resolve other --all", "c:1, healthy\n", ""),
            (
                "services svc/",
                "svc/api, 2 healthy, 0 failing\nsvc/api/admin, 1 healthy, 0 failing\n",
                "",
            ),
        ] {
            assert_eq!(run(server, arguments).await, line(0, expected, warning));
        }
        let counted = json!([{"name": "other", "healthy": 1, "failing": 0, "maintenance": 0}]);
        assert_eq!(json_of(server, "services o").await, counted);
        let (code, output, errors) = run(server, "resolve svc/api/ -w json").await;
        assert!(
            code == 69 && output == "[]\n" && errors.contains("slash"),
            "{errors}"
        );
    })
    .await;
}

#[tokio::test]
async fn the_program_is_stopped_after_the_drain_and_decides_the_exit_code() {
    on_each(async |server| {
        let script = format!(r#"trap 'exec "$0" resolve svc/api' TERM; {SERVE}"#);
        let mut running = Running::start(&mut register(server, "--drain 300ms", &script));
        running.prints(&["started"]).await;
        running.reports("registered").await;
        let began = std::time::Instant::now();
        running.send(Signal::TERM);
        assert_eq!(running.code().await, Some(69));
        assert!(began.elapsed() >= Duration::from_millis(300));

        for (end, expected) in [("exit 0", 0), ("exit 3", 3), ("kill -9 $$", 128 + 9)] {
            let script = format!(r#"until "$0" resolve svc/api; do sleep 0.1; done; {end}"#);
            let (code, output, _) = finish(&mut register(server, "--drain 1h", &script)).await;
            assert_eq!((code, output.as_str()), (expected, "a:1\n"));
            assert_eq!(run(server, "services").await, line(0, "", ""));
        }
    })
    .await;
}

#[tokio::test]
async fn ctrl_c_reaches_the_program_only_after_the_drain_and_other_signals_at_once() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let script = format!("trap 'echo reloaded' USR1; trap 'exit 7' INT; {SERVE}");
    let mut running = Running::start(&mut register(&server, "--drain 1h", &script));
    running.prints(&["started"]).await;
    running.reports("registered").await;
    running.press_ctrl_c();
    running.reports("draining for 1h").await;
    assert_eq!(run(&server, "resolve svc/api").await.0, 69);
    running.send(Signal::TERM);
    running.send(Signal::USR1);
    running.prints(&["reloaded"]).await;
    running.press_ctrl_c();
    assert_eq!(running.code().await, Some(7));
}

#[tokio::test]
async fn a_withdrawal_is_completed_although_the_program_ends_during_it() {
    let mut server = Server::keystead().await;
    let script = format!("trap exit USR1; echo $$; {SERVE}");
    let mut running = Running::start(&mut register(&server, "--drain 1h", &script));
    let pid = next_line(&mut running.output).await.expect("a line");
    let pid = Pid::from_raw(pid.parse().expect("a number")).expect("it is positive");
    running.reports("registered").await;
    server.pause();
    running.send(Signal::TERM);
    running.send(Signal::USR1);
    let has_ended = async || test_kill_process_group(pid).err();
    eventually("the end of the program", has_ended).await;
    server.resume();
    running.reports("withdrew a:1").await;
    running.code().await;
    let no_leases = line(0, "found 0 leases\n", "");
    assert_eq!(run(&server, "lease list").await, no_leases);
}

#[tokio::test]
async fn a_suspended_script_is_stopped_together_with_its_server() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let script = "sleep 600 & echo $$; wait";
    let mut running = Running::start(&mut register(&server, "--drain 0", script));
    let pid = next_line(&mut running.output).await.expect("a line");
    let pid = Pid::from_raw(pid.parse().expect("a number")).expect("it is positive");
    kill_process(pid, Signal::STOP).expect("it runs");
    running.send(Signal::TERM);
    assert_eq!(running.code().await, Some(128 + 15));
    // The pipe stays open while `sleep` runs.
    assert_eq!(next_line(&mut running.output).await, None);
}

#[tokio::test]
async fn the_server_of_a_script_is_awaited_until_it_ends_and_killed_after_another_signal() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let start = async |on_sigterm: &str| {
        let serve = "i=0; while [ $((i += 1)) -lt 3000 ]; do sleep 0.1; done";
        let script = format!("(trap '{on_sigterm}' TERM; echo $$; {serve}); true");
        let mut running = Running::start(&mut register(&server, "--drain 0", &script));
        let group = next_line(&mut running.output).await.expect("a line");
        let group = Pid::from_raw(group.parse().expect("a number")).expect("it is positive");
        running.send(Signal::TERM);
        (running, group)
    };
    let (mut running, group) = start("sleep 0.5; exit").await;
    assert_eq!(running.code().await, Some(128 + 15));
    assert!(test_kill_process_group(group).is_err());

    let (mut running, group) = start(r#"trap "" TERM; echo stopping"#).await;
    running.prints(&["stopping"]).await;
    running.send(Signal::TERM);
    assert_eq!(running.code().await, Some(128 + 15));
    assert!(test_kill_process_group(group).is_err());
}

#[tokio::test]
async fn without_a_program_sighup_withdraws_the_address_unless_it_is_ignored() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let hang_up = async |disposition: &str| {
        let mut env = with_signals(&server, disposition);
        let mut running = Running::start(env.args(REGISTER.split(' ')));
        running.reports("registered").await;
        running.send(Signal::HUP);
        running
    };
    assert_eq!(hang_up("--default-signal=HUP").await.code().await, Some(0));
    assert_eq!(run(&server, "services").await, line(0, "", ""));

    let mut running = hang_up("--ignore-signal=HUP").await;
    assert_eq!(run(&server, "del svc/api/a:1").await, line(0, "1\n", ""));
    running.reports("another client has removed").await;
}

#[tokio::test]
async fn the_program_does_not_depend_on_the_cluster() {
    let mut server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    server.kill();
    let script = format!("trap 'exit 7' TERM; {SERVE}");
    let mut command = register(&server, "--drain 0", &script);
    let mut running = Running::start(command.env_remove("ETCDCTL_COMMAND_TIMEOUT"));
    running.prints(&["started"]).await;
    running.reports("cannot register yet").await;
    server.restart().await;
    running.reports("registered a:1").await;
    let mut watch = Running::start(&mut super::command(
        &server,
        ["resolve", "svc/api", "--watch"],
    ));
    watch.prints(&["a:1", ""]).await;
    server.kill();
    running.send(Signal::TERM);
    watch.reports("may be out of date").await;
    running.reports("stays until its lease expires").await;
    assert_eq!(running.code().await, Some(7));
}

#[tokio::test]
async fn a_refused_address_stops_the_program() {
    on_each(async |server| {
        let (code, _, errors) =
            finish(&mut register(server, "--ttl 2560000h", "exec sleep 600")).await;
        assert!(
            code == 1 && errors.contains("too large lease TTL"),
            "{errors}"
        );
    })
    .await;
}

#[tokio::test]
async fn a_missing_permission_stops_a_program_whose_check_does_not_pass_yet() {
    let server = Server::start(Kind::Keystead, &["--bcrypt-cost", "4"], &[])
        .await
        .expect("it is built");
    for line in [
        "user add root:r",
        "user add app:p",
        "role add root",
        "user grant-role root root",
        "auth enable",
    ] {
        assert_eq!(run(&server, line).await.0, 0, "{line}");
    }
    let options = "--user app:p --check-command false";
    let (code, _, errors) = finish(&mut register(&server, options, "exec sleep 600")).await;
    assert!(
        code == 1 && errors.contains("permission denied"),
        "{errors}"
    );
    for listing in ["services", "maintenance list"] {
        let (_, _, errors) = run(&server, &format!("--user app:p {listing}")).await;
        assert!(errors.contains("without a prefix"), "{errors}");
    }
}

#[tokio::test]
async fn a_watch_of_all_endpoints_prints_one_json_line_for_each_change() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let arguments = "resolve svc/api --watch --all -w json".split(' ');
    let mut watch = Running::start(&mut command(&server, arguments));
    watch.prints(&["[]"]).await;
    let failing = json!({"Op": "failing", "Address": "a:1", "Reason": "tired", "Since": 7});
    let client = connect(&server);
    client
        .put("svc/api#failing/a:1#2a", failing.to_string())
        .await
        .expect("a write");
    let list = next_line(&mut watch.output).await.expect("a line");
    let list: Value = serde_json::from_str(&list).expect("it is JSON");
    assert_eq!(list[0]["reason"], "tired");
    assert_eq!(list[0]["failing_since"], "1970-01-01T00:00:07Z");
}

#[tokio::test]
async fn a_mistaken_registration_is_explained_and_starts_nothing() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    for (arguments, expected, cause) in [
        ("api", 1, "<ADDRESS>"),
        ("api/ a:1", 1, "must not end with a slash"),
        ("api ", 128, "it is empty"),
        ("api 10.0.0.1\t:80", 128, "a space"),
        ("api a:1 python", 128, "put `--` before it"),
        ("api a:1 --metadata {zone:a}", 1, "expected JSON"),
        (
            r#"api a:1 --metadata {"weight":"3"}"#,
            1,
            "`weight` must be a number",
        ),
        (
            r#"api a:1 --metadata {"zone":1}"#,
            1,
            "`zone` must be a string",
        ),
        ("api a:1 --ttl 0", 1, "a second or more"),
        ("api a:1 --drain 5", 1, "missing unit"),
        ("api a:1 --check /health", 128, "must begin with http://"),
        ("api a:1 --check tcp://localhost", 128, "needs a port"),
        ("api 10.0.0.1:", 128, "no port from 1 to 65535"),
        ("api 10.0.0.1:99999", 128, "no port from 1 to 65535"),
        ("api a:1 --tag=", 128, "must not be empty"),
        ("api a:1 --check-command=", 1, "is empty"),
        ("api a:1 --check http://a --check-header Host", 1, "a colon"),
        (
            "api a:1 --check tcp://a:1 --check-header A:b",
            128,
            "no headers",
        ),
        (
            "api a:1 --check-command true --check-cacert a",
            128,
            "https://",
        ),
        ("--file a --check-interval 1s", 1, "cannot be used with"),
        ("api a:1 --validate", 1, "cannot be used with"),
        ("api a:1 --check-interval 1s", 1, "--check <URL>"),
        ("api a:1 --check tcp://a:1 --check-timeout 0", 1, "above 0"),
        (
            "api a:1 --check tcp://a:1 --failure-threshold 0",
            1,
            "at least 1",
        ),
        (
            "api a:1 --check https://a --check-cacert no.pem",
            128,
            "open no.pem",
        ),
        ("api a:1 --no-check -- no-such-program", 127, "not found in"),
        ("api a:1 --no-check -- ./Cargo.toml", 126, "not executable"),
        ("api 0.0.0.0:80", 128, "specifies no host"),
        (
            "api postgres://app:secret@db/shop",
            128,
            "app:[redacted]@db",
        ),
        ("api unix:/run/api", 128, "--no-check"),
        (
            "api a:1 --no-check --check-command true",
            1,
            "cannot be used with",
        ),
    ] {
        let (code, output, errors) =
            run(&server, &format!("register {arguments} -- echo ran")).await;
        let is_explained = code == expected && errors.contains(cause);
        assert!(
            is_explained && output.is_empty(),
            "{arguments}: {code}, {errors}"
        );
    }
}

#[tokio::test]
async fn resolve_reports_each_key_that_is_no_endpoint_once() {
    on_each(async |server| {
        let client = connect(server);
        for (key, value) in [
            ("svc/api/a:1", r#"{"Addr":"a:1"}"#),
            ("svc/api/b:1", "secret:1"),
            ("svc/api/c:1", r#"{"host":"secret"}"#),
        ] {
            client.put(key, value).await.expect("written");
        }
        let mark = r#"{"Op":"maintenance","Host":"d","Reason":"","Since":1}"#;
        let marked = client.put("svc/#maintenance/d", mark).await;
        marked.expect("written");
        let bare = r#""svc/api/b:1", whose value is not a JSON object"#;
        let other = r#""svc/api/c:1", whose value has no address"#;
        for line in [
            "resolve svc/api",
            "resolve svc/api --all",
            "resolve svc --nested",
        ] {
            let (code, output, errors) = run(server, line).await;
            assert!(code == 0 && output.contains("a:1"), "{line}: {errors}");
            let is_explained = errors.contains(bare) && errors.contains(other);
            assert!(is_explained && !errors.contains("secret"), "{errors}");
            assert_eq!(errors.lines().count(), 2, "{errors}");
        }

        let mut watch = Running::start(&mut command(server, ["resolve", "svc/api", "--watch"]));
        watch.reports(other).await;
        client.put("svc/api/e:1", "e:1").await.expect("written");
        let next = next_line(&mut watch.errors).await.expect("a warning");
        assert!(next.contains("svc/api/e:1"), "{next}");
    })
    .await;
}
