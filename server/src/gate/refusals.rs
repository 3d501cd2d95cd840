//! Sends the refusals of the gate, each after its pause.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::{Instant, sleep};

use super::Refused;
use super::go_turns::GoTurns;
use super::keepalive_reports::report_refused;
use crate::lease::Lessor;
use crate::net::grpc::Metadata;
use crate::net::{Call, Responder};
use crate::rpc::Streaming;
use crate::threads::task::spawn_local;

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

/// The refusals of one shard.
pub(crate) struct Refusals {
    lessor: Arc<Lessor>,
    go_turns: RefCell<GoTurns>,
}

impl Refusals {
    pub(crate) fn new(lessor: Arc<Lessor>) -> Rc<Self> {
        Rc::new(Self {
            lessor,
            go_turns: RefCell::default(),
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
                let delay = self
                    .go_turns
                    .borrow_mut()
                    .delay_stream(client, Instant::now());
                pause = pause.max(Some(delay));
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

    /// How long a call must wait for its refusal. It never uses more than half of its time limit:
    /// at the deadline, the client would not know whether its write has run.
    fn hold(&self, metadata: &Metadata) -> Option<Duration> {
        let left = self
            .go_turns
            .borrow_mut()
            .delay_call(go_client(metadata)?, Instant::now())?;
        Some(
            metadata
                .timeout
                .map_or(left, |timeout| left.min(timeout / 2)),
        )
    }
}

fn go_client(metadata: &Metadata) -> Option<SocketAddr> {
    metadata.address.filter(|_| metadata.library.is_go())
}

fn after(pause: Option<Duration>, refuse: impl FnOnce() + 'static) {
    let Some(pause) = pause.filter(|it| !it.is_zero()) else {
        return refuse();
    };
    spawn_local(async move {
        sleep(pause).await;
        refuse();
    });
}
