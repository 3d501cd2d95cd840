//! Finds the clients that hold memory, have stopped sending or reading, and keep others waiting. A
//! client may stall for any time while memory is not short.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

use super::Pool;

/// The time is counted in ticks, so that a pause of the member itself counts as one.
const TICK: Duration = Duration::from_millis(500);
/// Three seconds: calls that wait for the memory usually have a deadline of five or more.
const MAX_STALLED_TICKS: u32 = 6;
/// A client that moves less in that time has stalled.
const PROGRESS_BYTES: usize = 256 << 10;

/// Times one wait for a client.
#[derive(Default)]
pub(crate) struct Stall(Option<Waiting>);

struct Waiting {
    timer: Pin<Box<Sleep>>,
    /// What the client had moved when `ticks` was zero.
    moved_bytes: usize,
    ticks: u32,
}

impl Stall {
    /// Call it whenever the client is not ready. `moved_bytes` is all that it has sent or read so
    /// far. Ready when it must give up its memory, because one of `pools` is short.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        moved_bytes: usize,
        pools: &[&Pool],
    ) -> Poll<()> {
        let waiting = self.0.get_or_insert_with(|| Waiting {
            timer: Box::pin(sleep(TICK)),
            moved_bytes,
            ticks: 0,
        });
        while waiting.timer.as_mut().poll(cx).is_ready() {
            waiting.timer.as_mut().reset(Instant::now() + TICK);
            waiting.ticks = waiting.ticks.saturating_add(1);
            if moved_bytes.wrapping_sub(waiting.moved_bytes) >= PROGRESS_BYTES {
                (waiting.moved_bytes, waiting.ticks) = (moved_bytes, 0);
            }
            if waiting.ticks >= MAX_STALLED_TICKS
                && let Some(pool) = pools.iter().find(|pool| pool.is_short())
            {
                pool.count_stall();
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }

    /// Ends the wait: the client has caught up.
    pub(crate) fn end(&mut self) {
        self.0 = None;
    }
}
