//! Locks and jobs from the shell.

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::Duration;

use keystead_client::serde_json;
use keystead_tests::{Server, eventually, keystead};
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::running::Running;
use super::{command, connect, created, finish, line, on_each, run, told};

#[tokio::test]
async fn a_held_lock_ends_the_command_with_75_for_those_who_do_not_wait() {
    on_each(async |server| {
        let client = connect(server);
        let guard = client.lock("locks/x").lock().await.expect("free");
        for options in ["--try", "--timeout 100ms", "--timeout 0"] {
            let ran = run(server, &format!("lock {options} locks/x -- echo ran")).await;
            assert_eq!(ran, line(75, "", ""), "{options}");
        }
        guard.unlock().await.expect("the lock was held");
        for options in ["--try", "--timeout 1h", "--timeout 1us"] {
            let ran = run(server, &format!("lock {options} locks/x -- echo ran")).await;
            assert_eq!(ran, line(0, "ran\n", ""), "{options}");
        }
        let left = client.get("locks/x").await.expect("a read");
        assert_eq!(left, None);
    })
    .await;
}

#[tokio::test]
async fn each_form_of_lock_reports_a_foreign_key() {
    const KEY: &str = "locks/x/.lock";
    on_each(async |server| {
        let client = connect(server);
        client.put(KEY, "").await.expect("a write");
        for (arguments, expected) in [
            ("--try locks/x -- true", 75),
            ("--timeout 10ms locks/x -- true", 75),
            ("--list locks/", 0),
            ("--list locks/x", 0),
            ("--release locks/x", 0),
            ("--release locks/x -w json", 0),
        ] {
            let (code, output, errors) = run(server, &format!("lock {arguments}")).await;
            assert_eq!(code, expected, "{arguments}: {errors}");
            assert!((output + &errors).contains(KEY), "{arguments}");
        }
        assert_eq!(run(server, "lock --list").await, line(0, "", ""));

        let mut waiter = command(server, ["lock", "locks/x", "true"]);
        let mut waiter = waiter.stderr(Stdio::piped()).spawn().expect("it runs");
        let mut errors = BufReader::new(waiter.stderr.take().expect("a pipe")).lines();
        let warning = timeout(Duration::from_secs(60), errors.next_line()).await;
        let warning = warning.expect("in time");
        assert!(warning.expect("text").is_some_and(|it| it.contains(KEY)));
        client.delete(KEY).await.expect("a write");
        assert!(waiter.wait().await.expect("it exits").success());
    })
    .await;
}

#[tokio::test]
async fn a_list_of_locks_names_their_holders() {
    on_each(async |server| {
        let client = connect(server);
        let name = OsStr::from_bytes(b"locks/a \"b\"\n\xff");
        let list = "exec \"$0\" lock --list locks/";
        let arguments = [OsStr::new("lock"), name, OsStr::new("--"), OsStr::new("sh")];
        let arguments = arguments.into_iter().chain(["-c", list].map(OsStr::new));
        let program = keystead_tests::keystead();
        let arguments = arguments.chain([program.as_os_str()]);
        let (code, rows, errors) = told(command(server, arguments).output().await);
        assert_eq!((code, errors.as_str()), (0, ""));
        let cells: Vec<&str> = rows.trim_end().split(", ").collect();
        let [lock, state, _host, program, _pid, since] = cells[..] else {
            panic!("a lock has six cells: {rows}");
        };
        let expected = (r#"locks/a "b"\n\xff"#, "held", "sh");
        assert_eq!((lock, state, program), expected);
        assert!(since.ends_with('Z'), "{since}");

        let _guard = client.lock("locks/x").lock().await.expect("free");
        let (_, json, _) = run(server, "lock --list locks/x -w json").await;
        let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!(json[0]["name"], "locks/x");
        assert_eq!(json[0]["holders"][0]["pid"], std::process::id());
        assert_eq!(run(server, "lock --list other").await, line(0, "", ""));
    })
    .await;
}

#[tokio::test]
async fn a_job_runs_once_and_keeps_its_result() {
    on_each(async |server| {
        let script = "echo begun; echo failed >&2; exit 3";
        let once = async |option: &str| {
            let options = ["once", "--every", "1h", option, "report", "--"];
            let arguments = options.into_iter().chain(["sh", "-c", script]);
            told(
                command(server, arguments.filter(|it| !it.is_empty()))
                    .output()
                    .await,
            )
        };
        assert_eq!(once("").await, line(3, "begun\n", "failed\n"));
        assert_eq!(once("").await, line(0, "", ""));
        let (code, listed, errors) = run(server, "once --list").await;
        assert_eq!((code, errors.as_str()), (0, ""));
        assert!(
            listed.starts_with("report: failed with 3 after "),
            "{listed}"
        );
        assert!(
            listed.contains("\n    begun\n") && listed.contains("\n    failed\n"),
            "{listed}"
        );
        assert_eq!(once("--retry").await, line(3, "begun\n", "failed\n"));
        let (_, json, _) = run(server, "once --list rep -w json").await;
        let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!(
            (&json[0]["exit_code"], &json[0]["program"]),
            (&3.into(), &"sh".into())
        );
    })
    .await;
}

#[tokio::test]
async fn once_runs_each_tick_once() {
    on_each(async |server| {
        for (tick, output) in [
            ("--scheduled 2026-01-05T02:00:00Z", "ran\n"),
            ("--scheduled 2026-01-05T03:00:00+01:00", ""),
            ("--scheduled 2026-01-05T02:01:00Z", "ran\n"),
            // With this period, the tick of the clock is the offset, counted from 1970.
            ("--tick --offset 1d", "ran\n"),
            ("--scheduled 1970-01-02T00:00:00Z", ""),
            ("--tick", "ran\n"),
            ("--tick", ""),
        ] {
            let once = format!("once --every 90000d {tick} report -- echo ran");
            assert_eq!(run(server, &once).await, line(0, output, ""), "{tick}");
        }
    })
    .await;
}

#[tokio::test]
async fn once_follows_a_cron_schedule_and_lists_the_times_that_it_skipped() {
    on_each(async |server| {
        let once = "once --cron @monthly --zone Europe/Berlin";
        for (time, output) in [
            ("2026-02-01T00:00:00+01:00", "ran\n"),
            ("2026-01-31T23:00:00Z", ""),
            ("2026-05-01T00:00:00+02:00", "ran\n"),
        ] {
            let once = format!("{once} --scheduled {time} report -- echo ran");
            assert_eq!(run(server, &once).await, line(0, output, ""), "{time}");
        }
        let (_, listed, _) = run(server, "once --list").await;
        let expected = "cron @monthly (Europe/Berlin)\n  skipped: 2026-02-28T23:00:00Z 2026-03-31T22:00:00Z\n    ran\n";
        assert!(listed.ends_with(expected), "{listed}");
        let (_, json, _) = run(server, "once --list -w json").await;
        let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!(json[0]["skipped"][1], "2026-03-31T22:00:00Z");
        let by_clock = format!("{once} other -- echo ran");
        let (code, output, _) = run(server, &by_clock).await;
        assert_eq!((code, output.as_str()), (0, "ran\n"));
        let tick = format!("{once} --scheduled 2026-02-01T00:00:00+01:00 third -- printenv KEYSTEAD_TICK");
        assert_eq!(run(server, &tick).await, line(0, "2026-01-31T23:00:00Z\n", ""));
        // At any time, at least one of the two zones is far from its midnight.
        let mut warnings = String::new();
        for zone in ["UTC", "Asia/Tokyo"] {
            warnings += &run(server, &format!("once --cron @daily --zone {zone} late -- true")).await.2;
        }
        assert!(warnings.contains("the latest tick of @daily"), "{warnings}");
    })
    .await;
}

#[tokio::test]
async fn a_failed_or_overdue_tick_is_listed_whatever_ran_last() {
    on_each(async |server| {
        let once = "once --cron @monthly --zone UTC --scheduled";
        for (month, name, program) in [(2, "a", "false"), (1, "a", "true"), (1, "b", "true")] {
            let line = format!("{once} 2020-0{month}-01T00:00Z {name} -- {program}");
            run(server, &line).await;
        }
        let (_, listed, _) = run(server, "once --list").await;
        for expected in [
            "a: overdue since 2020-03-01T00:00:00Z; failed for 2020-02-01T00:00:00Z; last run for",
            "b: overdue since 2020-02-01T00:00:00Z; last run for 2020-01-01T00:00:00Z: succeeded",
        ] {
            assert!(listed.contains(expected), "{listed}");
        }
        let (_, json, _) = run(server, "once --list -w json").await;
        let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!(
            [&json[0]["verdict"], &json[1]["verdict"]],
            ["failed", "overdue"]
        );
    })
    .await;
}

#[tokio::test]
async fn a_run_whose_success_cannot_be_recorded_fails() {
    let server = Server::keystead().await;
    assert_eq!(run(&server, "user add root --no-password").await.0, 0);
    // The program takes the command's permission away.
    let mut once = command(&server, "once --every 1h --ttl 600 x --".split(' '));
    once.arg(keystead()).args(["auth", "enable"]);
    let (code, _, errors) = finish(&mut once).await;
    assert!(code == 1 && errors.contains("not recorded"), "{errors}");
}

#[tokio::test]
async fn a_program_that_cannot_start_or_leaves_a_daemon_behind_does_not_stop_a_job() {
    on_each(async |server| {
        let (code, output, errors) = run(server, "once --every 1h x -- /no/such/program").await;
        assert_eq!((code, output.as_str()), (127, ""));
        assert!(errors.contains("/no/such/program"), "{errors}");
        // That host did not use up the period.
        let daemon = [
            "once",
            "--every",
            "1h",
            "x",
            "--",
            "sh",
            "-c",
            "sleep 5 & printf '\\377'",
        ];
        let (code, output, errors) = told(command(server, daemon).output().await);
        assert_eq!(
            (code, output.as_str(), errors.as_str()),
            (0, "\u{fffd}", "")
        );
        let killed = ["once", "--every", "1h", "y", "--", "sh", "-c", "kill -9 $$"];
        assert_eq!(told(command(server, killed).output().await).0, 128 + 9);
    })
    .await;
}

#[tokio::test]
async fn a_slow_reader_gets_all_output_of_a_job() {
    on_each(async |server| {
        let directory = tempfile::tempdir().expect("a temporary directory");
        // More than one pipe holds, and less than two hold.
        let script = "seq 15000; touch ended";
        let mut once = command(server, "once --every 1h x -- sh -c".split(' '));
        let once = once.arg(script).current_dir(&directory);
        let (reader, writer) = std::io::pipe().expect("a pipe");
        // Another process that shares an output may make it non-blocking.
        ioctl_fionbio(&writer, true).expect("a pipe can be non-blocking");
        let mut running = once.stdout(writer).spawn().expect("it starts");
        once.stdout(Stdio::null());
        created(directory.path(), "ended").await;
        // Longer than `once` waits for the output of a daemon.
        sleep(Duration::from_secs(2)).await;
        let output = spawn_blocking(move || std::io::read_to_string(reader)).await;
        let output = output.expect("no panic").expect("it is text");
        let status = running.wait().await.expect("it ends");
        assert_eq!((status.code(), output.lines().count()), (Some(0), 15000));
        let (_, listed, _) = run(server, "once --list -w json").await;
        assert!(listed.contains(r"14999\n15000\n"), "{listed}");
    })
    .await;
}

#[tokio::test]
async fn one_signal_ends_a_job_whose_output_is_never_read() {
    on_each(async |server| {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let script = "seq 15000; touch written; exec sleep 600";
        let mut once = command(server, "once --every 1h x -- sh -c".split(' '));
        let (_reader, writer) = std::io::pipe().expect("a pipe");
        once.stderr(writer.try_clone().expect("a descriptor"));
        once.arg(script).current_dir(&directory).stdout(writer);
        let mut running = once.spawn().expect("it starts");
        created(directory.path(), "written").await;
        let pid = running.id().and_then(|id| Pid::from_raw(id as i32));
        kill_process(pid.expect("it runs"), Signal::TERM).expect("it runs");
        eventually("the end of once", async || running.try_wait().ok()?).await;
        let (_, listed, _) = run(server, "once --list").await;
        let is_recorded = listed.starts_with("x: failed with 143") && listed.contains("was lost");
        assert!(is_recorded, "{listed}");
    })
    .await;
}

#[tokio::test]
async fn a_job_whose_output_cannot_be_written_fails() {
    on_each(async |server| {
        let written_to = async |output: Stdio, line: &str| {
            let mut once = command(server, line.split(' '));
            let once = once.stdout(output).stderr(Stdio::piped()).spawn();
            told(once.expect("it starts").wait_with_output().await)
        };
        let full = File::create("/dev/full").expect("Linux has it");
        let (code, _, errors) = written_to(full.into(), "once --every 1h x -- echo a").await;
        assert!(code == 6 && errors.contains("No space"), "{code}, {errors}");
        let (_, listed, _) = run(server, "once --list").await;
        let is_recorded = listed.starts_with("x: failed with 6") && listed.contains("No space");
        assert!(is_recorded, "{listed}");

        let (reader, closed) = std::io::pipe().expect("a pipe");
        drop(reader);
        let ended = written_to(closed.into(), "once --every 1h y -- yes").await;
        assert_eq!(ended, line(128 + 13, "", ""));
    })
    .await;
}

#[tokio::test]
async fn a_program_is_stopped_when_its_command_is_killed() {
    on_each(async |server| {
        let script = "trap 'touch stopped; exit' TERM; echo started; for _ in $(seq 1200); do sleep 0.1; done";
        for line in ["lock x -- sh -c", "once --every 1h x -- sh -c", "register x a:1 --no-check -- sh -c"] {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let mut holder = command(server, line.split(' ').chain([script]));
            let holder = holder.current_dir(&directory).stdout(Stdio::piped());
            let mut holder = holder.spawn().expect("it starts");
            let mut lines = BufReader::new(holder.stdout.take().expect("it is piped")).lines();
            let first = lines.next_line().await.expect("a line");
            assert_eq!(first.as_deref(), Some("started"));
            holder.kill().await.expect("it runs");
            created(directory.path(), "stopped").await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_mistaken_job_is_explained_and_does_not_use_up_the_period() {
    on_each(async |server| {
        for (arguments, expected, cause) in [
            ("--every 1h x echo --retry", 128, "`--` and a program"),
            ("--every 1h -- echo ran", 128, "the name of a job"),
            ("--every 30d --tick x -- true", 128, "--cron @monthly"),
            ("x -- true", 128, "--cron EXPRESSION or --every"),
            ("--cron @often x -- true", 128, "invalid cron expression"),
            (
                "--cron @daily --zone Berlin x -- true",
                128,
                "unknown time zone",
            ),
            ("--cron @daily --every 1h x -- true", 1, "--every"),
            ("--every 1h --zone UTC x -- true", 1, "--zone"),
            ("--every 1h -w json x -- true", 128, "only to --list"),
            ("--every 60 x -- true", 1, "such as 30s"),
            ("--every 0 x -- true", 1, "a second or more"),
            ("--every 1h x -- no-such-program", 127, "not found in /"),
            ("--every 1h x -- ./Cargo.toml", 126, "not executable"),
        ] {
            let mut once = command(server, ["once"]);
            once.args(arguments.split(' ')).env_remove("PATH");
            let (code, _, errors) = told(once.output().await);
            assert!(
                code == expected && errors.contains(cause),
                "{arguments}: {code}, {errors}"
            );
        }
        let mut once = command(server, "once --every 7d x -- echo ran".split(' '));
        assert_eq!(
            told(once.env_remove("PATH").output().await),
            line(0, "ran\n", "")
        );
        let (_, listed, _) = run(server, "once --list").await;
        assert!(listed.contains("every 168h"), "{listed}");
    })
    .await;
}

#[tokio::test]
async fn an_interrupted_caller_leaves_the_queue_of_its_job() {
    let server = &Server::keystead().await;
    let once = |day: u8, program: &str| {
        let line = format!(
            "once --every 1d --ttl 3600 --scheduled 2026-01-0{day}T00:00Z job -- {program}"
        );
        Running::start(&mut command(server, line.split(' ')))
    };
    let record_has = async |text: &str| {
        let record = async || {
            run(server, "get __jobs/job")
                .await
                .1
                .contains(text)
                .then_some(())
        };
        eventually(text, record).await;
    };
    let mut first = once(1, "sleep 600");
    record_has("1767225600").await;
    let mut waiting = once(2, "true");
    record_has("1767312000").await;
    for caller in [&mut waiting, &mut first] {
        caller.send(Signal::TERM);
        caller.code().await;
    }
    assert_eq!(once(3, "true").code().await, Some(0));
}
