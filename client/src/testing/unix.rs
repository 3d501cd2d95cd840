//! Starts and stops a Keystead member for scripts and tests.
//!
//! This file knows only the command line of `keystead serve`. It never sends requests to the
//! member.

use std::ffi::OsString;
use std::fs::{File, OpenOptions, Permissions};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

use super::client_urls::chosen_url;
use super::options::{ServerOptions, StartError};
use super::program::find;
use crate::platform::public::RegisteredDescriptor;

/// How long a stopping member may take before it is killed. It finishes running calls for two
/// seconds, then flushes its data.
const STOP_LIMIT: Duration = Duration::from_secs(20);
/// How often to check whether a starting member has exited.
const START_CHECK: Duration = Duration::from_millis(50);
const STOP_CHECK: Duration = Duration::from_millis(5);
/// Limits the disk space that a temporary member allocates: about 90 MB instead of 330 MB.
const TEMPORARY: [&str; 2] = [
    "--wal-segment-bytes=8388608",
    "--unflushed-limit-bytes=33554432",
];
/// The path of a Unix socket may have at most 107 bytes, and 103 on macOS.
const LONGEST_DIRECTORY: usize = 80;

/// The ports, the directory and the process of a member. Dropping it kills the process.
#[derive(Debug)]
pub struct Launcher {
    // Dropped first: the member must not write into a directory that is being deleted.
    process: Option<Process>,
    endpoint: String,
    /// The port of `endpoint`, unless the arguments have chosen one.
    client: ReservedPort,
    peer: ReservedPort,
    data: PathBuf,
    log: File,
    run: TempDir,
}

impl Launcher {
    /// Reserves ports and a directory. Starts nothing.
    pub fn new(options: &ServerOptions) -> io::Result<Launcher> {
        let parent = std::env::temp_dir();
        let parent = match parent.as_os_str().len() < LONGEST_DIRECTORY {
            true => parent,
            false => "/tmp".into(),
        };
        let run = tempfile::Builder::new()
            .prefix("keystead-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)?;
        let log = run.path().join("log");
        let log = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(log)?;
        let (client, directory) = (ReservedPort::new()?, options.directory.clone());
        Ok(Launcher {
            process: None,
            endpoint: chosen_url(&options.arguments)?.unwrap_or_else(|| url(client.port)),
            client,
            peer: ReservedPort::new()?,
            data: directory.unwrap_or_else(|| run.path().join("data")),
            log,
            run,
        })
    }

    /// Starts the member unless it is running, and returns when it serves clients. Calls
    /// `interrupted` about every 50 ms.
    pub fn start(
        &mut self,
        options: &ServerOptions,
        interrupted: impl FnMut() -> bool,
    ) -> Result<(), StartError> {
        if self.pid().is_some() {
            return Ok(());
        }
        let program = find(options.binary.as_deref(), options.packaged.as_deref());
        let program = program.map_err(StartError::NoProgram)?;
        self.run(&program, options, interrupted)
            .inspect_err(|_| self.kill())
    }

    /// Stops the member and waits until it has exited.
    pub fn stop(&mut self) {
        self.end(Signal::TERM);
    }

    /// Kills the member and waits until it has exited.
    pub fn kill(&mut self) {
        self.end(Signal::KILL);
    }

    /// The client URL.
    pub fn endpoint(&self) -> String {
        self.endpoint.clone()
    }

    /// The data directory.
    pub fn directory(&self) -> &Path {
        &self.data
    }

    /// The process id; `None` if the member is not running.
    pub fn pid(&mut self) -> Option<u32> {
        let child = &mut self.process.as_mut()?.child;
        matches!(child.try_wait(), Ok(None)).then(|| child.id())
    }

    /// The log of all starts.
    pub fn log(&self) -> String {
        read(&self.log)
    }

    /// Starts the process and waits until it reports that it is ready, with systemd's notify
    /// protocol.
    fn run(
        &mut self,
        program: &Path,
        options: &ServerOptions,
        mut interrupted: impl FnMut() -> bool,
    ) -> Result<(), StartError> {
        self.end(Signal::KILL);
        let notify = self.run.path().join("notify");
        // It is there after an earlier start.
        let _ = std::fs::remove_file(&notify);
        let ready = UnixDatagram::bind(&notify)?;
        ready.set_read_timeout(Some(START_CHECK))?;
        let began = Instant::now();
        let mut command = self.command(program, options)?;
        let process = Process::start(command.env("NOTIFY_SOCKET", &notify))?;
        let process = self.process.insert(process);
        let failed = loop {
            if says_ready(&ready) {
                return Ok(());
            }
            if let Some(status) = process.child.try_wait()? {
                break format!("ended with {} instead of serving", code(status));
            }
            if began.elapsed() > options.start_timeout {
                let seconds = options.start_timeout.as_secs_f64();
                break format!("does not serve after {seconds} s");
            }
            if interrupted() {
                return Err(StartError::Interrupted);
            }
        };
        Err(StartError::Failed {
            reason: format!("{} {failed}", program.display()),
            log: read(&self.log),
        })
    }

    fn command(&self, program: &Path, options: &ServerOptions) -> io::Result<Command> {
        // The path of a Unix socket cannot be advertised.
        let client = match self.endpoint.starts_with("unix") {
            true => url(self.client.port),
            false => self.endpoint(),
        };
        let peer = url(self.peer.port);
        let mut command = Command::new(program);
        if program.file_name().is_none_or(|name| name != "etcd") {
            command.args(["serve", "--stop-with-stdin"]);
            if options.directory.is_none() {
                command.args(TEMPORARY);
            }
        }
        let mut data = OsString::from("--data-dir=");
        data.push(&self.data);
        command
            .arg(data)
            .arg(format!("--listen-client-urls={client}"))
            .arg(format!("--advertise-client-urls={client}"))
            .arg(format!("--listen-peer-urls={peer}"))
            .arg(format!("--initial-advertise-peer-urls={peer}"))
            .arg(format!("--initial-cluster=default={peer}"))
            .args(&options.arguments)
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| !sets_a_flag(name)))
            .envs(options.environment.iter().cloned())
            // The member stops when its standard input closes. The system closes it when this
            // process ends for any reason.
            .stdin(Stdio::piped())
            .stdout(self.log.try_clone()?)
            .stderr(self.log.try_clone()?)
            // Ctrl-C in the terminal must reach only this process, which then stops the member.
            .process_group(0);
        Ok(command)
    }

    fn end(&mut self, how: Signal) {
        if let Some(process) = self.process.take() {
            process.end(how);
        }
    }
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

fn sets_a_flag(name: &OsString) -> bool {
    name.as_encoded_bytes().starts_with(b"ETCD_")
}

fn read(log: &File) -> String {
    let length = log.metadata().map_or(0, |about| about.len());
    let mut text = vec![0; usize::try_from(length).unwrap_or(0)];
    let read = log.read_at(&mut text, 0).unwrap_or(0);
    text.truncate(read);
    String::from_utf8_lossy(&text).into_owned()
}

/// The exit code, or the negative number of the signal that ended the process.
fn code(status: ExitStatus) -> i32 {
    status
        .code()
        .unwrap_or_else(|| -status.signal().unwrap_or_default())
}

/// Whether the member reported within a moment that it is ready.
fn says_ready(ready: &UnixDatagram) -> bool {
    let mut message = [0; 4096];
    let read = ready.recv(&mut message).unwrap_or(0);
    let mut lines = message[..read].split(|&byte| byte == b'\n');
    lines.any(|line| line == b"READY=1")
}

/// A member's process. Dropping it kills the process.
#[derive(Debug)]
struct Process {
    /// Closes a forked child's copy of the standard input, which would keep the member running.
    stdin: Option<RegisteredDescriptor>,
    child: Child,
}

impl Process {
    fn start(command: &mut Command) -> io::Result<Process> {
        let child = command.spawn()?;
        Ok(Process {
            stdin: child.stdin.as_ref().map(RegisteredDescriptor::new),
            child,
        })
    }

    fn end(mut self, how: Signal) {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        if let Some(pid) = pid {
            // The process may have exited. Its id is not reused before it was waited for.
            let _ = kill_process(pid, how);
        }
        let began = Instant::now();
        while matches!(self.child.try_wait(), Ok(None)) && began.elapsed() < STOP_LIMIT {
            sleep(STOP_CHECK);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // `wait` closes the standard input, and the program may then reuse its number.
        self.stdin = None;
        // Both fail only if the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A free port. Its socket is bound but never listens, so the system gives the port to no other
/// program that asks for any free port.
#[derive(Debug)]
struct ReservedPort {
    port: u16,
    _in_child: RegisteredDescriptor,
    _socket: Socket,
}

impl ReservedPort {
    fn new() -> io::Result<ReservedPort> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        // The member sets this option too, so it can listen on the reserved port.
        socket.set_reuse_address(true)?;
        // On macOS the option lets two sockets share a port only if their addresses differ.
        let address = match cfg!(target_os = "linux") {
            true => Ipv4Addr::LOCALHOST,
            false => Ipv4Addr::UNSPECIFIED,
        };
        let any = SocketAddr::V4(SocketAddrV4::new(address, 0));
        socket.bind(&any.into())?;
        let address = socket.local_addr()?.as_socket_ipv4();
        Ok(ReservedPort {
            port: address.map_or(0, |address| address.port()),
            _in_child: RegisteredDescriptor::new(&socket),
            _socket: socket,
        })
    }
}
