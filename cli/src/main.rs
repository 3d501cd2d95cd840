//! The binary `keystead`. `keystead serve` runs a member, and all other commands are those of
//! etcdctl. Called as `etcd`, the program is `keystead serve`; called as `etcdctl`, it prints what
//! etcdctl prints; called as `etcdutl`, it has the commands of that tool.

mod abbreviations;
mod arguments;
mod command_error;
mod command_groups;
mod command_line;
mod commands;
mod container_pre_stop;
mod context;
mod data_lock;
mod data_owner;
mod error_output;
mod etcdutl;
mod etcdutl_texts;
mod global_options;
mod go_format;
mod help;
mod member_name;
mod option_order;
mod other_sites;
mod output;
mod pflag;
mod progress_bar;
mod revision_or_time;
mod scratch;
mod seconds;
mod serve;
mod service_log;
mod terminal;
mod timestamp;
mod verdict;
mod version;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use keystead_supervisor::{WATCHDOG_NAME, die_of_unhandled_ctrl_c, run_watchdog};

use command_error::{CommandError, Exit};

/// musl's own allocator has one lock for all threads.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The names of etcd's programs, which this one can stand in for.
const ETCD_PROGRAMS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];
/// The commands of `etcd` that run a proxy instead of a member.
const PROXIES: [&str; 2] = ["grpc-proxy", "gateway"];

fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    match args.split_first() {
        Some((name, args)) if name == WATCHDOG_NAME => run_watchdog(args),
        _ => {
            let code = run(args);
            die_of_unhandled_ctrl_c();
            code
        }
    }
}

fn run(mut args: Vec<OsString>) -> ExitCode {
    let program = args.first().and_then(etcd_program).unwrap_or("keystead");
    let rest = |from: usize| {
        let args = args.iter().skip(from);
        args.map(|arg| arg.to_string_lossy().into_owned())
    };
    match (program, rest(1).next().unwrap_or_default().as_str()) {
        ("etcdutl", _) => etcdutl::run(&args),
        (_, proxy) if PROXIES.contains(&proxy) => refuse_proxy(proxy),
        ("etcd", _) => serve::main("etcd", rest(1)),
        // The container image puts `keystead serve` before its arguments, and those for etcd's
        // image begin with a program.
        (_, "serve") if args.get(2).and_then(etcd_program).is_some() => run(args.split_off(2)),
        (_, "serve") => serve::main("keystead serve", rest(2)),
        (_, serve::container_health::COMMAND) => serve::container_health::check(),
        (_, container_pre_stop::COMMAND) => container_pre_stop::run(&args[1..]),
        // Scripts ask etcd for its version like this.
        (_, "--version" | "-version") => output::print(version::text(None).as_bytes()),
        _ => command_line::run(program, args),
    }
}

/// The program of etcd that a path names.
fn etcd_program(path: &OsString) -> Option<&'static str> {
    let name = Path::new(path).file_name()?;
    let is_flag = path.as_encoded_bytes().starts_with(b"-");
    ETCD_PROGRAMS.into_iter().find(|it| name == *it && !is_flag)
}

fn refuse_proxy(proxy: &str) -> ExitCode {
    let message = format!(
        "Keystead has no {proxy}. etcd's own works in front of Keystead: run `etcd {proxy} start` with the binary of an etcd \
         release, and give it Keystead's client URLs as --endpoints"
    );
    CommandError::new(Exit::Error, message).report(&[])
}
