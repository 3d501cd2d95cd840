//! Sends HTTP/2 pings to check that a client is alive.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use h2::{Ping, PingPong};
use tokio::time::{Instant, Sleep, sleep};

use crate::config::Keepalive;

pub(super) struct Probe {
    pings: PingPong,
    keepalive: Keepalive,
    timer: Pin<Box<Sleep>>,
    asked: bool,
}

impl Probe {
    pub(super) fn new(pings: PingPong, keepalive: Keepalive) -> Self {
        Self {
            pings,
            keepalive,
            timer: Box::pin(sleep(keepalive.interval)),
            asked: false,
        }
    }

    /// Checks the client now, and gives it only `timeout` to respond.
    pub(super) fn hurry(&mut self, timeout: Duration) {
        self.keepalive.timeout = timeout;
        let wait = if self.asked { timeout } else { Duration::ZERO };
        self.rearm(self.asked, wait);
    }

    /// Ready when the client has not acknowledged a ping in time.
    pub(super) fn poll_dead(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.asked && self.pings.poll_pong(cx).is_ready() {
            self.rearm(false, self.keepalive.interval);
        }
        while self.timer.as_mut().poll(cx).is_ready() {
            if self.asked || self.pings.send_ping(Ping::opaque()).is_err() {
                return Poll::Ready(());
            }
            self.rearm(true, self.keepalive.timeout);
            let _response_comes_later = self.pings.poll_pong(cx);
        }
        Poll::Pending
    }

    fn rearm(&mut self, asked: bool, after: Duration) {
        self.asked = asked;
        self.timer.as_mut().reset(Instant::now() + after);
    }
}
