//! The calls under way, from packed requests to packed replies.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, LazyLock};

use keystead_facade::mutex::Mutex;
use keystead_facade::{Completions, Op, Result};

use crate::arguments::Arguments;
use crate::method::{Settled, Submit, caught};
use crate::objects;
use crate::reply::Reply;

struct Calls {
    replies: Arc<Completions<Settled>>,
    /// By their tokens, which the application chooses. A call is removed when it is cancelled or its reply is written.
    running: Mutex<HashMap<i64, Op>>,
    /// Replies that do not come from the I/O thread, because it is not running.
    direct: Mutex<Vec<u8>>,
}

static CALLS: LazyLock<Calls> = LazyLock::new(|| {
    Calls::new().expect("a process that starts a client has free file descriptors")
});

impl Calls {
    fn new() -> io::Result<Calls> {
        Ok(Calls {
            replies: Arc::new(Completions::new()?),
            running: Mutex::default(),
            direct: Mutex::default(),
        })
    }
}

/// Handles packed requests. Each has a token, the name of a method, and its arguments. The names `cancel` and `close` end the call with the
/// token, and the object whose handle is in its place. `prepare` turns every other name into a call.
pub(crate) fn submit(
    requests: &[u8],
    prepare: impl Fn(&str, &mut Arguments<'_>) -> Box<dyn Submit>,
) {
    let mut requests = Arguments::new(requests);
    // Held for all of them, so that no reply is written before its call is known here.
    let mut running = CALLS.running.lock();
    let mut closed = Vec::new();
    while !requests.is_empty() {
        let Ok(request) = requests.part() else { break };
        let mut request = Arguments::new(request);
        let (Ok(token), Ok(name)) = (request.long(), request.str()) else {
            break;
        };
        match name {
            "cancel" => {
                if let Some(op) = running.remove(&token) {
                    op.cancel();
                }
            }
            "close" => closed.push(token),
            _ => match prepare(name, &mut request).submit(&CALLS.replies, token) {
                Ok(op) => {
                    running.insert(token, op);
                }
                Err(error) => reply_directly(token, Err(error)),
            },
        }
    }
    drop(running);
    closed.into_iter().for_each(objects::remove);
}

/// Ends one [`wait`] with a reply that belongs to no call.
pub(crate) fn interrupt() {
    reply_directly(0, Ok(()));
}

fn reply_directly(token: i64, result: Result<()>) {
    Reply::write(&mut CALLS.direct.lock(), token, |_| result);
    CALLS.replies.wake();
}

/// Blocks until there are results and returns their replies. Results of cancelled calls are dropped.
pub(crate) fn wait() -> Vec<u8> {
    let mut replies = Vec::new();
    while replies.is_empty() {
        CALLS.replies.wait();
        let mut settled = CALLS.replies.take();
        // After `take`, which resets the signal: a reply that arrives later signals again.
        replies.append(&mut CALLS.direct.lock());
        let mut running = CALLS.running.lock();
        settled.retain(|settled| running.remove(&settled.token).is_some());
        drop(running);
        for Settled { token, write } in settled {
            Reply::write(&mut replies, token, |reply| caught(|| write(reply)));
        }
    }
    replies
}
