//! The testbed for suites in other languages. `testbed.py`, `testbed.js` and
//! `tests/checkers/robustness` drive `serve`; shell, C and the JVM use `run`. They find this
//! program through `KEYSTEAD_TESTBED`, or else in `target/debug`. Members run `KEYSTEAD_BIN`, or
//! else the `keystead` in this program's directory.
//!
//! # `run [--etcd] [--members N] [--reference] -- COMMAND...`
//!
//! Runs a command against a new cluster and returns its exit status, or 77 if etcd is not
//! installed. The command gets:
//!
//! | Environment variable | Value |
//! |---|---|
//! | `ETCDCTL_ENDPOINTS` | `HOST:PORT` of each member. Not set with `--reference` or `--members 0`. |
//! | `KEYSTEAD_PROFILE` | With `--reference`: the profile of the user `app`, who may use the keys below `app/`. |
//! | `KEYSTEAD_DEPLOYMENT` | With `--reference`: the directory of `keystead init`, which contains the profile `admin`. |
//! | `KEYSTEAD_FREE_PORT` | The first of 15 consecutive ports that are reserved for the command. |
//!
//! # `serve`
//!
//! Reads one JSON request per line from stdin, such as `{"id": 1, "op": "ports", "count": 3}`, and
//! writes `{"id": 1, "result": 12001}` or `{"id": 1, "error": "..."}` to stdout. Requests run
//! concurrently, so responses may arrive in any order. At the end of stdin it kills all members,
//! deletes their directories and releases its ports.
//!
//! | `op` | Fields (`?`: optional) | Effect and result |
//! |---|---|---|
//! | `ports` | `count` | Reserves up to 15 consecutive ports, and returns the first. |
//! | `cluster` | `names`, `etcd?`, `https?` | Prepares a cluster without starting it. Returns `handle`, `name`, `endpoint`, `peer_url`, `data` and `log` for each member. |
//! | `start` | `handle`, `binary?`, `flags?`, `environment?` | Starts a member unless it runs, and returns its pid. The flags override the testbed's. Flags and environment apply to this start only. |
//! | `ready` | `handle` | Waits until a member serves a linearizable read without TLS. Fails with its log if it exits. |
//! | `kill`, `pause`, `resume` | `handle` | Sends SIGKILL, SIGSTOP or SIGCONT, and waits for the effect. |
//! | `poll` | `handle` | Returns the exit code (negative for a signal) of a member that has exited by itself, or else `null`. |
//! | `deployment` | `members` | Starts the reference deployment. Returns `handle`, `directory` and `endpoints`. |
//! | `relay` | `target`, `address?` | Starts a TCP relay to `IP:PORT`. Returns `handle` and `address`. |
//! | `balance` | `handle`, `targets` | Forwards each new connection to a random target. |
//! | `link` | `handle`, `link` | Sets both directions to a [`Link`](keystead_testbed::Link): `open`, `hold`, `discard`, `refuse`, `{"throttle": 1000}` or `{"slow": {"secs": 0, "nanos": 1000}}`. |
//! | `stall` | `handle`, `stalled` | Holds back all bytes, whatever the link is, or stops doing so. |
//! | `retarget` | `handle`, `target` | Breaks all connections, and forwards new ones to `target`. |
//! | `trap` | `handle`, `trap`, `patterns`, `unless` | Arms a [`Trap`](keystead_testbed::Trap), `request` or `response`, for bytes at which one of `patterns` begins and none of `unless`. A pattern is an array of bytes, with `null` for any byte. |
//! | `heal` | `handle` | Opens the link, ends a stall, disarms the trap and releases the trapped connections. |
//! | `inspect` | `handle` | Returns `has_sprung` and `is_healthy` of a relay. |
//! | `network` | `relays`, `targets`, and `pids` or `members` | Starts a [`Network`](keystead_testbed::Network) between running processes, or between members that may restart, and returns its handle. |
//! | `isolate` | `handle`, `member`, `link` | Sets all links of the network's member with this index. |
//! | `route` | `handle`, `from`, `to`, `link` | Sets the network's link from one member to another. |
//! | `lossy_disk` | | Mounts a disk that can lose unsynced data. Returns `handle` and `data`, a path for `--data-dir`; or `null` after it has reported a skip. |
//! | `cut_power` | `handle`, `seed` | Discards a random part of a lossy disk's unsynced data. Its member must be dead. |
//! | `slow_syncs` | `handle`, `delay_ms` | Delays every sync of a lossy disk. |
//! | `small_disk` | `size_mib` | Mounts a disk that a test can fill. Returns the same as `lossy_disk`. |
//! | `close` | `handle` | Removes a member, a deployment, a relay, a network or a disk. Close a member before its disk. |

mod run;
mod serve;

use std::process::ExitCode;

use clap::Parser;
use tokio::runtime::Builder;

/// Starts clusters and relays for tests
#[derive(Parser)]
enum Arguments {
    /// Runs a command against a new cluster, and returns its exit status
    Run(run::Options),
    /// Executes JSON requests from stdin until it ends
    Serve,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    let runtime = runtime.expect("a runtime");
    match arguments {
        Arguments::Run(options) => runtime.block_on(run::run(options)),
        Arguments::Serve => {
            serve::serve(runtime.handle());
            ExitCode::SUCCESS
        }
    }
}
