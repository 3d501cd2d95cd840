//! The programs of `lock`, `once` and `register`: their process group ends before the next holder
//! starts, whatever ends the command.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Duration;

use keystead_tests::{Kind, Server, eventually, keystead, skip};
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::running::{Running, next_line};
use super::{command, connect, created, line, on_each, run};

/// The lease survives a frozen machine.
const LOCK: &str = "lock --ttl 600 --grace 1s x";
const ONCE: &str = "once --every 1h --retry x";
const REGISTER: &str = "register x a:1 --ttl 10m --drain 0 --no-check";

/// A script whose child prints its process id and ignores SIGTERM.
const STUBBORN: &str = r#"sh -c 'trap "" TERM; echo $$; exec sleep 600' & wait"#;

async fn server() -> Server {
    let server = Server::start(Kind::Keystead, &[], &[]).await;
    server.expect("it is built")
}

fn script(server: &Server, line: &str, script: &str) -> Command {
    command(server, line.split(' ').chain(["--", "sh", "-c", script]))
}

/// Starts a script that prints a process id.
async fn start(server: &Server, line: &str, text: &str) -> (Running, Pid) {
    let mut running = Running::start(&mut script(server, line, text));
    let pid = next_line(&mut running.output).await.expect("a line");
    let pid = Pid::from_raw(pid.parse().expect("a number"));
    (running, pid.expect("it is positive"))
}

/// The letter of a process's state, such as T for a suspended one. `None` if it has ended.
fn state(pid: Pid) -> Option<char> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
    let state = stat.rsplit_once(") ")?.1.chars().next();
    state.filter(|&state| state != 'Z')
}

#[tokio::test]
async fn what_a_program_leaves_behind_ends_before_its_command() {
    let server = server().await;
    let ended = async |line, text, code| {
        let (mut running, worker) = start(&server, line, text).await;
        assert_eq!((running.code().await, state(worker)), (Some(code), None));
    };
    tokio::join!(
        ended(LOCK, "sleep 600 & echo $!; kill -9 $$", 255),
        ended(ONCE, "sleep 600 & echo $!; exit 3", 3),
        ended(REGISTER, "trap '' TERM; sleep 600 & echo $!", 0),
    );
}

#[tokio::test]
async fn signals_reach_the_program_and_do_not_end_the_command() {
    let server = server().await;
    let signals = [
        (Signal::HUP, "HUP"),
        (Signal::QUIT, "QUIT"),
        (Signal::USR1, "USR1"),
        (Signal::USR2, "USR2"),
        (Signal::ALARM, "ALRM"),
    ];
    let traps = signals.map(|(_, name)| format!("trap 'echo {name}' {name}"));
    let serve = "i=0; while [ $((i += 1)) -lt 3000 ]; do sleep 0.1; done";
    let text = format!(
        "ulimit -c 0; {}; trap 'exit 7' TERM; echo $$; {serve}",
        traps.join("; ")
    );
    for line in [LOCK, ONCE, REGISTER] {
        let mut running = Running::start(&mut script(&server, line, &text));
        next_line(&mut running.output).await.expect("it starts");
        for (signal, name) in signals {
            running.send(signal);
            running.prints(&[name]).await;
        }
        running.send(Signal::TERM);
        assert_eq!(running.code().await, Some(7), "{line}");
    }
}

#[tokio::test]
async fn a_command_dies_of_sigint_only_together_with_its_program() {
    let server = server().await;
    let handles = "trap 'exit 3' INT; echo $$; for _ in $(seq 3000); do sleep 0.1; done";
    for (line, code_after_a_signal) in [(LOCK, 255), (ONCE, 130)] {
        let (mut running, _) = start(&server, line, "echo $$; exec sleep 600").await;
        running.press_ctrl_c();
        assert_eq!(running.code().await, None, "{line}");
        let status = running.child.wait().await.expect("it has ended");
        assert_eq!(status.signal(), Some(Signal::INT.as_raw()), "{line}");
        let locks = connect(&server).locks("x").await.expect("a list");
        assert!(locks.is_empty(), "{line}");

        let (mut running, _) = start(&server, line, handles).await;
        running.press_ctrl_c();
        assert_eq!(running.code().await, Some(3), "{line}");
        let (mut running, _) = start(&server, line, "echo $$; kill -INT $$").await;
        assert_eq!(running.code().await, Some(code_after_a_signal), "{line}");
    }
}

#[tokio::test]
#[ignore = "needs script"]
async fn ctrl_c_stops_the_script_that_runs_a_command() {
    if Command::new("script").arg("-V").output().await.is_err() {
        return skip("util-linux's `script` is missing, so there is no terminal");
    }
    let server = server().await;
    let client = connect(&server);
    let busy = client.lock("busy").with_ttl(Duration::from_secs(600));
    let _guard = busy.lock().await.expect("free");
    let sleeps = "sh -c 'echo started; exec sleep 600'";
    // In a pipeline, the program gets the terminal only when it reads it.
    let reads = "sh -c 'read a </dev/tty; echo started; exec sleep 600' | cat";
    for (line, program) in [
        (LOCK, sleeps),
        (ONCE, sleeps),
        (LOCK, reads),
        ("lock --ttl 600 busy", "true"),
    ] {
        let shell = format!("\"$KEYSTEAD\" {line} -- {program}; echo continued");
        let mut script = Command::new("env");
        script.args(["--default-signal", "script", "-qec", &shell, "/dev/null"]);
        script.env("KEYSTEAD", keystead()).env("SHELL", "/bin/bash");
        script.env("ETCDCTL_ENDPOINTS", server.address().to_string());
        script.env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        let mut running = Running::start(script.stdin(Stdio::piped()).kill_on_drop(true));
        let mut keyboard = running.child.stdin.take().expect("it is piped");
        keyboard.write_all(b"\n").await.expect("typed");
        if program == "true" {
            eventually("the second in the queue", async || {
                let locks = client.locks("busy").await.expect("a list");
                (locks[0].waiters.len() == 1).then_some(())
            })
            .await;
        } else {
            let has_started = |shown: Option<String>| shown.expect("a line").contains("started");
            while !has_started(next_line(&mut running.output).await) {}
        }
        keyboard.write_all(b"\x03").await.expect("typed");
        while let Some(shown) = next_line(&mut running.output).await {
            assert!(!shown.contains("continued"), "{shell}");
        }
    }
}

#[tokio::test]
async fn the_lock_is_held_until_the_children_of_a_script_have_stopped() {
    let server = server().await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let stop = "echo stopping; until [ -e may-end ]; do sleep 0.1; done; exit";
    let serve = "echo started; i=0; while [ $((i += 1)) -lt 3000 ]; do sleep 0.1; done";
    let text = format!("(trap '{stop}' TERM; {serve}); true");
    let mut running = Running::start(script(&server, LOCK, &text).current_dir(&directory));
    running.prints(&["started"]).await;
    running.send(Signal::TERM);
    running.prints(&["stopping"]).await;
    assert_eq!(run(&server, "lock --timeout 300ms x -- true").await.0, 75);
    std::fs::write(directory.path().join("may-end"), "").expect("written");
    assert_eq!(running.code().await, Some(255));
    assert_eq!(run(&server, "lock --try x -- true").await.0, 0);
}

#[tokio::test]
async fn a_zombie_that_a_daemon_never_reaps_does_not_delay_the_end() {
    let server = server().await;
    // The daemon leaves a child behind in the script's group, and reports its own id.
    let text = "(sleep 600 & exec setsid sh -c 'echo $$; exec sleep 600') & wait";
    for line in [LOCK, ONCE, REGISTER] {
        let (mut running, daemon) = start(&server, line, text).await;
        running.send(Signal::TERM);
        running.code().await;
        kill_process(daemon, Signal::KILL).expect("the daemon has outlived the command");
    }
}

#[tokio::test]
async fn nothing_is_left_after_a_command_and_its_group_are_killed() {
    let server = server().await;
    // The keys of a killed command stay, and a lock would wait for any key below its name.
    let killed = async |line: &str, name| {
        let line = &line.replace(" x", name);
        let (running, worker) = start(&server, line, STUBBORN).await;
        kill_process_group(running.pid(), Signal::KILL).expect("it runs");
        eventually(line, async || state(worker).is_none().then_some(())).await;
    };
    tokio::join!(
        killed(LOCK, " a"),
        killed(ONCE, " b"),
        killed(REGISTER, " c")
    );
}

#[tokio::test]
async fn a_program_that_is_cut_off_gets_sigterm_while_its_lease_lasts_and_is_then_killed() {
    let mut server = server().await;
    let text = format!("trap 'echo stopping' TERM; {STUBBORN}");
    let mut lock = script(&server, "lock --ttl 9 --grace 3s x", &text);
    let mut running = Running::start(lock.env_remove("ETCDCTL_COMMAND_TIMEOUT"));
    let worker = next_line(&mut running.output).await.expect("a line");
    let worker = Pid::from_raw(worker.parse().expect("a number")).expect("it is positive");
    server.kill();
    running.prints(&["stopping"]).await;
    running.reports("the lock was lost").await;
    assert_eq!((running.code().await, state(worker)), (Some(1), None));
}

#[tokio::test]
async fn an_operator_releases_a_lock_after_its_program_has_stopped_or_was_killed() {
    on_each(async |server| {
        assert_eq!(
            run(server, "lock --release x").await,
            line(0, "x is not held\n", "")
        );
        for (text, options, time) in [
            ("sleep 600 & echo $!; wait", "", "has 20m0s to let go"),
            (STUBBORN, " --grace 4s", "has 4s to let go"),
        ] {
            let (mut running, worker) = start(server, LOCK, text).await;
            let (code, output, errors) = run(server, &format!("lock --release x{options}")).await;
            let is_told = output.contains(time) && output.ends_with("released x\n");
            assert!(code == 0 && is_told, "{output}{errors}");
            assert_eq!(state(worker), None);
            running.reports("the lock was lost").await;
            assert_eq!(running.code().await, Some(1));
        }
    })
    .await;
}

#[tokio::test]
async fn a_deleted_key_ends_the_grace_period_of_a_release() {
    let server = server().await;
    let text = format!("trap 'echo stopping' TERM; {STUBBORN}");
    let (mut running, worker) = start(&server, LOCK, &text).await;
    let _release = Running::start(&mut command(&server, ["lock", "--release", "x"]));
    running.prints(&["stopping"]).await;
    assert_eq!(run(&server, "del --prefix x/").await, line(0, "1\n", ""));
    running.reports("the lock was lost").await;
    assert_eq!((running.code().await, state(worker)), (Some(1), None));
}

#[tokio::test]
async fn a_deleted_key_stops_a_lock_a_leader_and_a_job() {
    let server = server().await;
    let text = "sleep 600 & echo $!; wait";
    let programs = [
        start(&server, LOCK, text).await,
        start(&server, ONCE, text).await,
    ];
    let mut leader = Running::start(&mut command(&server, ["elect", "e", "a"]));
    next_line(&mut leader.output).await.expect("it leads");
    assert_eq!(run(&server, "del --from-key _").await, line(0, "3\n", ""));
    for (mut running, worker) in programs {
        running
            .reports("was lost, so the command was stopped")
            .await;
        assert_eq!((running.code().await, state(worker)), (Some(1), None));
    }
    assert_eq!(leader.code().await, Some(1));
}

#[tokio::test]
async fn a_step_in_a_process_group_of_its_own_ends_with_the_lock() {
    let server = server().await;
    let text = "timeout 600 sh -c 'echo $$; exec sleep 600'; true";
    let (mut running, worker) = start(&server, LOCK, text).await;
    assert_eq!(run(&server, "del --prefix x/").await, line(0, "1\n", ""));
    assert_eq!((running.code().await, state(worker)), (Some(1), None));
}

#[tokio::test]
async fn a_full_error_output_does_not_stop_a_command() {
    let server = server().await;
    let (_reader, mut writer) = std::io::pipe().expect("a pipe");
    ioctl_fionbio(&writer, true).expect("a pipe can be non-blocking");
    while writer.write(b"x").is_ok() {}
    ioctl_fionbio(&writer, false).expect("a pipe can be blocking");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let text = "touch started; exec sleep 600";
    let mut register = script(&server, &format!("--debug {REGISTER}"), text);
    let register = register.current_dir(&directory).stderr(writer);
    let mut running = register.spawn().expect("it starts");
    created(directory.path(), "started").await;
    let client = connect(&server);
    eventually("the address", async || client.get("x/a:1").await.ok()?).await;
    let pid = running.id().and_then(|id| Pid::from_raw(id as i32));
    kill_process(pid.expect("it runs"), Signal::TERM).expect("it runs");
    let status = eventually("the end", async || running.try_wait().ok()?).await;
    assert_eq!(status.code(), Some(128 + 15));
}

#[tokio::test]
#[ignore = "needs script"]
async fn a_program_reads_the_terminal_and_is_suspended_with_its_command() {
    if Command::new("script").arg("-V").output().await.is_err() {
        return skip("util-linux's `script` is missing, so there is no terminal");
    }
    let server = server().await;
    // Like openssl's prompt, this program is not suspended when it reads in the background.
    let unsuspended = "trap \"\" TTIN TTOU;";
    for (line, first, input) in [
        (ONCE, "", ""),
        (LOCK, "", ""),
        (LOCK, unsuspended, "</dev/tty"),
        (REGISTER, "", "</dev/tty"),
    ] {
        let program = format!("{first} read a {input}; echo got $a; read a {input}; echo got $a");
        // A shell with job control continues after Ctrl-Z. It then reads the terminal itself.
        let job = format!("\"$KEYSTEAD\" {line} -- sh -c '{program}'");
        let shell =
            format!("set -m; {job}; echo suspended; fg; echo ended $?; read a; echo got $a");
        let mut script = Command::new("script");
        script.args(["-qec", &shell, "/dev/null"]);
        script.env("KEYSTEAD", keystead()).env("SHELL", "/bin/bash");
        script.env("ETCDCTL_ENDPOINTS", server.address().to_string());
        script.env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        let mut running = Running::start(script.stdin(Stdio::piped()).kill_on_drop(true));
        let mut keyboard = running.child.stdin.take().expect("it is piped");
        for (typed, shown) in [
            ("one\n", "got one"),
            ("\x1a", "suspended"),
            ("two\n", "ended 0"),
            ("three\n", "got three"),
        ] {
            keyboard.write_all(typed.as_bytes()).await.expect("typed");
            while !next_line(&mut running.output)
                .await
                .expect(shown)
                .trim_end()
                .ends_with(shown)
            {}
        }
        assert_eq!(running.code().await, Some(0), "{line}");
    }
}

#[tokio::test]
async fn an_outage_is_not_reported_as_a_lock_that_is_held() {
    let mut server = server().await;
    let client = connect(&server);
    let lock = client.lock("x").with_ttl(Duration::from_secs(600));
    let _guard = lock.lock().await.expect("free");
    let mut waiting = script(&server, "lock --ttl 600 --timeout 5s x", "true");
    let mut waiting = Running::start(waiting.env_remove("ETCDCTL_COMMAND_TIMEOUT"));
    eventually("the second in the queue", async || {
        let locks = client.locks("x").await.expect("a list");
        (locks[0].waiters.len() == 1).then_some(())
    })
    .await;
    server.kill();
    waiting
        .reports("cannot determine whether the lock is free")
        .await;
    assert_eq!(waiting.code().await, Some(1));
}

#[tokio::test]
async fn a_time_to_stop_that_does_not_fit_into_the_lease_is_refused() {
    let server = server().await;
    let (code, output, errors) = run(&server, "lock --grace 5s x -- echo ran").await;
    let is_explained = code == 128 && errors.contains("at least 3 times --grace");
    assert!(is_explained && output.is_empty(), "{code}, {errors}");
}
