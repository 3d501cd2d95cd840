//! Tells the client port how to receive connections, and when to send the open ones away.
//!
//! A proxy learns late that a member is not ready, and leads clients back to it. So the member
//! repeats its GOAWAY, at intervals that double to bound the reconnections.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_proto::internal::Role;
use tokio::time::{Instant, sleep, sleep_until};

use crate::member::local_member::LocalMember;
use crate::member::serving::State;
use crate::net::Reception;
use crate::replicator::DETACHED_AFTER;

/// A member is leaderless after this many election timeouts without a leader, as in etcd.
const LEADERLESS_ELECTIONS: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// How long a proxy may take to notice that the member is not ready. The chart's probe needs 9 s.
const PROXY_DELAY: Duration = Duration::from_secs(15);
/// The longest pause during that time.
const EARLY_PAUSE: Duration = Duration::from_secs(3);
/// How soon the member notices that it has a leader again.
const LEADER_CHECK: Duration = Duration::from_millis(50);

/// The reception that the member's states call for, after it has been away for this long.
pub(crate) fn reception(member: &LocalMember, away: Duration) -> Reception {
    let states = member.states().into_iter().flatten();
    match states
        .map(|it| it.reception(member.config.prefer_failover))
        .max()
    {
        // A connection that a proxy has led here is its client's only one.
        Some(Reception::Hold) if away < PROXY_DELAY => Reception::HoldBriefly,
        reception => reception.unwrap_or_default(),
    }
}

/// Updates [`LocalMember::reception`]. Runs until it is dropped.
pub(crate) async fn direct(member: Arc<LocalMember>) {
    let (mut health, mut roles) = (member.consensus.health(), member.auth_events.subscribe());
    let mut ticks = member
        .consensus
        .cadence()
        .interval(member.config.consensus.election_timeout);
    let (mut states, mut missed) = (member.states(), 0_u32);
    let (mut pause, mut last_round) = (FIRST_PAUSE, Instant::now());
    let mut away_since: Option<Instant> = None;
    let (mut logged, mut had_source) = (None, Instant::now());
    loop {
        let is_new = std::mem::replace(&mut states, member.states()) != states;
        let away = away_since.map_or(Duration::ZERO, |it| it.elapsed());
        let reception = reception(&member, away);
        let is_away = reception != Reception::Open;
        away_since = is_away.then(|| away_since.unwrap_or_else(Instant::now));

        log_change(&member, &mut logged);

        let is_round = is_away && (is_new || last_round.elapsed() >= pause);
        if is_round {
            pause = match is_new {
                true => FIRST_PAUSE,
                false if away < PROXY_DELAY => EARLY_PAUSE.min(2 * pause),
                false => LONGEST_PAUSE.min(2 * pause),
            };
            last_round = Instant::now();
        }
        member
            .reception
            .send_if_modified(|it| std::mem::replace(it, reception) != reception || is_round);

        tokio::select! {
            Ok(()) = health.changed() => {}
            Ok(()) = roles.changed() => check_successor(&member),
            () = sleep_until(last_round + pause), if is_away => {}
            () = sleep(LEADER_CHECK), if states.contains(&Some(State::Leaderless)) => {}
            _ = ticks.tick() => {
                let has_leader = member.consensus.status().leader != 0;
                missed = if has_leader { 0 } else { missed.saturating_add(1) };
                member.misses_leader.store(missed >= LEADERLESS_ELECTIONS, Ordering::Relaxed);
                check_source(&member, &mut had_source);
                check_successor(&member);
            }
        }
    }
}

/// Updates [`LocalMember::misses_source`]. While the lag is unknown, it counts from the last time at
/// which the member `had_source`, or was not meant to follow one.
fn check_source(member: &LocalMember, had_source: &mut Instant) {
    let now = Instant::now();
    let lag = match member.role() {
        Role::Standby if !member.is_held() => member.role_status().report.lag,
        _ => Some(Duration::ZERO),
    };
    if let Some(level) = lag.and_then(|lag| now.checked_sub(lag)) {
        *had_source = level.max(*had_source);
    }

    let misses = now - *had_source >= DETACHED_AFTER;
    note_site(
        member,
        &member.misses_source,
        misses,
        "the standby has lost its source",
    );
}

/// Updates [`LocalMember::has_successor`].
fn check_successor(member: &LocalMember) {
    let is_superseded = member.role_status().is_superseded;
    let cause = "another cluster has taken over";
    note_site(member, &member.has_successor, is_superseded, cause);
}

/// Sets one of the flags that end the watches that require a leader, and logs a change.
fn note_site(member: &LocalMember, flag: &AtomicBool, is_outdated: bool, cause: &str) {
    if flag.swap(is_outdated, Ordering::Relaxed) == is_outdated {
        return;
    }
    member.site_events.send_replace(());
    match is_outdated {
        true => tracing::warn!("{cause}, so this member ends the watches that require a leader"),
        false => tracing::info!("no longer ending the watches that require a leader"),
    }
}

/// Logs when the member starts or stops sending clients away, and when its reason changes.
fn log_change(member: &LocalMember, logged: &mut Option<(&'static str, Reception)>) {
    let causes = member.states().into_iter().flatten().filter_map(|state| {
        let reason = match state {
            State::Withdrawn(condition) | State::Evicting(condition) => condition.name(),
            State::Leaderless => "no leader",
            State::Demoted => "demoted",
            State::Held => "held",
            State::Superseded => "superseded",
            State::Standby | State::Loading { .. } => "standby",
            State::Starting | State::Stale(_) | State::Detached => return None,
        };
        Some((reason, state.reception(member.config.prefer_failover)))
    });
    let cause = causes
        .filter(|it| it.1 != Reception::Open)
        .max_by_key(|it| it.1);
    if std::mem::replace(logged, cause) == cause {
        return;
    }
    match cause {
        Some((reason, Reception::Redirect)) => {
            tracing::warn!(reason, "sending clients away if they can move without harm")
        }
        Some((reason, _)) => tracing::warn!(reason, "sending clients away"),
        None => tracing::info!("no longer sending clients away"),
    }
}
