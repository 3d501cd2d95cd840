//! Every duration of the connection policy, each with one purpose. A range is drawn from at random, so
//! that clients do not act in step. The backoffs are in `backoff.rs`.
//!
//! With the default TTL, a holder's member that falls silent leads to this timeline:
//!
//! | after the renewal | what happens                                                     |
//! |-------------------|------------------------------------------------------------------|
//! | 1.5 s             | The renewal is late, and is repeated on the spare.               |
//! | 2 s               | If TCP has not acknowledged that, the client dials.              |
//! | 3.5 to 4.2 s      | Otherwise the spare's probation ends, and the client dials.      |
//! | 5.7 to 6 s        | The session is lost.                                             |

use std::ops::Range;
use std::time::Duration;

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

// Dials.

/// The wait for a TCP connection before the next address is dialled too. RFC 8305 recommends it.
/// Check: `frequent_goaways_do_not_each_stall`.
pub(super) const CONNECT_ATTEMPT_DELAY: Duration = millis(250);
/// The same for a handshake while the old connection still works, as after a GOAWAY. A member that
/// drains for 30 s leaves time for two.
pub(super) const MOVE_ATTEMPT_DELAY: Duration = secs(14);
/// The limit of the pauses that double with each handshake. Within the promised 16 s, it leaves time to
/// get past addresses that do not respond. Check: `a_proxy_that_closes_every_connection`.
pub(super) const MAX_HANDSHAKE_PAUSE: Duration = secs(14);
/// Between handshakes while a cluster refuses calls, once their burst is spent. The manual allows one
/// every 7 s.
pub(super) const STEADY_HANDSHAKE_PAUSE: Range<Duration> = secs(8)..secs(10);
/// How long an address that has left a dial unanswered comes last. Proxies send GOAWAY every few
/// seconds under load, and each would otherwise stall the calls for an attempt.
pub(super) const SILENCE_MEMORY: Duration = secs(60);
/// How much later an address has its next turn while a standby responds on a connection to it. That
/// connection would show a promotion, so only a load balancer needs another dial.
/// Check: `bounds`, in the long run.
pub(super) const REFUSING_CONNECTION_HANDICAP: Duration = secs(60);
/// A connection or stream that fails sooner does not reset the backoff. A response alone proves too
/// little: a member without a leader serves some calls and refuses the others.
/// Check: `a_server_that_fails_at_once`.
pub(in crate::engine::channel) const STABLE_AGE: Duration = secs(1);
/// The backoff starts again if nothing has waited for a connection for this long.
pub(super) const BACKOFF_RESET: Duration = secs(14);
/// How long a call waits for a spare that is left from a session, before the client dials.
/// Check: `a_call_does_not_wait_long_for_the_spare_of_a_former_session`.
pub(super) const SPARE_PROBATION_WITHOUT_SESSION: Range<Duration> = millis(500)..secs(1);

// Sessions. The durations of this group shrink in proportion to a TTL below `REFERENCE_TTL`.

/// Check: `a_session_with_a_short_ttl`.
pub(super) const REFERENCE_TTL: Duration = secs(10);
/// The longest pause between attempts that cost the members little, such as dials of a closed port.
pub(crate) const SESSION_RETRY_DELAY: Duration = millis(500);
/// How long a spare may take to serve before the client dials. It is longer than an election, and
/// all holders of the failed member arrive at once.
/// Check: `a_holder_whose_two_members_hang`.
pub(super) const SPARE_PROBATION: Range<Duration> = secs(2)..millis(2500);
/// Replaces [`SPARE_PROBATION`] among three endpoints, unless the spare leaves a ping unanswered. If
/// two of three members do not serve, the quorum is probably lost, and handshakes take the CPU that
/// the election needs. Check: `time_to_elect_a_leader`.
pub(super) const LONG_SPARE_PROBATION: Range<Duration> = millis(2500)..millis(2700);
/// The probation of a new connection to a member. It doubles with each handshake.
pub(super) const NEW_CONNECTION_PROBATION: Range<Duration> = secs(1)..secs(2);
/// Before a repeated handshake while a cluster refuses calls, until the burst of handshakes is spent.
/// With one address, the burst then covers about 6 s, which a lease has left when its renewal is due.
pub(super) const SWITCHOVER_HANDSHAKE_PAUSE: Range<Duration> = millis(900)..millis(1100);
/// The pause before a renewal is repeated on a connection that already has a late one.
pub(super) const LATE_RENEWAL_PAUSE: Range<Duration> = secs(1)..secs(2);

// Slow responses.

/// For this long after a member has failed, the others take over its clients and may be slow, so
/// renewals are repeated as late as possible.
pub(super) const FAILOVER_WINDOW: Duration = secs(14);
/// No renewal or login is repeated sooner, however little of the lease is left.
/// Check: `the_last_moments_of_a_lease`.
pub(in crate::engine::channel) const MIN_HEDGE_DELAY: Duration = millis(250);
/// A renewal that takes this long indicates a busy member. Check: `a_rolling_restart_at_half_load`.
pub(super) const SLOW_ROUND_TRIP: Duration = millis(250);
/// The most by which the liveness checks of a busy member are delayed. With the default keepalive, a
/// call then still leaves a dead connection before its deadline.
pub(super) const MAX_GRACE: Duration = secs(2);
/// Limits a ping, and a probe with its dial. Nothing depends on their speed.
/// Check: `a_probe_that_a_proxy_gives_to_a_silent_member`.
pub(in crate::engine::channel) const PROBE_TIMEOUT: Duration = secs(14);
/// Between pings, after a burst. Each late renewal would otherwise cause one.
/// Check: `about_one_ping_per_second`.
pub(super) const PING_INTERVAL: Duration = secs(1);

// A calm cluster.

/// The age of a session at its first spare. A short script has ended by then.
/// Check: `only_a_session_that_lasts_has_a_spare`.
pub(super) const FIRST_SPARE_DELAY: Range<Duration> = secs(2)..secs(4);
/// The pause after the first attempt to find a spare. It doubles with each further one.
/// Check: `bounds`.
pub(super) const SPARE_RETRY_DELAY: Range<Duration> = secs(1)..secs(2);
/// Between the probes of a spare. Proxies commonly close a connection after 50 or 60 idle seconds.
/// Check: `frequent_goaways_do_not_prevent_a_spare`.
pub(super) const SPARE_PROBE_INTERVAL: Range<Duration> = secs(40)..secs(48);
/// From a fault to the dial of the next spare. It spreads the handshakes, and lets those go first that
/// a rolling restart or other clients need.
pub(super) const SPARE_REPLACEMENT_DELAY: Range<Duration> = secs(60)..secs(300);
/// Before each attempt to return to the first member.
/// Check: `a_drain_costs_one_dial`.
pub(super) const REBALANCING_INTERVAL: Range<Duration> = secs(60)..secs(300);
