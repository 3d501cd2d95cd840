//! Drives an HTTP/2 connection and detects a server that disappeared without closing it.
//!
//! A silent connection with running calls gets a ping. If no data arrives afterwards, the
//! connection is closed and its calls fail. Idle connections are not pinged, because etcd closes
//! connections that ping without running calls.
//!
//! Any round trip proves as much as a ping, so a connection that carries regular requests is pinged
//! only when one of them gets no response.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::{Ping, PingPong};
use tokio::time::{Instant, Sleep, sleep};

use super::activity::Activity;
use super::socket::BufferedSocket;
use super::upload::Upload;
use crate::platform::{Descriptor, unacknowledged_bytes};
use crate::telemetry::{self, ConnectionEvent, Sink, TelemetrySink};

/// How often a connection in use is checked.
const TICK: Duration = Duration::from_millis(250);
/// A connection is pinged only after this much silence, so calls with quick responses cause no
/// pings.
const SILENCE: Duration = Duration::from_secs(1);
/// A check that is this late means that the process itself was paused, so the silence does not
/// count.
const PAUSE: Duration = Duration::from_secs(2);

/// See `ConnectOptions`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keepalive {
    pub interval: Duration,
    pub timeout: Duration,
}

/// Increases the time between pings. A server that closes a connection with `too_many_pings` allows
/// fewer of them. As in grpc-go, each such close doubles the interval for all later connections.
#[derive(Clone, Default)]
pub(crate) struct PingBackoff(Arc<AtomicU32>);

impl PingBackoff {
    /// Sixteen doublings turn an interval of seconds into days.
    const MAX_DOUBLINGS: u32 = 16;

    fn slow_down(&self) {
        let doubled = |doublings: u32| Some((doublings + 1).min(Self::MAX_DOUBLINGS));
        let _ = self
            .0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, doubled);
    }

    fn stretch(&self, interval: Duration) -> Duration {
        interval.saturating_mul(1 << self.0.load(Ordering::Relaxed))
    }
}

/// h2 exposes the debug data of a GOAWAY frame only in the error's text.
fn asks_for_fewer_pings(error: &h2::Error) -> bool {
    error.is_go_away() && error.to_string().contains("too_many_pings")
}

/// Drives one connection. It ends when the connection fails, or when the connection is unused and
/// has no open streams.
pub(crate) struct Driver {
    connection: h2::client::Connection<BufferedSocket, Bytes>,
    /// The socket that `connection` owns, if it uses TCP.
    tcp: Option<Descriptor>,
    upload: Upload,
    pings: Option<PingPong>,
    activity: Arc<Activity>,
    keepalive: Keepalive,
    ping_backoff: PingBackoff,
    /// Set while the connection is in use.
    timer: Option<Pin<Box<Sleep>>>,
    liveness: Liveness,
    /// The driver has yielded once so that other tasks could add their requests.
    yielded: bool,
    /// The telemetry sink and the endpoint, to report the end of the connection.
    telemetry_events: Option<(TelemetrySink, String)>,
}

impl Driver {
    pub(crate) fn new(
        mut connection: h2::client::Connection<BufferedSocket, Bytes>,
        tcp: Option<Descriptor>,
        activity: Arc<Activity>,
        keepalive: Keepalive,
        ping_backoff: &PingBackoff,
    ) -> Driver {
        Driver {
            pings: connection.ping_pong(),
            tcp,
            upload: Upload::default(),
            connection,
            activity,
            keepalive: Keepalive {
                interval: ping_backoff.stretch(keepalive.interval),
                ..keepalive
            },
            ping_backoff: ping_backoff.clone(),
            timer: None,
            liveness: Liveness::new(Instant::now()),
            yielded: false,
            telemetry_events: None,
        }
    }

    /// Reports the new connection, and later its end, to telemetry.
    pub(crate) fn report_to(&mut self, sink: &Sink, endpoint: &str) {
        telemetry::connection(sink, endpoint, ConnectionEvent::Up, "");
        self.telemetry_events = sink.clone().map(|sink| (sink, endpoint.to_owned()));
    }

    /// Drives the connection until the first data arrives.
    pub(crate) fn poll_until_first_read(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), h2::Error>> {
        let driven = Pin::new(&mut self.connection).poll(context);
        if self.activity.reads() > 0 && driven.is_pending() {
            return Poll::Ready(Ok(()));
        }
        match ready!(driven) {
            Ok(()) => Poll::Ready(Err(h2::Reason::NO_ERROR.into())),
            Err(error) => Poll::Ready(Err(error)),
        }
    }

    /// Checks the connection at every tick. Ready when the server is considered gone.
    fn poll_liveness(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let has_news =
            self.activity.awaits_response() || self.activity.reads() != self.liveness.reads;
        if has_news && self.liveness.quiet_for.take().is_some() {
            self.liveness.last_check = Instant::now();
            self.timer = Some(Box::pin(sleep(TICK)));
        }
        loop {
            let timer = match &mut self.timer {
                Some(timer) => timer,
                None if !self.activity.is_in_use() => return Poll::Pending,
                None => {
                    self.liveness.resume(Instant::now());
                    self.timer.insert(Box::pin(sleep(TICK)))
                }
            };
            ready!(timer.as_mut().poll(context));

            let Some(pings) = &mut self.pings else {
                return Poll::Pending;
            };
            let measure = || unacknowledged_bytes(self.tcp?);
            let uploads = self
                .upload
                .has_advanced(self.activity.sent_bytes(), measure);
            if uploads {
                self.activity.record_upload();
            }
            let observation = Observation {
                uploads,
                reads: self.activity.reads(),
                round_trips: self.activity.round_trips(),
                awaits_response: self.activity.awaits_response(),
                depends_on_pings: self.activity.depends_on_pings(),
                is_last_resort: self.activity.is_last_resort.load(Ordering::Relaxed),
                in_use: self.activity.is_in_use(),
                ponged: self.liveness.is_pinged() && pings.poll_pong(context).is_ready(),
            };

            match self
                .liveness
                .check(Instant::now(), observation, self.keepalive)
            {
                Next::Rest => {
                    self.timer = None;
                    return Poll::Pending;
                }
                Next::Wait => {}
                // If the ping cannot be sent, it stays unanswered, which has the same effect.
                Next::Ping => drop(pings.send_ping(Ping::opaque())),
                Next::GiveUp => return Poll::Ready(()),
            }
            let pause = self.liveness.quiet_for.map_or(TICK, |it| it.max(TICK));
            self.timer = Some(Box::pin(sleep(pause)));
        }
    }
}

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let driver = &mut *self;
        if !driver.yielded && !driver.activity.is_lone() {
            // Other tasks may have requests to send as well. Yield once, so that all of them leave
            // in one write.
            driver.yielded = true;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        driver.yielded = false;
        // Read first, so that data that has already arrived is not mistaken for silence.
        match Pin::new(&mut driver.connection).poll(context) {
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(error)) => {
                tracing::debug!(%error, "a connection failed");
                if asks_for_fewer_pings(&error) {
                    driver.ping_backoff.slow_down();
                }
            }
            Poll::Pending => {
                ready!(driver.poll_liveness(context));
                tracing::warn!("the server did not respond to a ping; closing the connection");
            }
        }
        driver.activity.end();
        Poll::Ready(())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        // The runtime may drop the task before the connection ends.
        self.activity.end();
        if let Some((sink, endpoint)) = self.telemetry_events.take() {
            telemetry::connection(&Some(sink), &endpoint, ConnectionEvent::Down, "");
        }
    }
}

/// The state of the connection at a check.
struct Observation {
    uploads: bool,
    reads: u64,
    round_trips: u64,
    awaits_response: bool,
    depends_on_pings: bool,
    is_last_resort: bool,
    in_use: bool,
    ponged: bool,
}

/// What to do after a check.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// The connection is idle and no ping is unanswered: stop checking.
    Rest,
    Wait,
    Ping,
    GiveUp,
}

/// The rules for pings, without I/O or a clock.
struct Liveness {
    last_check: Instant,
    reads: u64,
    round_trips: u64,
    silent_since: Instant,
    /// The silence began with a response, and not with a stream that stopped delivering.
    follows_response: bool,
    /// The first check of this silence at which a response was missing.
    awaited_since: Option<Instant>,
    /// How long no check is needed, unless the connection reads or writes.
    quiet_for: Option<Duration>,
    /// When the unanswered ping was sent.
    pinged: Option<Instant>,
    last_ping: Option<Instant>,
}

impl Liveness {
    fn new(now: Instant) -> Liveness {
        Liveness {
            last_check: now,
            reads: 0,
            round_trips: 0,
            silent_since: now,
            follows_response: false,
            awaited_since: None,
            quiet_for: None,
            pinged: None,
            last_ping: None,
        }
    }

    /// The connection is in use again. Earlier silence does not count.
    fn resume(&mut self, now: Instant) {
        self.last_check = now;
        self.silent_since = now;
    }

    fn is_pinged(&self) -> bool {
        self.pinged.is_some()
    }

    fn check(&mut self, now: Instant, observation: Observation, keepalive: Keepalive) -> Next {
        let was_paused = self.quiet_for.take().is_none() && now - self.last_check > PAUSE;
        if observation.reads != self.reads || observation.uploads || was_paused {
            self.follows_response = observation.round_trips != self.round_trips;
            (self.reads, self.round_trips) = (observation.reads, observation.round_trips);
            self.awaited_since = None;
            self.silent_since = now;
        }
        self.last_check = now;

        self.pinged.take_if(|_| observation.ponged);
        if let Some(pinged) = self.pinged {
            let unheard = now - pinged.max(self.silent_since);
            let is_kept = observation.is_last_resort
                && now - self.silent_since < keepalive.interval.saturating_add(keepalive.timeout);
            return if unheard >= keepalive.timeout && !is_kept {
                Next::GiveUp
            } else {
                Next::Wait
            };
        }
        if !observation.in_use {
            return Next::Rest;
        }

        let due = self
            .last_ping
            .is_none_or(|last| now - last >= keepalive.interval);
        let silence = now - self.silent_since;
        if self.follows_response && silence < keepalive.interval {
            if !observation.awaits_response {
                self.quiet_for = Some(keepalive.interval - silence);
                return Next::Wait;
            }
            // Pings must not add to the load of a server that is merely slow.
            if now - *self.awaited_since.get_or_insert(now) < SILENCE {
                return Next::Wait;
            }
        }
        let is_suspect = silence >= SILENCE && observation.depends_on_pings;
        if due && (is_suspect || silence >= keepalive.interval) {
            self.pinged = Some(now);
            self.last_ping = Some(now);
            return Next::Ping;
        }
        Next::Wait
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

    use super::*;
    use crate::platform::public::RegisteredDescriptor;

    const KEEPALIVE: Keepalive = Keepalive {
        interval: Duration::from_secs(6),
        timeout: Duration::from_secs(3),
    };

    /// Checks at every tick for `time` and returns each result other than `Wait`, with its time.
    fn run(
        liveness: &mut Liveness,
        begin: Instant,
        time: Duration,
        mut observation: impl FnMut(Duration) -> Observation,
    ) -> Vec<(Duration, Next)> {
        let mut results = Vec::new();
        let mut at = TICK;
        while at <= time {
            let next = liveness.check(begin + at, observation(at), KEEPALIVE);
            if next != Next::Wait {
                results.push((at, next));
            }
            at += TICK;
        }
        results
    }

    fn silent() -> Observation {
        Observation {
            uploads: false,
            reads: 0,
            round_trips: 0,
            awaits_response: false,
            depends_on_pings: true,
            is_last_resort: false,
            in_use: true,
            ponged: false,
        }
    }

    #[test]
    fn a_dead_connection_is_detected_within_ten_seconds() {
        let begin = Instant::now();
        // The server responds to everything until `from`, and then nothing.
        for from in (0..16_000).step_by(130).map(Duration::from_millis) {
            let mut liveness = Liveness::new(begin);
            let mut reads = 0;
            let results = run(&mut liveness, begin, Duration::from_secs(40), |at| {
                let alive = at <= from;
                reads += u64::from(alive);
                Observation {
                    reads,
                    round_trips: reads,
                    ponged: alive,
                    ..silent()
                }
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
        let mut liveness = Liveness::new(begin);
        let results = run(&mut liveness, begin, Duration::from_secs(60), |_| {
            Observation {
                ponged: true,
                ..silent()
            }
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
        let results = run(&mut Liveness::new(begin), begin, secs(34), |at| {
            let responses = 1 + at.as_secs().min(27) / 3;
            Observation {
                reads: responses,
                round_trips: responses,
                awaits_response: at >= secs(30),
                ..silent()
            }
        });
        assert_eq!(results, [(secs(31), Next::Ping), (secs(34), Next::GiveUp)]);
    }

    #[test]
    fn with_renewals_only_a_whole_interval_of_silence_causes_a_ping() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        // Data arrives every 3 s, until the server dies after 30 s.
        let results = run(&mut Liveness::new(begin), begin, secs(39), |at| {
            Observation {
                reads: at.as_secs().min(30) / 3,
                depends_on_pings: false,
                ..silent()
            }
        });
        assert_eq!(results, [(secs(36), Next::Ping), (secs(39), Next::GiveUp)]);
    }

    #[test]
    fn the_last_connection_is_kept_for_a_whole_interval_and_the_timeout() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        let results = run(&mut Liveness::new(begin), begin, secs(9), |_| Observation {
            is_last_resort: true,
            ..silent()
        });
        assert_eq!(results, [(secs(1), Next::Ping), (secs(9), Next::GiveUp)]);
    }

    #[test]
    fn silence_counts_from_the_end_of_an_upload() {
        let (begin, secs) = (Instant::now(), Duration::from_secs);
        let results = run(&mut Liveness::new(begin), begin, secs(34), |at| {
            Observation {
                uploads: at <= secs(30),
                ..silent()
            }
        });
        assert_eq!(results, [(secs(31), Next::Ping), (secs(34), Next::GiveUp)]);
    }

    #[test]
    fn an_idle_connection_is_not_pinged() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(begin);
        let unused = Observation {
            in_use: false,
            ..silent()
        };
        assert_eq!(liveness.check(begin + TICK, unused, KEEPALIVE), Next::Rest);
    }

    #[test]
    fn a_pause_of_the_client_does_not_count_as_silence_of_the_server() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(begin);
        let second = Duration::from_secs(1);
        assert_eq!(
            liveness.check(begin + second, silent(), KEEPALIVE),
            Next::Ping
        );
        // The process is paused for a minute after it has sent a ping.
        let after = begin + Duration::from_secs(61);
        assert_eq!(liveness.check(after, silent(), KEEPALIVE), Next::Wait);
        assert_eq!(
            liveness.check(after + second, silent(), KEEPALIVE),
            Next::Wait
        );
        assert_eq!(
            liveness.check(after + 3 * second, silent(), KEEPALIVE),
            Next::GiveUp
        );
    }

    #[test]
    fn any_received_data_counts_as_a_response_to_the_ping() {
        let begin = Instant::now();
        let mut liveness = Liveness::new(begin);
        let mut reads = 0;
        let results = run(&mut liveness, begin, Duration::from_secs(30), |at| {
            reads += u64::from(at > Duration::from_secs(2));
            Observation { reads, ..silent() }
        });
        assert_eq!(results, [(Duration::from_secs(1), Next::Ping)]);
    }

    /// Accepts a connection with one call, and ends it at the first ping like a gRPC server that
    /// got too many.
    async fn refuse_ping(mut socket: DuplexStream) -> io::Result<()> {
        const PREFACE_BYTES: usize = 24;
        const PING: u8 = 6;
        let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        socket.write_all(&settings).await?;
        socket.read_exact(&mut [0; PREFACE_BYTES]).await?;
        loop {
            let mut head = [0; 9];
            socket.read_exact(&mut head).await?;
            let [_, high, low, kind, ..] = head;
            let mut payload = vec![0; usize::from(u16::from_be_bytes([high, low]))];
            socket.read_exact(&mut payload).await?;
            if kind == PING {
                let mut go_away = vec![0, 0, 22, 7, 0, 0, 0, 0, 0];
                go_away.extend([0, 0, 0, 1, 0, 0, 0, 11]);
                go_away.extend(b"too_many_pings");
                return socket.write_all(&go_away).await;
            }
        }
    }

    #[tokio::test]
    async fn each_connection_closed_for_too_many_pings_doubles_the_interval_of_the_next() {
        let keepalive = Keepalive {
            interval: Duration::from_millis(1),
            timeout: Duration::from_secs(60),
        };
        let backoff = PingBackoff::default();
        for interval_ms in [1, 2, 4] {
            let (ours, theirs) = tokio::io::duplex(1024);
            let server = tokio::spawn(refuse_ping(theirs));
            let activity = Arc::new(Activity::default());
            let registered = RegisteredDescriptor::new(&io::stdin());
            let socket = BufferedSocket::new(Box::new(ours), registered, activity.clone());
            let handshake = h2::client::handshake(socket).await;
            let (mut requests, connection) = handshake.expect("the server accepts it");
            let driver = Driver::new(connection, None, activity.clone(), keepalive, &backoff);
            assert_eq!(
                driver.keepalive.interval,
                Duration::from_millis(interval_ms)
            );
            let request = http::Request::post("http://server/call").body(());
            let request = request.expect("the address is valid");
            let _stream = requests.send_request(request, false).expect("it is open");
            let _call = activity.wait();
            driver.await;
            let refused = server.await.expect("the server does not panic");
            refused.expect("the connection was open until the ping");
        }
    }

    #[test]
    fn the_time_between_pings_has_a_limit() {
        let backoff = PingBackoff::default();
        for _ in 0..100 {
            backoff.slow_down();
        }
        let interval = Duration::from_secs(6);
        assert_eq!(backoff.stretch(interval), 65_536 * interval);
    }
}
