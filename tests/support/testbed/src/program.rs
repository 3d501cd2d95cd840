//! Runs a program to its end, within a time limit.

use std::io::{Read as _, Seek as _};
use std::process::{Command, Output, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Long enough for a busy machine. The command line's own limits are raised to half of it.
const LIMIT: Duration = Duration::from_secs(120);

/// Like [`Command::output`], but kills a program that does not end, and fails the test. Blocks.
pub fn output_of(command: &mut Command) -> Output {
    let files = [(); 2].map(|()| tempfile::tempfile().expect("a temporary file"));
    let shared = |at: usize| files[at].try_clone().expect("a descriptor");
    command.env(
        "ETCDCTL_COMMAND_TIMEOUT",
        format!("{}s", LIMIT.as_secs() / 2),
    );
    command
        .stdin(Stdio::null())
        .stdout(shared(0))
        .stderr(shared(1));
    let mut child = command.spawn().expect("the program starts");
    let began = Instant::now();
    while child.try_wait().expect("its status").is_none() && began.elapsed() < LIMIT {
        sleep(Duration::from_millis(5));
    }
    // This does nothing to a program that has ended.
    child.kill().expect("it can be killed");
    let status = child.wait().expect("its status");
    let [stdout, stderr] = files.map(|mut file| {
        let mut bytes = Vec::new();
        file.rewind().expect("a file");
        file.read_to_end(&mut bytes).expect("its output");
        bytes
    });
    let output = Output {
        status,
        stdout,
        stderr,
    };
    assert!(
        began.elapsed() < LIMIT,
        "{command:?} did not end: {output:?}"
    );
    output
}
