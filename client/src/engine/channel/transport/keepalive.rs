//! Detects a server that disappeared without closing its connection.
//!
//! A silent connection with running calls gets a ping. If no data arrives afterwards, the
//! connection is closed and its calls fail. Idle connections are not pinged, because etcd closes
//! connections that ping without running calls.
//!
//! Any round trip proves as much as a ping, so a connection that carries regular requests is pinged
//! only when one of them gets no response.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use h2::{Ping, PingPong};
use tokio::time::{Instant, sleep, timeout};

use super::activity::{Activity, ConnectionState};
use super::send_queue::SendQueue;
use super::upload::Upload;

/// How often a connection in use is checked.
const TICK: Duration = Duration::from_millis(250);
/// A connection is pinged only after this much silence plus its grace, so calls with quick
/// responses cause no pings.
const SILENCE: Duration = Duration::from_secs(1);
/// A request counts as unacknowledged after this many checks in a row. One would also find a request
/// that has just left, or an acknowledgement that TCP delays.
const UNACKNOWLEDGED_CHECKS: u32 = 2;
/// A check that is this late means that the process itself was paused, so the silence does not
/// count.
const PAUSE: Duration = Duration::from_secs(2);

/// See `ConnectOptions`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keepalive {
    pub interval: Duration,
    pub timeout: Duration,
}

impl Keepalive {
    /// Returns when the server is considered gone. It must be polled after each poll of the
    /// connection, because no change of `activity` wakes it.
    pub(super) async fn run(self, activity: &Activity, mut h2: PingPong, queue: SendQueue) {
        let (mut liveness, mut next) = (Liveness::new(self, Instant::now()), Next::Rest);
        let (mut upload, mut unacknowledged_checks) = (Upload::default(), 0);
        loop {
            match next {
                Next::Rest => {
                    observe(activity, |it| it.streams > 0).await;
                    liveness.silent_since = Instant::now();
                }
                Next::Quiet(time) => {
                    let reads = liveness.seen.reads;
                    let news = observe(activity, |it| it.awaits_response() || it.reads != reads);
                    let _ = timeout(time.saturating_sub(TICK), news).await;
                }
                Next::Wait => {}
                // If the ping cannot be sent, it stays unanswered, which has the same effect.
                Next::Ping => drop(h2.send_ping(Ping::opaque())),
                Next::GiveUp => return,
            }
            liveness.last_check = Instant::now();
            sleep(TICK).await;

            let pong = poll_fn(|context| Poll::Ready(h2.poll_pong(context))).await;
            let mut state = activity.state.lock();
            if upload.has_advanced(state.sent_bytes, || queue.length_bytes()) {
                state.uploaded = Some(Instant::now());
            }
            next = liveness.check(Instant::now(), *state, pong.is_ready());

            let is_unacknowledged =
                state.wrote_last && queue.length_bytes().is_some_and(|it| it > 0);
            drop(state);
            unacknowledged_checks = if is_unacknowledged {
                unacknowledged_checks + 1
            } else {
                0
            };
            if unacknowledged_checks >= UNACKNOWLEDGED_CHECKS {
                activity.unacknowledged.notify_waiters();
            }
        }
    }
}

/// Is ready if `condition` holds when it is polled. It registers no waker.
pub(super) fn observe(
    activity: &Activity,
    condition: impl Fn(&ConnectionState) -> bool,
) -> impl Future<Output = ()> {
    poll_fn(move |_| match condition(&activity.state.lock()) {
        true => Poll::Ready(()),
        false => Poll::Pending,
    })
}

/// What to do after a check.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// The connection is idle and no ping is unanswered: stop checking.
    Rest,
    /// No check is needed for this long, unless the connection reads or writes.
    Quiet(Duration),
    Wait,
    Ping,
    GiveUp,
}

/// The rules for pings, without I/O or a clock.
struct Liveness {
    keepalive: Keepalive,
    last_check: Instant,
    /// The state at the last check.
    seen: ConnectionState,
    silent_since: Instant,
    /// The silence began with a response, and not with a stream that stopped delivering.
    follows_response: bool,
    /// The first check of this silence at which a response was missing.
    awaited_since: Option<Instant>,
    last_ping: Option<Instant>,
    awaits_pong: bool,
}

impl Liveness {
    fn new(keepalive: Keepalive, now: Instant) -> Liveness {
        Liveness {
            keepalive,
            last_check: now,
            seen: ConnectionState::default(),
            silent_since: now,
            follows_response: false,
            awaited_since: None,
            last_ping: None,
            awaits_pong: false,
        }
    }

    fn check(&mut self, now: Instant, state: ConnectionState, has_pong: bool) -> Next {
        let Keepalive { interval, timeout } = self.keepalive;
        let was_paused = now - self.last_check > PAUSE;
        if state.reads != self.seen.reads || state.uploaded != self.seen.uploaded || was_paused {
            self.follows_response = state.round_trips != self.seen.round_trips;
            (self.silent_since, self.awaited_since) = (now, None);
        }
        (self.last_check, self.seen) = (now, state);
        self.awaits_pong &= !has_pong;

        let silence = now - self.silent_since;
        let since_ping = self.last_ping.map_or(Duration::MAX, |it| now - it);
        if self.awaits_pong {
            let is_kept = state.is_last_resort && silence < interval.saturating_add(timeout);
            let is_gone = silence.min(since_ping) >= timeout && !is_kept;
            return if is_gone { Next::GiveUp } else { Next::Wait };
        }
        if state.streams == 0 {
            return Next::Rest;
        }

        let tolerated = SILENCE + state.grace.min(timeout);
        if self.follows_response && silence < interval {
            if !state.awaits_response() {
                return Next::Quiet(interval - silence);
            }
            // Pings must not add to the load of a server that is merely slow.
            if now - *self.awaited_since.get_or_insert(now) < tolerated {
                return Next::Wait;
            }
        }
        // A late renewal moves the streams by itself, but not a unary call.
        let is_suspect = silence >= tolerated && (!state.carries_renewals || state.unary_calls > 0);
        if since_ping >= interval && (is_suspect || silence >= interval) {
            (self.last_ping, self.awaits_pong) = (Some(now), true);
            return Next::Ping;
        }
        Next::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEEPALIVE: Keepalive = Keepalive {
        interval: Duration::from_secs(6),
        timeout: Duration::from_secs(3),
    };

    /// Checks at every tick for `time` and returns each result that is not a wait, with its time.
    /// `observation` returns the state, and whether a pong has arrived.
    fn run(
        liveness: &mut Liveness,
        begin: Instant,
        time: Duration,
        mut observation: impl FnMut(Duration) -> (ConnectionState, bool),
    ) -> Vec<(Duration, Next)> {
        let mut results = Vec::new();
        let mut at = TICK;
        while at <= time {
            let (state, has_pong) = observation(at);
            let next = liveness.check(begin + at, state, has_pong);
            if !matches!(next, Next::Wait | Next::Quiet(_)) {
                results.push((at, next));
            }
            at += TICK;
        }
        results
    }

    fn silent() -> ConnectionState {
        ConnectionState {
            streams: 1,
            ..ConnectionState::default()
        }
    }

    #[test]
    fn a_dead_connection_is_detected_within_ten_seconds() {
        let begin = Instant::now();
        // The server responds to everything until `from`, and then nothing.
        for from in (0..16_000).step_by(130).map(Duration::from_millis) {
            let mut liveness = Liveness::new(KEEPALIVE, begin);
            let mut reads = 0;
            let results = run(&mut liveness, begin, Duration::from_secs(40), |at| {
                let alive = at <= from;
                reads += u64::from(alive);
                let state = ConnectionState {
                    reads,
                    round_trips: reads,

                    ..silent()
                };
                (state, alive)
            });
            let found = results.iter().find(|(_, next)| *next == Next::GiveUp);
            let found = found.expect("the dead connection is detected").0;
            assert!(
                found <= from + Duration::from_secs(10),
                "{from:?}: {found:?}"
            );
        }
    }

    #[test]
    fn an_idle_stream_is_pinged_no_more_often_than_etcd_allows() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(KEEPALIVE, begin);
        let results = run(&mut liveness, begin, Duration::from_secs(60), |_| {
            (silent(), true)
        });
        assert!(results.iter().all(|(_, next)| *next == Next::Ping));
        assert!(results.len() >= 9, "{results:?}");
        for pair in results.windows(2) {
            assert!(
                pair[1].0 - pair[0].0 > Duration::from_secs(5),
                "{results:?}"
            );
        }
    }

    #[test]
    fn regular_requests_replace_pings_until_one_gets_no_response() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        // A request leaves every 3 s. The server dies after the one at 27 s.
        let results = run(
            &mut Liveness::new(KEEPALIVE, begin),
            begin,
            secs(34),
            |at| {
                let responses = 1 + at.as_secs().min(27) / 3;
                let state = ConnectionState {
                    reads: responses,
                    round_trips: responses,
                    wrote_last: at >= secs(30),
                    ..silent()
                };
                (state, false)
            },
        );
        assert_eq!(results, [(secs(31), Next::Ping), (secs(34), Next::GiveUp)]);
    }

    #[test]
    fn with_renewals_only_a_whole_interval_of_silence_causes_a_ping() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        // Data arrives every 3 s, until the server dies after 30 s.
        let results = run(
            &mut Liveness::new(KEEPALIVE, begin),
            begin,
            secs(39),
            |at| {
                let state = ConnectionState {
                    reads: at.as_secs().min(30) / 3,
                    carries_renewals: true,
                    ..silent()
                };
                (state, false)
            },
        );
        assert_eq!(results, [(secs(36), Next::Ping), (secs(39), Next::GiveUp)]);
    }

    #[test]
    fn the_last_connection_is_kept_for_a_whole_interval_and_the_timeout() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        let results = run(&mut Liveness::new(KEEPALIVE, begin), begin, secs(9), |_| {
            let state = ConnectionState {
                is_last_resort: true,
                ..silent()
            };
            (state, false)
        });
        assert_eq!(results, [(secs(1), Next::Ping), (secs(9), Next::GiveUp)]);
    }

    #[test]
    fn a_grace_period_delays_the_ping() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        let results = run(&mut Liveness::new(KEEPALIVE, begin), begin, secs(6), |_| {
            let grace = secs(2);
            (ConnectionState { grace, ..silent() }, false)
        });
        assert_eq!(results, [(secs(3), Next::Ping), (secs(6), Next::GiveUp)]);
    }

    #[test]
    fn silence_counts_from_the_end_of_an_upload() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        let results = run(
            &mut Liveness::new(KEEPALIVE, begin),
            begin,
            secs(34),
            |at| {
                let state = ConnectionState {
                    uploaded: Some(begin + at.min(secs(30))),
                    ..silent()
                };
                (state, false)
            },
        );
        assert_eq!(results, [(secs(31), Next::Ping), (secs(34), Next::GiveUp)]);
    }

    #[test]
    fn an_idle_connection_is_not_pinged() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(KEEPALIVE, begin);
        let unused = ConnectionState::default();
        assert_eq!(liveness.check(begin + TICK, unused, false), Next::Rest);
    }

    #[test]
    fn a_pause_of_the_client_does_not_count_as_silence_of_the_server() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(KEEPALIVE, begin);
        let second = Duration::from_secs(1);
        assert_eq!(liveness.check(begin + second, silent(), false), Next::Ping);
        // The process is paused for a minute after it has sent a ping.
        let after = begin + Duration::from_secs(61);
        assert_eq!(liveness.check(after, silent(), false), Next::Wait);
        assert_eq!(liveness.check(after + second, silent(), false), Next::Wait);
        assert_eq!(
            liveness.check(after + 3 * second, silent(), false),
            Next::GiveUp
        );
    }

    #[test]
    fn any_received_data_counts_as_a_response_to_the_ping() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(KEEPALIVE, begin);
        let mut reads = 0;
        let results = run(&mut liveness, begin, Duration::from_secs(30), |at| {
            reads += u64::from(at > Duration::from_secs(2));
            let state = ConnectionState { reads, ..silent() };
            (state, false)
        });
        assert_eq!(results, [(Duration::from_secs(1), Next::Ping)]);
    }
}
