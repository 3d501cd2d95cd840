//! What `lock`, `once` and `register` inherit from their caller, and what their programs do that
//! they cannot undo. `flock`, which only starts its program, is the control.

use std::process::Stdio;

use futures::future::join_all;
use keystead_tests::{Server, eventually, keystead, skip};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::AsyncWriteExt;
use tokio::process::{ChildStdin, Command};

use super::running::{Running, next_line};
use super::{finish, run};

/// The leases survive a frozen machine.
const LOCK: &str = r#""$KEYSTEAD" lock --ttl 600 --grace 1s "$NAME" --"#;
const ONCE: &str = r#""$KEYSTEAD" once --every 1h "$NAME" --"#;
const REGISTER: &str = r#""$KEYSTEAD" register "$NAME" a:1 --ttl 10m --drain 0 --no-check --"#;
const COMMANDS: [&str; 3] = [LOCK, ONCE, REGISTER];
const FLOCK: &str = "flock --shared --close /dev/null";

const NEW_PID_NAMESPACE: &str = "unshare --map-root-user --pid --fork";

/// Runs `program` with default signals, and with a `$NAME` that no other command has.
fn with_server(server: &Server, program: &[&str]) -> Command {
    let mut env = Command::new("env");
    env.arg("--default-signal").args(program);
    env.env("KEYSTEAD", keystead()).env("SHELL", "/bin/bash");
    env.env("NAME", format!("n{}", fastrand::u64(..)));
    env.env("ETCDCTL_ENDPOINTS", server.address().to_string());
    env.env("ETCDCTL_COMMAND_TIMEOUT", "60s");
    env.stdin(Stdio::null()).kill_on_drop(true);
    env
}

fn bash(server: &Server, script: &str) -> Command {
    with_server(server, &["bash", "-c", script])
}

/// Starts a bash script on a terminal of its own, and returns the keyboard too.
fn on_terminal(server: &Server, script: &str) -> (Running, ChildStdin) {
    let mut terminal = with_server(server, &["script", "-qec", script, "/dev/null"]);
    let mut running = Running::start(terminal.stdin(Stdio::piped()));
    let keyboard = running.child.stdin.take().expect("it is piped");
    (running, keyboard)
}

async fn succeeds(script: &str) -> bool {
    finish(Command::new("sh").args(["-c", script])).await.0 == 0
}

/// Reads the output up to a line with `words`, and returns the rest of that line.
async fn shown_after(running: &mut Running, words: &str) -> String {
    loop {
        let line = next_line(&mut running.output).await.expect(words);
        if let Some((_, rest)) = line.split_once(words) {
            return rest.trim().to_owned();
        }
    }
}

/// Removes the progress lines of `register`, which appear only if it registers before its program
/// ends.
fn without_progress(output: &str) -> String {
    let reports = ["keystead: registered ", "keystead: withdrew "];
    let lines = output.split_inclusive('\n');
    lines
        .filter(|line| !reports.iter().any(|it| line.starts_with(it)))
        .collect()
}

fn pid(text: &str) -> Pid {
    Pid::from_raw(text.parse().expect("a number")).expect("it is positive")
}

#[tokio::test]
async fn a_program_inherits_what_it_would_under_flock() {
    let signals = "env --list-signal-handling sh -c 'echo listed >&2' 2>&1";
    // Descriptor 9 gets the report.
    let is_open = |fd| format!("sh -c 'test -e /proc/$$/fd/{fd}; echo $? >&9'");
    let (every, not_piped) = (&COMMANDS[..], &[LOCK, REGISTER][..]);
    let table = [
        ("", signals.to_owned(), every),
        ("nohup", signals.to_owned(), every),
        ("env --ignore-signal=INT,QUIT", signals.to_owned(), every),
        ("env --ignore-signal=TERM", signals.to_owned(), every),
        ("env --ignore-signal=PIPE", signals.to_owned(), every),
        ("env --ignore-signal=CHLD", signals.to_owned(), every),
        ("env --ignore-signal=USR1,RTMIN", signals.to_owned(), every),
        ("env --block-signal=INT,TERM,HUP", signals.to_owned(), every),
        ("env --block-signal=CHLD", signals.to_owned(), every),
        ("umask 027;", "sh -c umask".to_owned(), every),
        ("ulimit -Sn 200;", "sh -c 'ulimit -n'".to_owned(), every),
        ("", "ls /proc/self/fd".to_owned(), every),
        ("<&-", is_open(0), every),
        // `once` records the outputs.
        (">&-", is_open(1), not_piped),
        ("2>&-", is_open(2), not_piped),
        ("<&- >&- 2>&-", is_open(9), every),
    ];
    let server = Server::keystead().await;
    for (setting, program, commands) in table {
        let report = async |command: &str| {
            let script = format!("exec 9>&1; {setting} {command} {program}");
            let (code, output, _) = finish(&mut bash(&server, &script)).await;
            (code, without_progress(&output))
        };
        let control = report(FLOCK).await;
        assert!(control.0 == 0 && !control.1.is_empty(), "{setting}");
        let reports = join_all(commands.iter().map(|it| report(it))).await;
        for (command, report) in commands.iter().zip(reports) {
            assert_eq!(report, control, "{setting} {command}");
        }
    }
}

#[tokio::test]
async fn an_ignored_or_blocked_signal_stops_neither_a_command_nor_its_program() {
    // The program would report the signal, because `env` makes it an ordinary one again.
    let traps = "trap 'exit 1' INT TERM; trap 'sleep 1; exit 7' USR1";
    let serve = "echo started; for _ in $(seq 3000); do sleep 0.1; done";
    let program = format!(r#"env --default-signal sh -c "{traps}; {serve}""#).replace('$', r"\$");
    let server = Server::keystead().await;
    let survives = async |setting: &str, command: &str| {
        let script = format!("exec env {setting}=INT,TERM {command} {program}");
        let mut running = Running::start(&mut bash(&server, &script));
        running.prints(&["started"]).await;
        running.press_ctrl_c();
        running.send(Signal::TERM);
        running.send(Signal::USR1);
        assert_eq!(running.code().await, Some(7), "{script}");
    };
    for setting in ["--ignore-signal", "--block-signal"] {
        join_all(COMMANDS.map(|command| survives(setting, command))).await;
    }
}

#[tokio::test]
#[ignore = "needs script"]
async fn ctrl_c_during_the_release_stops_the_script() {
    if !succeeds("script -V").await {
        return skip("util-linux's `script` is missing, so there is no terminal");
    }
    let mut server = Server::keystead().await;
    for command in COMMANDS {
        let program = "sh -c 'echo started $$ $PPID; read a </dev/tty'";
        let script = format!("{command} {program}; echo continued");
        let (mut running, mut keyboard) = on_terminal(&server, &script);
        let ids = shown_after(&mut running, "started").await;
        let (program, parent) = ids.split_once(' ').expect("two ids");
        if command == REGISTER {
            shown_after(&mut running, "registered").await;
        }
        server.pause();
        keyboard.write_all(b"\n").await.expect("typed");
        eventually("the command's return to the foreground", async || {
            let stat = std::fs::read_to_string(format!("/proc/{parent}/stat")).expect("it waits");
            let fields = Vec::from_iter(stat.rsplit_once(") ")?.1.split(' '));
            let has_exited = !std::path::Path::new("/proc").join(program).exists();
            (has_exited && fields[2] == fields[5]).then_some(())
        })
        .await;
        keyboard.write_all(b"\x03!\n").await.expect("typed");
        // The terminal echoes this after it has sent the signal.
        shown_after(&mut running, "!").await;
        server.resume();
        while let Some(shown) = next_line(&mut running.output).await {
            assert!(!shown.contains("continued"), "{command}");
        }
    }
    assert_eq!(run(&server, "lock --list").await.1, "");
}

#[tokio::test]
#[ignore = "needs script and a PID namespace"]
async fn a_command_works_in_a_process_group_of_an_outer_pid_namespace() {
    if !succeeds(&format!("{NEW_PID_NAMESPACE} --mount-proc true")).await {
        return skip("the tests may not create a PID namespace");
    }
    if !succeeds("script -V").await {
        return skip("util-linux's `script` is missing, so there is no terminal");
    }
    let server = Server::keystead().await;
    let works = async |options: &str, command: &str| {
        let command = format!("{NEW_PID_NAMESPACE} {options} {command}");
        let reads = "sh -c 'read a </dev/tty; echo got $a'";
        let (mut running, mut keyboard) = on_terminal(&server, &format!("{command} {reads}"));
        keyboard.write_all(b"one\n").await.expect("typed");
        assert_eq!(shown_after(&mut running, "got").await, "one");
        assert_eq!(running.code().await, Some(0), "{command}");

        let is_stopped = "sh -c 'trap \"exit 7\" TERM; kill $PPID; while :; do sleep 0.1; done'";
        let (code, _, errors) =
            finish(&mut bash(&server, &format!("{command} {is_stopped}"))).await;
        assert_eq!(code, 7, "{command}: {errors}");
    };
    // Without the option, `/proc` shows the outer namespace.
    for options in ["--mount-proc", ""] {
        join_all(COMMANDS.map(|command| works(options, command))).await;
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_command_waits_for_a_process_that_it_may_not_signal() {
    // Root without this capability is to another user what an ordinary user is to `sudo`.
    let (powerless, as_other) = (
        "setpriv --bounding-set=-kill --inh-caps=-kill",
        "setpriv --reuid=65534",
    );
    if !succeeds(&format!("{powerless} {as_other} true")).await {
        return skip("the kernel does not permit changing the user");
    }
    let server = Server::keystead().await;
    let worker = format!(r#"{as_other} sh -c 'echo $NAME $$; exec sleep 600'"#);
    let waits = async |command: &str, program: &str, is_asked_to_stop: bool| {
        let script = format!(r#"exec {powerless} {command} sh -c "$PROGRAM""#);
        let mut script = bash(&server, &script);
        let mut running = Running::start(script.env("PROGRAM", program.replace("WORKER", &worker)));
        let line = next_line(&mut running.output).await.expect("a line");
        let (name, worker) = line.split_once(' ').expect("two words");
        if is_asked_to_stop {
            running.send(Signal::TERM);
        }
        running.reports(&format!("({worker}): no permission")).await;

        // This outlasts the five seconds until SIGKILL, and the second after it.
        let next = run(&server, &format!("lock --timeout 7s {name} -- true")).await;
        let has_waited = running.child.try_wait().expect("it is a child").is_none();
        kill_process(pid(worker), Signal::KILL).expect("it runs");
        assert!(has_waited, "{command} {program}");
        assert!(command != LOCK || next.0 == 75, "{program}");
        running.code().await;
        assert_eq!(
            run(&server, &format!("lock --try {name} -- true")).await.0,
            0
        );
    };
    let table = [
        (LOCK, "WORKER; true", true),
        (LOCK, "exec WORKER", true),
        (LOCK, "timeout 600 WORKER; true", true),
        (LOCK, "WORKER &", false),
        (ONCE, "WORKER; true", true),
        (REGISTER, "WORKER; true", true),
    ];
    join_all(table.map(|(command, program, is_asked)| waits(command, program, is_asked))).await;
}
