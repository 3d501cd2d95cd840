//! Runs a script against one server and records every request and respond as a line of a
//! transcript. Values that differ between any two servers are masked. A script passes if its
//! transcripts on etcd and Keystead are equal.

use std::fmt::Debug;
use std::future::Future;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use keystead_harness::{build_oracle, may_require_oracle, skip};
use keystead_proto::etcdserverpb::StatusRequest;
use keystead_testbed::{Kind, Server, eventually};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::recording::Recording;
use crate::unary::Unary;
use crate::watch::WatchStream;

/// The time limit of each step of a script.
const STEP_LIMIT: Duration = Duration::from_secs(30);

/// A connection to one server, with the transcript of its calls.
pub struct Session {
    server: Server,
    channel: Channel,
    /// The auth token of the calls.
    token: Option<String>,
    transcript: Vec<String>,
}

impl Session {
    /// Takes ownership of the server, which stops when the session is dropped.
    pub fn new(server: Server) -> Session {
        let channel = server.channel();
        Session {
            server,
            channel,
            token: None,
            transcript: Vec::new(),
        }
    }

    /// The server.
    pub fn server(&mut self) -> &mut Server {
        &mut self.server
    }

    /// The connection that all calls share.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Sets or removes the auth token of later calls.
    pub fn set_token(&mut self, token: Option<String>) {
        self.token = token;
    }

    /// The auth token of the calls.
    pub fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// Calls an RPC and records the response, or the code and text of the error.
    pub async fn call<R: Unary>(&mut self, request: R) -> Result<R::Response, Status> {
        let call = brief(&request);
        let response = request.send_as(self.channel(), self.token.as_deref());
        let response = within(&call, response).await;
        match response {
            Ok(mut response) => {
                R::mask(&mut response);
                self.note(format!("{call}\n    => {}", brief(&response)));
                Ok(response)
            }
            Err(status) => {
                self.refusal(&call, &status);
                Err(status)
            }
        }
    }

    /// Opens a watch stream.
    pub fn watch(&self) -> WatchStream {
        WatchStream::open_as(self.channel(), self.token())
    }

    /// Adds a line to the transcript.
    pub fn note(&mut self, line: impl Into<String>) {
        self.transcript.push(line.into());
    }

    /// The number of lines in the transcript.
    pub fn transcript_len(&self) -> usize {
        self.transcript.len()
    }

    /// Keeps only the first `len` lines of the transcript, so that a step can be repeated.
    pub fn truncate_transcript(&mut self, len: usize) {
        self.transcript.truncate(len);
    }

    /// Removes the transcript and returns it.
    pub fn take_transcript(&mut self) -> Vec<String> {
        std::mem::take(&mut self.transcript)
    }

    /// Records an error that a script got without [`Session::call`].
    pub fn refusal(&mut self, call: &str, status: &Status) {
        self.note(format!("{call}\n    => {}", refusal(status)));
    }
}

/// An error as the transcript shows it: code and text.
fn refusal(status: &Status) -> String {
    // A broken connection can interrupt any part of a response, so only the fact that it broke is
    // recorded.
    let text = if status.code() == Code::Unknown && status.message().contains("transport") {
        "the connection broke"
    } else {
        status.message()
    };
    format!("{:?}: {text}", status.code())
}

/// Shortens long values to their beginning and length.
fn brief(value: &impl Debug) -> String {
    const SHOWN: usize = 4000;
    let text = format!("{value:?}");
    match text.char_indices().nth(SHOWN) {
        Some((cut, _)) => format!("{}… ({} more)", &text[..cut], text.len() - cut),
        None => text,
    }
}

/// Waits for a step within the time limit.
pub(crate) async fn within<T>(what: &str, step: impl Future<Output = T>) -> T {
    tokio::time::timeout(STEP_LIMIT, step)
        .await
        .unwrap_or_else(|_| panic!("no answer within {STEP_LIMIT:?}: {what}"))
}

/// Runs a script on a new etcd and on a new Keystead and compares the transcripts. Without etcd,
/// its recorded transcript takes its place.
///
/// # Panics
/// If the transcripts differ. The message has the first difference and the lines before it.
pub async fn on_both(script: impl AsyncFn(&mut Session)) {
    on_both_with(&[], script).await;
}

/// Like [`on_both`], with additional arguments for both servers.
///
/// # Panics
/// As [`on_both`].
pub async fn on_both_with(arguments: &[&str], script: impl AsyncFn(&mut Session)) {
    run_and_compare(arguments, &|server| Box::pin(transcript(server, &script))).await;
}

/// Not generic, so that it is compiled once instead of for each test.
async fn run_and_compare<'a>(
    arguments: &[&str],
    run: &dyn Fn(Server) -> LocalBoxFuture<'a, Vec<String>>,
) {
    let recording = Recording::next();
    let keystead = async || {
        let server = Server::start(Kind::Keystead, arguments, &[]).await;
        server.expect("only etcd may be missing")
    };
    Kind::Etcd.build().await;
    if !build_oracle().is_some_and(|programs| programs.join("etcd").exists()) {
        let actual = run(keystead().await).await;
        return match recording.filter(Recording::exists) {
            Some(recording) => recording.compare(&actual),
            None => skip("there is neither etcd nor its recorded transcript to compare with"),
        };
    }
    let etcd = Server::start(Kind::Etcd, arguments, &[]).await;
    let (etcd, keystead) = (etcd.expect("it is built"), keystead().await);
    wait_for_storage_version(&etcd).await;
    let (expected, actual) = tokio::join!(run(etcd), run(keystead));
    compare_transcripts(&expected, &actual);
    let recording = recording.inspect(|recording| recording.update(&expected));
    // A test that is not ignored needs its recording, because users run it without etcd.
    if let Some(recording) = recording.filter(|it| it.exists() || !may_require_oracle()) {
        recording.compare(&expected);
    }
}

/// A new etcd 3.6 reports the storage version 3.5 until its version monitor has run.
async fn wait_for_storage_version(etcd: &Server) {
    eventually("etcd's storage version", async || {
        let status = StatusRequest {}.send_as(etcd.channel(), None).await.ok()?;
        (status.storage_version != "3.5.0").then_some(())
    })
    .await;
}

async fn transcript(server: Server, script: &impl AsyncFn(&mut Session)) -> Vec<String> {
    let mut session = Session::new(server);
    script(&mut session).await;
    session.transcript
}

/// Compares the responses of two servers.
///
/// # Panics
/// If they differ. The message has the first difference and the lines before it.
pub fn compare_transcripts(etcd: &[String], keystead: &[String]) {
    const CONTEXT: usize = 4;
    const SHOWN: usize = 3;
    let length = etcd.len().max(keystead.len());
    let differing: Vec<usize> = (0..length)
        .filter(|&line| etcd.get(line) != keystead.get(line))
        .collect();
    let Some(&first) = differing.first() else {
        return;
    };
    let line = |side: &[String], at: usize| {
        side.get(at)
            .cloned()
            .unwrap_or_else(|| "(nothing)".to_owned())
    };
    let before = etcd[first.saturating_sub(CONTEXT)..first].join("\n");
    let shown: Vec<String> = differing
        .iter()
        .take(SHOWN)
        .map(|&at| {
            format!(
                "--- line {at}, etcd\n{}\n--- keystead\n{}",
                line(etcd, at),
                line(keystead, at)
            )
        })
        .collect();
    panic!(
        "{} of {length} lines differ, after\n{before}\n{}\n",
        differing.len(),
        shown.join("\n")
    );
}
