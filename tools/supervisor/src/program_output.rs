//! Forwards the output of a child process to this process's output, and keeps its tail, which
//! `once` records.
//!
//! A slow reader receives everything that the child wrote. A daemon that the child left behind may
//! keep the pipes open indefinitely, so forwarding does not wait for them to close.

use std::fs::File;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{ioctl_fionread, retry_on_intr};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::signals::StopSignals;

/// How much of the output is kept for the client, which records the last 4 KiB.
const TAIL_BYTES: usize = 8192;

/// How long other processes may still write to the pipes after the program has ended.
const LINGER: Duration = Duration::from_secs(1);

/// Forwards a child process's stdout and stderr, each on its own thread.
pub struct ProgramOutput {
    tail: Arc<Mutex<Vec<u8>>>,
    /// Closing it tells the threads to end after the bytes that are in the pipes.
    stop: PipeWriter,
    /// Each thread sends its failure, if any, and closes its sender when it ends.
    failures: mpsc::Receiver<io::Error>,
}

impl ProgramOutput {
    /// Connects the outputs of `command` to pipes. The pipes close only after `command` is dropped.
    ///
    /// # Errors
    /// The pipes or the threads could not be created.
    pub fn of(command: &mut Command) -> io::Result<ProgramOutput> {
        let tail: Arc<Mutex<Vec<u8>>> = Arc::default();
        let (stopped, stop) = io::pipe()?;
        let (failed, failures) = mpsc::channel(1);
        let pipe_to = |to: BorrowedFd<'_>| {
            let (from, writer) = io::pipe()?;
            let (stopped, failed) = (stopped.try_clone()?, failed.clone());
            let mut tee = Tee {
                to: to.try_clone_to_owned()?.into(),
                tail: tail.clone(),
                failure: None,
            };
            let spawned = thread::Builder::new().spawn(move || {
                let copied = copy(from, &mut tee, &stopped);
                let failure = copied.err().or(tee.failure);
                if let Some(failure) = failure.filter(|it| it.kind() != ErrorKind::BrokenPipe) {
                    // One failure is enough.
                    let _ = failed.try_send(failure);
                }
            });
            spawned.map_err(no_thread)?;
            io::Result::Ok(writer)
        };
        command.stdout(pipe_to(io::stdout().as_fd())?);
        command.stderr(pipe_to(io::stderr().as_fd())?);
        Ok(ProgramOutput {
            tail,
            stop,
            failures,
        })
    }

    /// Waits until the output of a child that has exited is forwarded. Returns the tail of the
    /// output, and the error if part of it was lost. A reader that closes its pipe is not an error.
    /// A stop signal, now or before, ends the wait for a slow reader, with the error `Interrupted`.
    pub async fn finish(
        mut self,
        signals: &mut StopSignals,
        was_asked_to_stop: bool,
    ) -> (Vec<u8>, Option<io::Error>) {
        let mut failure = None;
        let mut copied = async || {
            while let Some(error) = self.failures.recv().await {
                failure = Some(error);
            }
        };
        if timeout(LINGER, copied()).await.is_err() {
            drop(self.stop);
            let must_stop = async {
                match was_asked_to_stop {
                    true => sleep(LINGER).await,
                    false => signals.next().await,
                }
            };
            tokio::select! {
                () = copied() => {}
                () = must_stop => failure = Some(ErrorKind::Interrupted.into()),
            }
        }
        let mut tail = self.tail.lock().unwrap_or_else(PoisonError::into_inner);
        (std::mem::take(&mut tail), failure)
    }
}

/// Linux refuses threads to a process whose children belong to another PID namespace.
fn no_thread(error: io::Error) -> io::Error {
    let advice = match error.kind() {
        ErrorKind::InvalidInput => "; `unshare --pid` needs `--fork`",
        _ => "",
    };
    io::Error::other(format!(
        "cannot start a thread for the program's output: {error}{advice}"
    ))
}

/// Copies until the pipe `from` or the pipe `stopped` ends. Then it closes `from`, so that a
/// program whose reader has gone gets SIGPIPE, as in a shell.
fn copy(from: PipeReader, to: &mut impl Write, stopped: &PipeReader) -> io::Result<()> {
    loop {
        let mut pipes = [&from, stopped].map(|pipe| PollFd::new(pipe, PollFlags::IN));
        retry_on_intr(|| poll(&mut pipes, None))?;
        let waiting_bytes = ioctl_fionread(&from)?;
        io::copy(&mut (&from).take(waiting_bytes), to)?;
        // A pipe that is ready and empty has ended.
        if waiting_bytes == 0 || !pipes[1].revents().is_empty() {
            return Ok(());
        }
    }
}

/// Writes to `to` and keeps the end of what was written.
struct Tee {
    to: File,
    tail: Arc<Mutex<Vec<u8>>>,
    /// A failed write that does not stop the program, such as one to a full disk.
    failure: Option<io::Error>,
}

impl Write for Tee {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        let mut tail = self.tail.lock().unwrap_or_else(PoisonError::into_inner);
        tail.extend_from_slice(part);
        let excess = tail.len().saturating_sub(TAIL_BYTES);
        tail.drain(..excess);
        drop(tail);
        match write_all(&self.to, part) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Err(error),
            Err(error) => self.failure = Some(error),
            Ok(()) => {}
        }
        Ok(part.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Like [`Write::write_all`], but also waits for an output that another process made non-blocking.
fn write_all(mut to: &File, mut part: &[u8]) -> io::Result<()> {
    while !part.is_empty() {
        match to.write(part) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => part = &part[written..],
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                retry_on_intr(|| poll(&mut [PollFd::new(to, PollFlags::OUT)], None))?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
