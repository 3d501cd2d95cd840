//! Which crashes are reported as faults of a map. Each runs in a process of its own.

#![allow(unsafe_code, reason = "the faults")]

use std::hint::black_box;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use std::{env, ptr};

use keystead_platform::MapFaults;

/// The environment variable that tells the subprocess how to crash.
const CRASH: &str = "KEYSTEAD_TEST_CRASH";
const MESSAGE: &str = "the file is damaged";

#[test]
fn only_a_fault_during_the_use_of_the_map_is_reported() {
    let line = &*format!("{MESSAGE}\n");
    for (crash, signal, reported) in [
        ("beyond the file", libc::SIGBUS, true),
        ("wild pointer", libc::SIGSEGV, true),
        ("beyond the file in a callback", libc::SIGBUS, true),
        ("wild pointer in a callback", libc::SIGSEGV, false),
        ("beyond another file", libc::SIGBUS, false),
        ("wild pointer afterwards", libc::SIGSEGV, false),
        ("stack overflow afterwards", libc::SIGABRT, false),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let output = Command::new(env::current_exe().expect("this test has a binary"))
            .args(["subprocess_that_crashes", "--exact", "--ignored"])
            .env(CRASH, crash)
            .current_dir(dir.path())
            .output()
            .expect("the subprocess runs");

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.signal(), Some(signal), "{crash}: {stderr}");
        assert_eq!(stderr == line, reported, "{crash}: {stderr}");
        assert_eq!(dir.path().join("marker").exists(), reported, "{crash}");
    }
}

#[test]
#[ignore = "the test above runs it in a separate process"]
fn subprocess_that_crashes() {
    let (own, other) = (map_empty_file(), map_empty_file());
    let faults = MapFaults::new(own..own + 1, MESSAGE, Some(Path::new("marker")));
    faults.watch(|| ());
    match &*env::var(CRASH).expect("the test above sets it") {
        "beyond the file" => faults.watch(|| read(own)),
        "wild pointer" => faults.watch(|| read(8)),
        "beyond the file in a callback" => faults.watch(|| faults.watch_reads(|| read(own))),
        "wild pointer in a callback" => faults.watch(|| faults.watch_reads(|| read(8))),
        "beyond another file" => faults.watch(|| read(other)),
        "wild pointer afterwards" => read(8),
        _ => recurse(),
    };
}

fn map_empty_file() -> usize {
    let file = tempfile::tempfile().expect("a file");
    let (access, sharing) = (libc::PROT_READ, libc::MAP_SHARED);
    // SAFETY: the system chooses the address.
    let map = unsafe { libc::mmap(ptr::null_mut(), 1, access, sharing, file.as_raw_fd(), 0) };
    assert_ne!(map, libc::MAP_FAILED);
    map.expose_provenance()
}

fn read(address: usize) -> u8 {
    // SAFETY: none. The process is meant to crash.
    unsafe { ptr::with_exposed_provenance::<u8>(address).read_volatile() }
}

fn recurse() -> u8 {
    let frame = black_box([0; 1024]);
    if black_box(true) {
        recurse() + frame[0]
    } else {
        0
    }
}
