//! The binary `keystead`. `keystead serve` runs a member, and all other commands are those of
//! etcdctl. Called as `etcd`, the program is `keystead serve`; called as `etcdctl`, it prints what
//! etcdctl prints.

mod child;
mod command_error;
mod command_line;
mod commands;
mod context;
mod duration;
mod global_options;
mod go_format;
mod help;
mod output;
mod pflag;
mod program_output;
mod progress_bar;
mod serve;
mod version;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    let called = args.first().map(Path::new).and_then(Path::file_name);
    let rest = |from: usize| {
        let args = args.iter().skip(from);
        args.map(|arg| arg.to_string_lossy().into_owned())
    };
    if called.is_some_and(|name| name == "etcd") {
        return serve::main("etcd", rest(1));
    }
    if args.get(1).is_some_and(|arg| arg == "serve") {
        return serve::main("keystead serve", rest(2));
    }
    let program = match called {
        Some(name) if name == "etcdctl" => "etcdctl",
        _ => "keystead",
    };
    if args
        .get(1)
        .is_some_and(|arg| arg == "--version" || arg == "-version")
    {
        // Scripts ask etcd for its version like this.
        return output::print(version::text(None).as_bytes());
    }
    command_line::run(program, args)
}
