//! `watch`: prints every change of a key or range, and can run a command for each. With `-i` it
//! reads commands from the standard input, which start watches and request progress.

use std::ffi::OsString;
use std::io::{BufRead, stdin};
use std::os::unix::ffi::OsStringExt;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use clap::{Args, CommandFactory, FromArgMatches, Parser};
use keystead_client::bytes::Bytes;
use keystead_client::{
    self as client, Error, Event, EventKind, Header, KeyRange, Kind, Notice, Range, ResetCause,
    Watcher,
};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::go_format::{quote, split_words, trim_line};
use crate::output::Format;
use crate::output::response::{Changes, Response};
use crate::pflag::with_pflag_rules;
use crate::revision_or_time::RevisionOrTime;
use crate::terminal::report;

const ARGUMENTS: &str = "bad number of arguments";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const RESTORED: &str = "the cluster was restored from a snapshot: events printed so far may no longer be part of its history";

/// The most input lines that wait to be processed.
const MAX_QUEUED_LINES: usize = 64;
/// How long to wait until a watch has reached the newest revision. A server may respond to a
/// progress request only after the stream was silent for a while.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(15);
/// How often to check the progress of a watch.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(20);

/// Prints every change of a key or a range of keys
#[derive(Args)]
#[command(after_help = "\
ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END can replace the arguments. If a command is given, it runs once for every change, one at
a time, with ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE set. With -i, a line such as
`watch KEY --prefix` starts a watch, and `progress` prints the revision that all watches have reached.

Example: keystead watch config/ --prefix --rev 1 -- sh -c 'echo $ETCD_WATCH_KEY'")]
pub struct Watch {
    /// The key, and the end of the range (not included)
    #[arg(value_names = ["KEY", "RANGE_END"], num_args = 0..)]
    args: Vec<OsString>,
    /// Command to run for every change
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
    /// Read commands from the standard input
    #[arg(long, short)]
    interactive: bool,
    /// Watch all keys with this prefix
    #[arg(long)]
    prefix: bool,
    /// First revision or time to print. 0 prints only new changes
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    rev: RevisionOrTime,
    /// Also print the previous value of the key
    #[arg(long)]
    prev_kv: bool,
    /// Print progress notifications while nothing changes
    #[arg(long)]
    progress_notify: bool,
}

impl Watch {
    pub async fn run(self, context: Context) -> Result<()> {
        let variables = Variables::read()?;
        let context = Arc::new(context);
        if self.interactive {
            return run_interactively(context, variables).await;
        }
        if self.program.is_empty() && std::env::args_os().any(|arg| arg == "--") {
            let message = format!("{ARGUMENTS} (found separator --, but no commands)");
            return Err(CommandError::arguments(message));
        }
        let watch = self.watch(&context, &variables).await?;
        let began = async {
            context.connect().await?;
            context.client.watch(watch.clone()).await
        };
        match began.await {
            Ok(watcher) => follow(&context, &watch.keys, &watcher, &self.program).await?,
            Err(error) if error.kind == Kind::Unavailable => {
                return Err(CommandError::from(error).exit(Exit::BadConnection));
            }
            Err(error) => print_canceled(&error),
        }
        let message = "watch is canceled by the server";
        Err(CommandError::new(Exit::Interrupted, message))
    }

    /// Builds the request.
    ///
    /// # Errors
    /// The arguments and the environment variables contradict each other.
    async fn watch(&self, context: &Context, variables: &Variables) -> Result<client::Watch> {
        let args: Vec<Bytes> = match &variables.key {
            Some(_) if !self.args.is_empty() => {
                let message = format!("{ARGUMENTS} (found conflicting environment key)");
                return Err(CommandError::arguments(message));
            }
            Some(key) => [key].into_iter().chain(&variables.end).cloned().collect(),
            None => self.args.iter().map(|arg| bytes(arg)).collect(),
        };
        let keys = match &args[..] {
            [key] if self.prefix => KeyRange::prefix(key.clone()),
            [key] => KeyRange::key(key.clone()),
            [_, _] if self.prefix => {
                return Err(CommandError::arguments(
                    "`range_end` and `--prefix` are mutually exclusive",
                ));
            }
            [key, end] => KeyRange::between(key.clone(), end.clone()),
            _ => return Err(CommandError::arguments(ARGUMENTS)),
        };
        Ok(client::Watch {
            start_revision: self.rev.first(&context.client, false).await?.max(0),
            prev_kv: self.prev_kv,
            progress: self.progress_notify,
            ..client::Watch::new(keys)
        })
    }
}

/// The environment variables that can replace the arguments.
#[derive(Default)]
struct Variables {
    key: Option<Bytes>,
    end: Option<Bytes>,
}

impl Variables {
    fn read() -> Result<Variables> {
        let variable = |name| {
            let value = std::env::var_os(name).filter(|value| !value.is_empty());
            value.map(|value| bytes(&value))
        };
        let key = variable("ETCDCTL_WATCH_KEY");
        let end = variable("ETCDCTL_WATCH_RANGE_END");
        match &end {
            Some(end) if key.is_none() => {
                let end = quote(end);
                let message =
                    format!("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={end}");
                Err(CommandError::arguments(message))
            }
            _ => Ok(Variables { key, end }),
        }
    }
}

/// Prints the changes of a watch until it ends.
async fn follow(
    context: &Context,
    keys: &KeyRange,
    watcher: &Watcher,
    program: &[OsString],
) -> Result<()> {
    let mut header = header(context, keys).await?;
    loop {
        let notice = match watcher.next().await {
            Ok(Some(notice)) => notice,
            Ok(None) => return Ok(()),
            Err(error) => {
                print_canceled(&error);
                return Ok(());
            }
        };
        match notice {
            Notice::Events {
                revision, events, ..
            } => {
                header.revision = revision;
                let changes = Changes {
                    header,
                    events,
                    ..Changes::default()
                };
                context.print(&Response::Watch(&changes))?;
                for event in changes.events.iter().filter(|_| !program.is_empty()) {
                    run(program, revision, event).await?;
                }
            }
            Notice::Progress { revision } => {
                header.revision = revision;
                print_progress(context, header)?;
            }
            Notice::Disconnected { error } => {
                let why = error.message;
                anstream::eprintln!(
                    "the watch lost its connection ({why}) and will resume by itself"
                );
            }
            Notice::Resumed { .. } => {
                // The watch may be on another member now. If the header cannot be read, keep the
                // old one.
                header = self::header(context, keys).await.unwrap_or(header);
            }
            Notice::Reset { cause, .. } | Notice::Diff { cause, .. } => {
                return end_without_history(context, header, cause);
            }
            _ => {}
        }
    }
}

fn print_progress(context: &Context, header: Header) -> Result<()> {
    let line = format!("progress notify: {}", header.revision);
    context.printer.etcdctl_line(&line)?;
    let changes = Changes {
        header,
        ..Changes::default()
    };
    context.print(&Response::Watch(&changes))
}

/// Ends a watch whose history is no longer available, as etcdctl does: the missing changes cannot
/// be printed.
fn end_without_history(context: &Context, header: Header, cause: ResetCause) -> Result<()> {
    let (why, compact_revision) = match cause {
        ResetCause::Compacted { revision } => (COMPACTED, revision),
        ResetCause::Restored | ResetCause::Begun => (RESTORED, 0),
    };
    report(&format!("watch was canceled ({why})"));
    let changes = Changes {
        // etcd sends revision 0 in this response.
        header: Header {
            revision: 0,
            ..header
        },
        compact_revision,
        cancelled: true,
        ..Changes::default()
    };
    context.print(&Response::Watch(&changes))
}

fn print_canceled(error: &Error) {
    report(&format!("watch was canceled ({})", error.message));
}

/// Reads a header for the output formats that print one. Anyone who may watch the keys may also
/// read them.
async fn header(context: &Context, keys: &KeyRange) -> Result<Header> {
    if context.printer.format == Format::Simple {
        return Ok(Header::default());
    }
    let read = Range {
        limit: 1,
        keys_only: true,
        serializable: true,
        ..Range::new(keys.clone())
    };
    Ok(context.client.range(read).await?.header)
}

/// Runs the program for one change and waits for it. Until then no further changes are printed.
async fn run(program: &[OsString], revision: i64, event: &Event) -> Result<()> {
    let kind = match event.kind {
        EventKind::Put => "PUT",
        EventKind::Delete => "DELETE",
    };
    let mut command = Command::new(&program[0]);
    command
        .args(&program[1..])
        .env("ETCD_WATCH_REVISION", revision.to_string())
        .env("ETCD_WATCH_EVENT_TYPE", quote(kind.as_bytes()))
        .env("ETCD_WATCH_KEY", quote(&event.kv.key))
        .env("ETCD_WATCH_VALUE", quote(&event.kv.value))
        .stdin(Stdio::null());
    let ran = spawn_blocking(move || command.status()).await;
    let why = match ran.map_err(std::io::Error::other).flatten() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    anstream::eprintln!("command {program:?} error ({why})");
    Err(CommandError::already_reported())
}

/// A line that starts a watch.
#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct Line {
    #[command(flatten)]
    watch: Watch,
}

/// Reads commands from the standard input and runs them.
async fn run_interactively(context: Arc<Context>, variables: Variables) -> Result<()> {
    let mut lines = input_lines();
    let mut running = Vec::new();
    while let Some(line) = lines.recv().await {
        let line = match line {
            Ok(line) if line.ends_with(b"\n") => line,
            Ok(_) => break,
            Err(error) => {
                let message = format!("error reading watch request line: {error}");
                return Err(CommandError::new(Exit::InvalidInput, message));
            }
        };
        let line = trim_line(&line);
        let args = split_words(line).unwrap_or_default();
        let line = String::from_utf8_lossy(line);
        match args.split_first() {
            Some((first, rest)) if first == b"watch" => {
                match begin(&context, &variables, rest).await {
                    Ok(watcher) => running.push(watcher),
                    Err(why) => anstream::eprintln!("Invalid command {line} ({why})"),
                }
            }
            Some((first, [])) if first == b"progress" => {
                for (keys, watcher) in &running {
                    progress(&context, keys, watcher).await?;
                }
            }
            _ => anstream::eprintln!("Invalid command {line} (watch and progress supported)"),
        }
    }
    let message = "error reading watch request line: EOF";
    Err(CommandError::new(Exit::InvalidInput, message))
}

/// Returns the lines of the standard input, with their line ends. Keys may contain any bytes.
fn input_lines() -> mpsc::Receiver<std::io::Result<Vec<u8>>> {
    let (lines, read) = mpsc::channel(MAX_QUEUED_LINES);
    // This thread is not joined, because a blocked read cannot be cancelled.
    thread::spawn(move || {
        loop {
            let mut line = Vec::new();
            let read = stdin().lock().read_until(b'\n', &mut line);
            let last = !matches!(read, Ok(1..));
            if lines.blocking_send(read.map(|_| line)).is_err() || last {
                return;
            }
        }
    });
    read
}

/// Starts the watch of an input line and prints its changes in a task of its own.
async fn begin(
    context: &Arc<Context>,
    variables: &Variables,
    args: &[Vec<u8>],
) -> Result<(KeyRange, Arc<Watcher>), String> {
    let args = args.iter().cloned().map(OsString::from_vec);
    let read = with_pflag_rules(Line::command()).try_get_matches_from(args);
    let read = read.and_then(|matches| Line::from_arg_matches(&matches));
    let Line { watch: line } = read.map_err(|error| error.kind().to_string())?;
    let watch = line
        .watch(context, variables)
        .await
        .map_err(|failure| failure.message().to_owned())?;
    let began = context.client.watch(watch.clone()).await;
    let watcher = Arc::new(began.map_err(|error| error.message)?);
    let keys = watch.keys;
    let running = (keys.clone(), watcher.clone());
    let context = context.clone();
    tokio::spawn(async move {
        if let Err(failure) = follow(&context, &keys, &watcher, &line.program).await {
            failure.report(&context.endpoints);
        }
    });
    Ok(running)
}

/// Prints the progress of a watch. Waits first until it has reached the store's newest revision.
async fn progress(context: &Context, keys: &KeyRange, watcher: &Watcher) -> Result<()> {
    let newest = context.client.range(Range {
        limit: 1,
        keys_only: true,
        ..Range::new(keys.clone())
    });
    let mut header = newest.await?.header;
    let deadline = Instant::now() + PROGRESS_TIMEOUT;
    while watcher.lag().revision < header.revision && Instant::now() < deadline {
        sleep(PROGRESS_INTERVAL).await;
    }
    header.revision = watcher.lag().revision;
    print_progress(context, header)
}
