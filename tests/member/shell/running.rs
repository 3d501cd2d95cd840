//! A command that runs while a test reads its outputs and sends it signals.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader, Lines};
use tokio::process::{Child, ChildStderr, ChildStdout, Command};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(180);

/// A command that runs in a process group of its own, as a terminal's job does.
pub struct Running {
    pub child: Child,
    pub output: Lines<BufReader<ChildStdout>>,
    pub errors: Lines<BufReader<ChildStderr>>,
}

impl Running {
    pub fn start(command: &mut Command) -> Running {
        let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.process_group(0).spawn().expect("it starts");
        Running {
            output: BufReader::new(child.stdout.take().expect("it is piped")).lines(),
            errors: BufReader::new(child.stderr.take().expect("it is piped")).lines(),
            child,
        }
    }

    pub fn pid(&self) -> Pid {
        let id = self.child.id().expect("it runs");
        Pid::from_raw(id as i32).expect("it is positive")
    }

    pub fn send(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("it runs");
    }

    pub fn press_ctrl_c(&self) {
        kill_process_group(self.pid(), Signal::INT).expect("it runs");
    }

    pub async fn prints(&mut self, expected: &[&str]) {
        for expected in expected {
            assert_eq!(
                next_line(&mut self.output).await.as_deref(),
                Some(*expected)
            );
        }
    }

    /// Reads the error output up to a line with these words.
    pub async fn reports(&mut self, words: &str) {
        while !next_line(&mut self.errors)
            .await
            .expect(words)
            .contains(words)
        {}
    }

    pub async fn code(&mut self) -> Option<i32> {
        let status = timeout(LIMIT, self.child.wait()).await.expect("it ends");
        status.expect("it has a status").code()
    }
}

pub async fn next_line(lines: &mut Lines<BufReader<impl AsyncRead + Unpin>>) -> Option<String> {
    let line = timeout(LIMIT, lines.next_line()).await;
    line.expect("a line in time").expect("it is text")
}
