//! Failures that must end the process. Each test runs this test binary again as a child process
//! that is the member.

use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Output, Stdio};

use keystead_proto::internal::Record;

use super::{config, start};
use crate::types::encoding;
use crate::types::type_config::Proposal;

/// Set in the child process only. Says how it must fail.
const CAUSE: &str = "KEYSTEAD_TEST_ENDS_BY";
const SIGABRT: i32 = 6;

/// Runs the test `name` in a child process.
fn child(name: &str, cause: &str) -> Output {
    Command::new(std::env::current_exe().unwrap())
        .args([
            &format!("tests::fatal_errors::{name}"),
            "--exact",
            "--nocapture",
        ])
        .env(CAUSE, cause)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .output()
        .unwrap()
}

fn is_child() -> bool {
    let log = || tracing_subscriber::fmt().with_ansi(false).init();
    std::env::var_os(CAUSE).map(|_| log()).is_some()
}

#[test]
fn a_panic_on_any_thread_aborts_the_process_with_a_log_line() {
    if is_child() {
        keystead_storage::halt::abort_on_panic();
        let caught = std::thread::spawn(|| panic!("of this test")).join();
        unreachable!("the process outlived the panic: {caught:?}");
    }
    let ended = child(
        "a_panic_on_any_thread_aborts_the_process_with_a_log_line",
        "panic",
    );
    assert_eq!(ended.status.signal(), Some(SIGABRT), "{ended:?}");
    let log = String::from_utf8_lossy(&ended.stdout).into_owned();
    assert!(log.contains("a thread panicked"), "{log}");
    assert!(log.contains("of this test"), "{log}");
}

/// The `exit` of glibc and macOS destroys the calling thread's variables, and then runs the
/// destructors of C libraries.
#[test]
fn a_halt_runs_no_destructors() {
    struct Aborts;
    impl Drop for Aborts {
        fn drop(&mut self) {
            std::process::abort();
        }
    }
    thread_local!(static AT_EXIT: Aborts = const { Aborts });

    if is_child() {
        AT_EXIT.with(|_| keystead_storage::halt::halt("of this test"));
    }
    let ended = child("a_halt_runs_no_destructors", "halt");
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
}

#[test]
fn an_entry_that_stops_the_core_exits_the_process_with_a_log_line() {
    if is_child() {
        let tmp = tempfile::tempdir().unwrap();
        let (consensus, _) = start(config(tmp.path()));
        let unknown = Record {
            kind: 99,
            ..Default::default()
        };
        // `propose` would refuse the record.
        let proposal = Proposal {
            stored: encoding::command(vec![unknown], Vec::new()),
            permit: None,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let writing = consensus.0.raft.write(proposal).into_future();
        runtime.unwrap().block_on(writing).unwrap();
        std::thread::sleep(std::time::Duration::from_secs(20));
        unreachable!("the process outlived its core");
    }
    let ended = child(
        "an_entry_that_stops_the_core_exits_the_process_with_a_log_line",
        "core",
    );
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    let log = String::from_utf8_lossy(&ended.stdout).into_owned();
    assert!(log.contains("this member cannot continue"), "{log}");
    assert!(log.contains("unknown kind 99"), "{log}");
}
