//! A cluster member that responds to each message, also those on streams, through a function of the
//! test. Tests of sessions, locks and elections use it, because their responses depend on the
//! request.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_client::mutex::Mutex;
use keystead_client::{Client, ConnectOptions};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use prost::Message;

use crate::grpc::{ANY_PORT, Listener, Rpc, decode, framed, serve};

/// Time limit for each step of a test.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A received message.
#[derive(Clone, Debug)]
pub struct Call {
    /// The name of the method, without its service.
    pub method: String,
    /// The number of the stream on this member.
    pub stream: usize,
    /// When the message arrived.
    pub at: Instant,
    message: Bytes,
}

impl Call {
    /// Decodes the message.
    pub fn read<M: Message + Default>(&self) -> M {
        decode(self.message.clone())
    }
}

impl Call {
    /// The watch to create, if this is a creation request.
    pub fn watch(&self) -> Option<WatchCreateRequest> {
        match self.read::<WatchRequest>().request_union {
            Some(RequestUnion::CreateRequest(create)) => Some(create),
            _ => None,
        }
    }
}

/// What to do with a message.
#[derive(Clone, Debug)]
pub enum Reply {
    /// Respond with this message.
    Say(Bytes),
    /// Respond with this message after a delay. The stream responds to nothing else in the
    /// meantime.
    Late(Duration, Bytes),
    /// Do not respond.
    Silence,
    /// End the call with this code and message.
    Fail(i32, &'static str),
    /// Reset the stream.
    Reset,
}

/// A reply with one message.
pub fn say(message: &impl Message) -> Reply {
    Reply::Say(framed(message))
}

/// A reply with several messages.
pub fn say_all<M: Message>(messages: &[M]) -> Reply {
    let all = messages.iter().map(framed).collect::<Vec<_>>();
    Reply::Say(all.concat().into())
}

type Script = dyn Fn(&Call) -> Reply + Send + Sync;

/// A running member.
pub struct Member {
    listener: Listener,
    shared: Arc<Shared>,
}

struct Shared {
    script: Box<Script>,
    calls: Mutex<Vec<Call>>,
    streams: Mutex<usize>,
}

impl Member {
    /// Starts a member that responds through `script`.
    pub async fn start(script: impl Fn(&Call) -> Reply + Send + Sync + 'static) -> Member {
        // The test and the client take turns, so the script decides the order of events.
        keystead_client::background::use_runtime_of_this_thread();
        let shared = Arc::new(Shared {
            script: Box::new(script),
            calls: Mutex::default(),
            streams: Mutex::default(),
        });
        let serving = shared.clone();
        let listener = Listener::start(ANY_PORT, move |socket| {
            let shared = serving.clone();
            serve(socket, u32::MAX, move |rpc| {
                follow_script(rpc, shared.clone())
            })
        })
        .await;
        Member { listener, shared }
    }

    pub fn url(&self) -> String {
        self.listener.url()
    }

    /// A client for this member.
    pub fn client(&self) -> Client {
        Client::lazy(self.options()).expect("the URL is valid")
    }

    /// The options for connecting to this member.
    pub fn options(&self) -> ConnectOptions {
        ConnectOptions::new([self.url()])
    }

    /// The messages received for a method.
    pub fn calls(&self, method: &str) -> Vec<Call> {
        let calls = self.shared.calls.lock();
        let of_method = calls.iter().filter(|call| call.method == method);
        of_method.cloned().collect()
    }

    /// Waits until `count` messages have been received for a method.
    pub async fn asked(&self, method: &str, count: usize) -> Vec<Call> {
        eventually(method, async || {
            let calls = self.calls(method);
            (calls.len() >= count).then_some(calls)
        })
        .await
    }
}

/// Calls `ask` repeatedly until it returns a value.
pub async fn eventually<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        if let Some(response) = ask().await {
            return response;
        }
        assert!(begin.elapsed() < TIMEOUT, "waited for {what} in vain");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn follow_script(mut rpc: Rpc, shared: Arc<Shared>) -> Option<()> {
    // Whether the client checks a connection depends on how long a test takes.
    if rpc.method == "Check" || rpc.headers.contains_key("keystead-spare") {
        return rpc.end((tonic::Code::Unimplemented, "it is not part of the script"));
    }
    let stream = {
        let mut streams = shared.streams.lock();
        *streams += 1;
        *streams
    };
    let unary = !["LeaseKeepAlive", "Watch"].contains(&rpc.method.as_str());
    while let Some(message) = rpc.next().await {
        let call = Call {
            method: rpc.method.clone(),
            stream,
            at: Instant::now(),
            message,
        };
        let reply = (shared.script)(&call);
        shared.calls.lock().push(call);
        match reply {
            Reply::Say(frames) => rpc.send(frames)?,
            Reply::Late(wait, frames) => {
                tokio::time::sleep(wait).await;
                rpc.send(frames)?;
            }
            Reply::Silence if unary => return rpc.cancelled().await,
            Reply::Silence => {}
            Reply::Fail(code, text) => return rpc.end((code, text)),
            Reply::Reset => return rpc.reset(),
        }
    }
    rpc.end((0, ""))
}
