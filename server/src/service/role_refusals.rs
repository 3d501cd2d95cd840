//! Refuses the calls that a cluster does not serve in its role, so that a client which also names the primary finds it.
//!
//! Go's clientv3 takes its endpoints in turn, and repeats a refused call at the next one. So each call ends at the
//! primary, and then it may be this member's turn again. A refused keepalive stream is opened anew only after a pause.
//! If the client makes a call in every pause, its stream keeps coming here, and its sessions end.
//!
//! When a stream has come twice, the member therefore holds that client's next refusals until the pause is over. A call
//! that waits here has used this member's turn, and the stream goes to the next endpoint.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::{Instant, sleep_until};

use crate::error::GrpcStatus;
use crate::net::Call;
use crate::rpc::Streaming;
use crate::threads::task::spawn_local;

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// A little longer than clientv3's pause of 500 ms.
const HOLD: Duration = Duration::from_millis(600);
/// How long a refused stream is remembered at least. clientv3 waits so long for its first renewal.
const MEMORY: Duration = Duration::from_secs(5);

/// The refusals of one shard.
#[derive(Default)]
pub(super) struct RoleRefusals {
    /// The latest refused keepalive stream of each connection of a Go client.
    keepalives: RefCell<HashMap<SocketAddr, RefusedStream>>,
    pruned_at: Cell<Option<Instant>>,
}

struct RefusedStream {
    at: Instant,
    is_repeated: bool,
}

impl RoleRefusals {
    pub(super) fn refuse(&self, call: Call, streaming: Streaming, refusal: Refusal) {
        let go_client = call.metadata.address.filter(|_| call.metadata.is_grpc_go);
        if streaming == Streaming::Both {
            if let Some(client) = go_client.filter(|_| call.path() == KEEP_ALIVE) {
                self.note_keepalive(client);
            }
            return call.refuse(&GrpcStatus::reopen(refusal));
        }
        let Some(until) = go_client.and_then(|client| self.held_until(client)) else {
            return call.refuse(&refusal.into());
        };
        spawn_local(async move {
            sleep_until(until).await;
            call.refuse(&refusal.into());
        });
    }

    fn note_keepalive(&self, client: SocketAddr) {
        let mut keepalives = self.keepalives.borrow_mut();
        if self.pruned_at.get().is_none_or(|at| at.elapsed() > MEMORY) {
            keepalives.retain(|_, refused| refused.at.elapsed() < MEMORY);
            self.pruned_at.set(Some(Instant::now()));
        }
        let refused = RefusedStream {
            at: Instant::now(),
            is_repeated: keepalives.contains_key(&client),
        };
        keepalives.insert(client, refused);
    }

    fn held_until(&self, client: SocketAddr) -> Option<Instant> {
        let keepalives = self.keepalives.borrow();
        let refused = keepalives.get(&client)?;
        (refused.is_repeated && refused.at.elapsed() < HOLD).then(|| refused.at + HOLD)
    }
}
