//! Turns the facts about this member, and the reports of the others, into its [`Health`].

use std::time::Duration;

use keystead_proto::etcdserverpb::AlarmMember;

use super::backoff::Backoff;
use super::condition::{Condition, Effect};
use super::faults::Faults;
use super::table::Table;
use crate::disks::{Disk, Speed, hung_after, slow_after};

/// A withdrawal is complete after this many times the lag that begins it: 30 s by default.
const PATIENCE: u32 = 6;

/// How far a member has left its clients to a healthier quorum. Most faults end within seconds, so
/// the steps that can harm a client come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Withdrawal {
    /// It redirects the calls that their clients repeat elsewhere.
    Begun,
    /// Its events are late, so it also ends the streams that ask for a leader.
    Lagging,
    /// It ends all streams, although some clients never resume them.
    Complete,
}

/// This member's condition, and what follows from it and from those of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The condition.
    pub condition: Condition,
    /// It cannot serve, and leaves its clients to a quorum that is in better condition.
    pub withdrawal: Option<Withdrawal>,
    /// It knows that it does not follow the log, so its users and roles may have been revoked.
    pub(crate) is_stale: bool,
    /// Whether each of [`Disk::ALL`] is slow or hung.
    pub(crate) stalled: [bool; 2],
    /// The alarms of full and damaged voters, for as long as every quorum needs one of them.
    pub(crate) alarms: Vec<AlarmMember>,
}

/// The latest results of the sensors.
#[derive(Clone, Copy, Default)]
pub(crate) struct Facts {
    /// The sum of the sampling intervals, so that a freeze of the whole process counts as one.
    pub(crate) now: Duration,
    pub(crate) faults: Faults,
    /// In the order of [`Disk::ALL`].
    pub(crate) speeds: [Speed; 2],
    /// How long the oldest entry that another leader has committed has been unapplied.
    pub(crate) lag: Duration,
    /// Another member leads, but this one cannot save its vote, and so applies nothing.
    pub(crate) cannot_follow: bool,
    pub(crate) is_auth_enabled: bool,
}

/// Makes a condition worsen at once, and improve after a quiet time that doubles with each relapse.
pub(crate) struct Assessment {
    me: u64,
    lag_limit: Duration,
    /// For each of [`Disk::ALL`], and for the lag.
    recoveries: [Backoff; 3],
    /// The lag has reached its limit beside a quorum. A quorum loss also leaves entries unapplied.
    is_left_behind: bool,
    /// For how long the current lag has been above its limit beside a healthier quorum.
    outpaced: Duration,
    assessed_at: Duration,
}

impl Assessment {
    pub(crate) fn new(me: u64, election_timeout: Duration) -> Self {
        let quiet = slow_after(election_timeout);
        Self {
            me,
            lag_limit: hung_after(election_timeout),
            recoveries: [Backoff::new(quiet, 8 * quiet); 3],
            is_left_behind: false,
            outpaced: Duration::ZERO,
            assessed_at: Duration::ZERO,
        }
    }

    /// Also enters the result in `table`, as this member's report.
    pub(crate) fn assess(&mut self, facts: &Facts, table: &mut Table) -> Health {
        let Facts {
            now,
            faults,
            speeds,
            lag,
            cannot_follow,
            is_auth_enabled,
        } = *facts;
        let stalled = Disk::ALL.map(|disk| {
            let speed = speeds[disk as usize];
            // Disks that are all equally slow still serve.
            let is_outpaced = speed.is_slow && table.has_faster_quorum(disk, speed.longest);
            self.recoveries[disk as usize].hold(now, speed.is_stalled || is_outpaced)
        });
        let is_behind = self.recoveries[2].hold(now, lag >= self.lag_limit);
        let conditions = [
            (
                faults.has_proven_damage() || faults.has_mismatch,
                Condition::Damaged,
            ),
            (faults.is_full, Condition::Full),
            (faults.is_stopping, Condition::Stopping),
            (speeds.iter().any(|it| it.is_stalled), Condition::Hung),
            (faults.is_suspect, Condition::Suspect),
            (stalled.contains(&true), Condition::Slow),
            (is_behind, Condition::Behind),
        ];
        let condition = conditions
            .iter()
            .find(|it| it.0)
            .map_or(Condition::Fit, |it| it.1);

        let own = table.reports.entry(self.me).or_default();
        (own.condition, own.alarm) = (condition, faults.alarm());
        own.waits = speeds.map(|it| it.longest);

        let cannot_serve = is_behind || cannot_follow || condition.effect() >= Effect::Withdraws;
        let is_withdrawn = cannot_serve && table.has_healthier_quorum(self.me);
        let elapsed = now - std::mem::replace(&mut self.assessed_at, now);
        if !is_behind {
            self.outpaced = Duration::ZERO;
        } else if is_withdrawn && lag > self.lag_limit {
            self.outpaced += elapsed;
        }

        self.is_left_behind =
            lag >= self.lag_limit && (self.is_left_behind || table.best_quorum().is_some());
        let has_other_voters = table.voters().iter().flatten().any(|it| *it != self.me);
        // Damage lasts, so the others may have enabled authentication since.
        let is_stale =
            faults.cannot_apply && has_other_voters || self.is_left_behind && is_auth_enabled;
        let mut alarms = table.alarms();
        alarms.retain(|it| faults.cannot_apply || !table.stores(it.alarm()));
        Health {
            condition,
            withdrawal: is_withdrawn.then(|| self.withdrawal(condition)),
            is_stale,
            stalled,
            alarms,
        }
    }

    fn withdrawal(&self, condition: Condition) -> Withdrawal {
        // Members that apply the same large entry do not report their lag at the same moment.
        let margin = match condition {
            Condition::Behind => self.lag_limit / 5,
            _ => Duration::ZERO,
        };
        let has_lasted = self.lag_limit + self.outpaced >= PATIENCE * self.lag_limit;
        if has_lasted || condition.effect() == Effect::Evicts {
            Withdrawal::Complete
        } else if self.outpaced > margin {
            Withdrawal::Lagging
        } else {
            Withdrawal::Begun
        }
    }
}
