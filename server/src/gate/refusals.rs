//! Times the refusals of the gate, so that a client whose endpoints also include a serving member fails over to it.
//!
//! Go's clientv3 takes its endpoints in turn, and repeats a refused call at the next one. So each call eventually
//! reaches that member, and then it may be this member's turn again. A refused keepalive stream is opened anew only
//! after a pause. If the client makes a call in every pause, its stream keeps coming here, and its sessions expire.
//!
//! When a stream has come twice, the member therefore holds that client's next refusals until the pause is over. A call
//! that waits here has used this member's turn, and the stream goes to the next endpoint.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::{Instant, sleep};

use super::Refused;
use super::keepalive_reports::report_refused;
use crate::lease::Lessor;
use crate::net::grpc::Metadata;
use crate::net::{Call, Responder};
use crate::rpc::Streaming;
use crate::threads::task::spawn_local;

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// How long calls wait after a refused keepalive stream. clientv3 opens the next stream after 500 ms.
const HOLD: Duration = Duration::from_millis(600);
/// How long a refused stream is remembered at least. clientv3 waits that long for its first renewal.
const MEMORY: Duration = Duration::from_secs(5);
/// The most calls that wait after one refused stream. With more concurrent calls, the client's choice of an endpoint is
/// random enough for the stream to find another member.
const MAX_HELD: u8 = 16;

/// The refusals of one shard.
pub(crate) struct Refusals {
    lessor: Arc<Lessor>,
    /// The latest refused keepalive stream of each connection of a Go client.
    keepalives: RefCell<HashMap<SocketAddr, RefusedStream>>,
    pruned_at: Cell<Option<Instant>>,
}

struct RefusedStream {
    at: Instant,
    /// How many more calls may wait.
    holds_left: u8,
}

impl Refusals {
    pub(crate) fn new(lessor: Arc<Lessor>) -> Rc<Self> {
        Rc::new(Self {
            lessor,
            keepalives: RefCell::default(),
            pruned_at: Cell::default(),
        })
    }

    pub(crate) fn refuse(&self, call: Call, streaming: Streaming, refused: Refused) {
        let Refused { status, mut pause } = refused;
        if streaming != Streaming::Both {
            pause = pause.max(self.hold(&call.metadata));
        } else if call.path() == KEEP_ALIVE {
            match status.role {
                Some(role) => {
                    report_refused(&self.lessor, &call.metadata, &Refusal::NotPrimary(role))
                }
                None => report_refused(&self.lessor, &call.metadata, &status.message),
            }
            if let Some(client) = go_client(&call.metadata) {
                self.note_keepalive(client);
            }
        }
        after(pause, move || call.refuse(&status));
    }

    /// Refuses a unary call whose method is served in this state, but not with this request.
    pub(crate) fn refuse_request(
        &self,
        metadata: &Metadata,
        responder: Responder,
        refused: Refused,
    ) {
        let Refused { status, pause } = refused;
        after(pause.max(self.hold(metadata)), move || {
            responder.refuse(&status)
        });
    }

    fn note_keepalive(&self, client: SocketAddr) {
        let mut keepalives = self.keepalives.borrow_mut();
        if self.pruned_at.get().is_none_or(|at| at.elapsed() > MEMORY) {
            keepalives.retain(|_, refused| refused.at.elapsed() < MEMORY);
            self.pruned_at.set(Some(Instant::now()));
        }
        let is_repeated = keepalives.contains_key(&client);
        let refused = RefusedStream {
            at: Instant::now(),
            holds_left: if is_repeated { MAX_HELD } else { 0 },
        };
        keepalives.insert(client, refused);
    }

    /// How long a call must wait for its refusal. It never uses more than half of its time limit: at the deadline, the
    /// client would not know whether its write has run.
    fn hold(&self, metadata: &Metadata) -> Option<Duration> {
        let mut keepalives = self.keepalives.borrow_mut();
        let refused = keepalives.get_mut(&go_client(metadata)?)?;
        let left = HOLD.checked_sub(refused.at.elapsed())?;
        refused.holds_left = refused.holds_left.checked_sub(1)?;
        Some(
            metadata
                .timeout
                .map_or(left, |timeout| left.min(timeout / 2)),
        )
    }
}

fn go_client(metadata: &Metadata) -> Option<SocketAddr> {
    metadata.address.filter(|_| metadata.is_grpc_go)
}

fn after(pause: Option<Duration>, refuse: impl FnOnce() + 'static) {
    let Some(pause) = pause else {
        return refuse();
    };
    spawn_local(async move {
        sleep(pause).await;
        refuse();
    });
}
