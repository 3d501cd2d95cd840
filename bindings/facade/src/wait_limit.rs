//! The time limit of a thread that waits for a call, and what ends the wait early.

use std::time::{Duration, Instant};

use crate::error::{Error, Result};
use crate::task::Op;

/// How often a waiting thread checks for an interrupt. The promised reaction time is 50 ms, which
/// leaves time for two checks.
const TICK: Duration = Duration::from_millis(20);

/// How long a thread waits for its call.
pub(crate) struct WaitLimit<'a> {
    limit: Option<(Duration, Instant)>,
    /// Cancelling it wakes the thread.
    pub(crate) op: Op,
    interrupted: Option<&'a mut dyn FnMut() -> bool>,
}

impl<'a> WaitLimit<'a> {
    pub(crate) fn new(
        limit: Option<Duration>,
        op: Op,
        interrupted: Option<&'a mut dyn FnMut() -> bool>,
    ) -> WaitLimit<'a> {
        // A limit beyond the clock's range is none.
        let until = |limit| Some((limit, Instant::now().checked_add(limit)?));
        WaitLimit {
            limit: limit.and_then(until),
            op,
            interrupted,
        }
    }

    /// How long the thread may sleep before it checks again whether it has timed out or was
    /// interrupted.
    pub(crate) fn tick(&self) -> Duration {
        let tick = self.interrupted.as_ref().map_or(Duration::MAX, |_| TICK);
        self.limit.map_or(tick, |(_, until)| {
            tick.min(until.saturating_duration_since(Instant::now()))
        })
    }

    /// Whether the thread must stop waiting, and with which error.
    pub(crate) fn check(&mut self) -> Result<()> {
        if self.interrupted.as_mut().is_some_and(|check| check()) {
            return Err(Error::interrupted());
        }
        match self.limit {
            Some((limit, until)) if Instant::now() >= until => Err(Error::not_awaited(limit)),
            _ => Ok(()),
        }
    }
}
