//! Counts the system calls of the server's binary with strace.

use std::io;
use std::net::SocketAddr;
use std::process::Command;

use keystead_tests::{Kind, Process, Server};
use tempfile::NamedTempFile;

use crate::meter::{Count, Meter};

/// The shards do not depend on the machine's cores. Heartbeats are rare, and requests outlast a
/// stall of the machine.
const FLAGS: [&str; 3] = [
    "--shards=2",
    "--heartbeat-interval=5000",
    "--election-timeout=50000",
];
/// The calls with which threads sleep and wake each other. `write` signals an eventfd; sockets and
/// the log use others.
const WAKE_UPS: [&str; 5] = ["epoll_pwait", "epoll_wait", "futex", "sched_yield", "write"];
/// These depend on the C library's allocator, and on whether the machine's clock can be read
/// without the kernel.
const IGNORED: &str = "trace=!%memory,clock_gettime";

/// A member that runs under strace.
pub struct SystemCalls {
    _strace: Process,
    server: Server,
    trace: NamedTempFile,
}

impl SystemCalls {
    /// Returns `None` if strace does not work here.
    pub async fn start() -> Option<Self> {
        let trial = Command::new("strace").args(["-f", "true"]).output();
        if !trial.as_ref().is_ok_and(|output| output.status.success()) {
            keystead_tests::skip(match trial {
                Ok(_) => "the tests may not trace a process",
                Err(_) => "strace is not installed",
            });
            return None;
        }
        let mut server = Server::prepare(Kind::Keystead, &FLAGS, &[])?;
        let trace = NamedTempFile::new().expect("a temporary file");
        let path = trace.path().display().to_string();
        let member = server.command_line();
        let mut arguments = vec!["-f", "-e", IGNORED, "-e", "raw=all", "-o", &path];
        // Otherwise the member would outlive strace.
        arguments.extend(["setpriv", "--pdeathsig", "KILL"]);
        arguments.extend(member.iter().map(String::as_str));
        let strace = Process::start("strace", &arguments);
        server.response_or_end().await.expect("the member starts");
        Some(Self {
            _strace: strace,
            server,
            trace,
        })
    }
}

impl Meter for SystemCalls {
    const FIGURES: [&str; 2] = ["I/O", "wake-ups"];
    const IDLE_PER_SEC: [f64; 2] = [40.0, 150.0];

    fn address(&self) -> SocketAddr {
        self.server.address()
    }

    /// strace writes the start of a call before the call runs, so the file has all that led to a
    /// response.
    fn take(&mut self) -> [Count; 2] {
        let added = io::read_to_string(&mut self.trace).expect("the trace is readable");
        let mut counts = [Count::default(), Count::default()];
        for name in added.lines().filter_map(started_call) {
            let count = &mut counts[usize::from(WAKE_UPS.contains(&name))];
            count.total += 1;
            *count.parts.entry(name.to_owned()).or_default() += 1;
        }
        counts
    }
}

/// The name in a line such as `71 futex(0x55d0, 0x81 <unfinished ...>`, but not in
/// `71 <... futex resumed>) = 0`.
fn started_call(line: &str) -> Option<&str> {
    let (thread, call) = line.split_once(' ')?;
    thread.parse::<u32>().ok()?;
    let (name, _) = call.trim_start().split_once('(')?;
    (!name.contains(' ')).then_some(name)
}
