//! Tables of cases for the assessment and the ranking. Member 1 assesses, and leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::assessment::{Assessment, Facts, Withdrawal};
use super::backoff::Backoff;
use super::condition::Condition::{self, Behind, Damaged, Fit, Full, Hung, Slow, Stopping};
use super::ranking::Reason;
use super::table::{Report, Table};
use crate::disks::Speed;
use crate::types::member_info::MemberInfo;
use crate::types::type_config::{Membership, StoredMembership};

const SECOND: Duration = Duration::from_secs(1);

/// Voters with the ids from 1, all connected on a LAN.
fn cluster(conditions: &[Condition]) -> Table {
    let ids = || 1..=conditions.len() as u64;
    let nodes = BTreeMap::from_iter(ids().map(|id| (id, MemberInfo::default())));
    let membership = Membership::new(vec![ids().collect()], nodes).unwrap();
    let reports = ids().zip(conditions).map(|(id, &condition)| {
        let log_secs = match condition {
            Slow => 4,
            Hung => 5,
            _ => 0,
        };
        let report = Report {
            condition,
            alarm: condition.alarm(),
            waits: [log_secs * SECOND, Duration::ZERO],
            has_synced: id != 1,
            links: ids()
                .filter(|it| *it != id)
                .map(|it| (it, SECOND / 1000))
                .collect(),
            is_earlier_release: false,
        };
        (id, report)
    });
    Table {
        membership: Arc::new(StoredMembership::new(None, membership)),
        reports: reports.collect(),
        ..Table::default()
    }
}

impl Table {
    fn with(mut self, id: u64, change: impl FnOnce(&mut Report)) -> Self {
        change(self.reports.get_mut(&id).unwrap());
        self
    }

    fn syncs(self, id: u64, millis: u64) -> Self {
        self.with(id, |it| it.waits[0] = Duration::from_millis(millis))
    }

    /// Only in one direction.
    fn cut(self, from: u64, to: u64) -> Self {
        self.with(from, |it| it.links.retain(|id, _| *id != to))
    }

    fn down(mut self, id: u64) -> Self {
        self.reports.remove(&id);
        Vec::from_iter(self.reports.keys().copied())
            .into_iter()
            .fold(self, |it, from| it.cut(from, id))
    }

    fn learner(mut self, id: u64) -> Self {
        let nodes = BTreeMap::from_iter(self.reports.keys().map(|it| (*it, MemberInfo::default())));
        let voters = nodes.keys().copied().filter(|it| *it != id).collect();
        let membership = Membership::new(vec![voters], nodes).unwrap();
        self.membership = Arc::new(StoredMembership::new(None, membership));
        self
    }

    /// Member 1 has had the current round trips in its term, and no shorter ones.
    fn measured(mut self) -> Self {
        self.shortest_round_trips = self.reports[&1].links.clone();
        self
    }

    fn distant(mut self, id: u64, millis: u64) -> Self {
        for (from, report) in &mut self.reports {
            let far = report
                .links
                .iter_mut()
                .filter(|(to, _)| *from == id || **to == id);
            far.for_each(|(_, it)| *it = Duration::from_millis(millis));
        }
        self
    }
}

#[test]
fn a_leader_hands_over_only_if_the_cluster_gains_and_its_successor_stays() {
    use Reason::{Damage, Distance, Health, Reach};
    let fit = || cluster(&[Fit; 3]);
    let leader = |condition| cluster(&[condition, Fit, Fit]);
    #[rustfmt::skip]
    let cases = [
        ("healthy", fit(), None),
        ("a follower is down", fit().down(3), None),
        ("a follower is full", cluster(&[Fit, Full, Fit]), None),
        ("delayed by its load", fit().distant(1, 90), None),
        ("all are far apart", fit().distant(1, 700).distant(2, 700), None),
        ("far away", fit().distant(1, 300), Some((3, Distance))),
        ("busy with a catch-up", cluster(&[Fit, Behind, Fit]).distant(1, 300), None),
        ("a follower cannot call it", fit().cut(3, 1), Some((2, Reach))),
        ("a learner cannot call it", cluster(&[Fit; 4]).learner(4).cut(4, 1), None),
        ("only a hung member reaches all", cluster(&[Fit, Hung, Fit]).cut(1, 3), None),
        ("slow, but every quorum needs it", leader(Slow).cut(2, 3), None),
        ("hung beside a distant follower", leader(Hung).distant(3, 450), Some((3, Health))),
        ("slow beside a mildly slow one", leader(Slow).syncs(2, 400), Some((3, Health))),
        ("the first of three to hang", leader(Hung).syncs(2, 4900).syncs(3, 4900), None),
        ("full, and a follower is down", leader(Full).down(3), None),
        ("damaged", cluster(&[Damaged, Fit, Fit, Fit, Stopping]), Some((4, Health))),
        ("damaged, and a new member is a learner", leader(Damaged).learner(3), Some((2, Damage))),
        ("all are damaged", cluster(&[Damaged; 3]), None),
        ("stopping", cluster(&[Stopping, Fit, Fit, Fit, Full]), Some((4, Health))),
        ("one successor is far", cluster(&[Full, Fit, Fit, Fit, Fit]).distant(5, 450), Some((4, Health))),
    ];
    for (case, table, expected) in cases {
        let better = table.better_leaders(1).into_iter();
        let best = better.max_by_key(|(id, _)| table.ranks()[id]);
        assert_eq!(best, expected, "{case}");
        assert!(
            best.is_none_or(|(id, _)| table.better_leaders(id).is_empty()),
            "{case}"
        );
    }
}

#[test]
fn a_leader_leaves_a_far_site_but_not_its_load() {
    let fit = || cluster(&[Fit; 3]);
    #[rustfmt::skip]
    let cases = [
        ("at the far site", fit().distant(1, 80).measured(), &[2, 3][..]),
        ("at the main site", fit().distant(3, 80).measured(), &[]),
        ("in another zone", fit().distant(1, 10).measured(), &[]),
        ("delayed by its load", fit().measured().distant(1, 80), &[]),
        ("the main site has no quorum", fit().distant(1, 80).measured().down(2), &[]),
        ("one there is slow", cluster(&[Fit, Slow, Fit]).distant(1, 80).measured(), &[3]),
    ];
    for (case, table, expected) in cases {
        assert_eq!(
            Vec::from_iter(table.closer_leaders(1).into_keys()),
            expected,
            "{case}"
        );
    }
}

#[test]
fn the_neighbour_of_a_restarting_leader_is_its_closest_successor() {
    let table = cluster(&[Stopping, Fit, Fit]).distant(3, 80);
    assert_eq!(table.latency(2), table.latency(3));
    assert!(table.distance(2).unwrap() < table.distance(3).unwrap());
}

#[test]
fn a_full_member_withdraws_if_a_healthy_majority_is_left_and_else_has_an_alarm() {
    let full = || cluster(&[Full, Fit, Fit]);
    let earlier = |it: &mut Report| it.is_earlier_release = true;
    #[rustfmt::skip]
    let cases = [
        ("the others are fit", full(), true, &[][..]),
        ("one is slow", cluster(&[Full, Slow, Fit]), true, &[]),
        ("only it misses one", full().cut(1, 3), true, &[]),
        ("one is down", full().down(3), false, &[1]),
        ("one hangs", cluster(&[Full, Hung, Fit]), false, &[1]),
        ("the others cannot talk", full().cut(2, 3), false, &[1]),
        ("one is damaged", cluster(&[Full, Fit, Damaged]), false, &[1, 3]),
        ("no quorum", full().down(2).down(3), false, &[]),
        ("a single member", cluster(&[Full]), false, &[1]),
        ("stored for an earlier release", full().down(3).with(2, earlier), false, &[]),
    ];
    for (case, mut table, is_withdrawn, alarmed) in cases {
        let mut facts = Facts::default();
        facts.faults.is_full = true;
        let health = Assessment::new(1, SECOND).assess(&facts, &mut table);
        assert_eq!(
            (health.condition, health.withdrawal),
            (Full, is_withdrawn.then_some(Withdrawal::Complete)),
            "{case}"
        );
        assert_eq!(
            Vec::from_iter(health.alarms.iter().map(|it| it.member_id)),
            alarmed,
            "{case}"
        );
    }
}

#[test]
fn a_write_commits_if_the_logs_of_its_member_and_of_a_quorum_sync() {
    let fit = || cluster(&[Fit; 3]);
    let mut remote = cluster(&[Fit; 5]).cut(1, 3).cut(1, 4).cut(1, 5);
    remote.reports.retain(|id, _| *id <= 2);
    #[rustfmt::skip]
    let cases = [
        ("one other syncs", fit(), &[1, 3][..], true),
        ("no other syncs", fit(), &[1], false),
        ("only the others sync", fit(), &[2, 3], false),
        ("one is down, and one hangs", fit().down(3), &[1], false),
        ("only a learner syncs", cluster(&[Fit; 4]).learner(4), &[1, 4], false),
        ("it reaches only the leader", remote, &[1, 2], true),
        ("a single member", cluster(&[Fit]), &[1], true),
    ];
    for (case, table, synced, expected) in cases {
        assert_eq!(table.would_commit(1, synced), expected, "{case}");
    }
}

#[test]
fn members_that_lag_together_keep_their_clients() {
    let facts = Facts {
        lag: 5 * SECOND,
        ..Facts::default()
    };
    for (other, is_withdrawn) in [(Fit, true), (Behind, false), (Hung, false)] {
        let health = Assessment::new(1, SECOND).assess(&facts, &mut cluster(&[Fit, Fit, other]));
        assert_eq!(health.withdrawal.is_some(), is_withdrawn, "{other:?}");
    }
}

/// The seconds at which member 1 reaches each step of a withdrawal, given the state in each second.
fn steps(state: impl Fn(u32) -> (Facts, Table)) -> [Option<u32>; 3] {
    [Withdrawal::Begun, Withdrawal::Lagging, Withdrawal::Complete].map(|step| {
        let mut assessment = Assessment::new(1, SECOND);
        (0..200).find(|secs| {
            let (mut facts, mut table) = state(*secs);
            facts.now = *secs * SECOND;
            assessment.assess(&facts, &mut table).withdrawal >= Some(step)
        })
    })
}

fn lagging(secs: u32) -> Facts {
    Facts {
        lag: secs * SECOND,
        ..Facts::default()
    }
}

fn stalled(secs: u32, mut facts: Facts) -> Facts {
    facts.speeds[0] = Speed {
        waiting: secs * SECOND,
        longest: secs * SECOND,
        is_slow: secs >= 1,
        is_stalled: secs >= 5,
    };
    facts
}

#[test]
fn all_streams_end_only_after_a_healthier_quorum_has_been_ahead_for_30_s() {
    let fit = || cluster(&[Fit; 3]);
    let alone = || fit().down(2).down(3);
    let deposed = |secs| Facts {
        cannot_follow: true,
        ..lagging(secs)
    };
    let almost = |secs: u32| fit().syncs(2, 900 * u64::from(secs));
    #[rustfmt::skip]
    let cases = [
        ("a growing lag", steps(|t| (lagging(t), fit())), [Some(5), Some(7), Some(30)]),
        ("a steady lag", steps(|t| (lagging(t.min(9)), fit())), [Some(5), Some(7), Some(30)]),
        ("separate lags", steps(|t| (lagging((t % 50).saturating_sub(20)), fit())), [Some(25), Some(27), None]),
        ("a hung disk", steps(|t| (stalled(t, lagging(t)), fit())), [Some(5), Some(6), Some(30)]),
        ("a former leader", steps(|t| (stalled(t, deposed(t)), fit())), [Some(1), Some(6), Some(30)]),
        ("hung, but current", steps(|t| (stalled(t, lagging(0)), fit())), [Some(5), None, None]),
        ("the first to hang", steps(|t| (stalled(t, lagging(t)), almost(t))), [None; 3]),
        ("no quorum", steps(|t| (lagging(t), alone())), [None; 3]),
        ("the quorum returns", steps(|t| (lagging(t), if t < 100 { alone() } else { fit() })), [Some(100), Some(101), Some(124)]),
    ];
    for (case, steps, expected) in cases {
        assert_eq!(steps, expected, "{case}");
    }
}

#[test]
fn a_member_is_stale_while_it_knows_that_others_have_continued_without_it() {
    let mut assessment = Assessment::new(1, SECOND);
    let table = |has_quorum| match has_quorum {
        true => cluster(&[Fit; 3]),
        false => cluster(&[Fit; 3]).down(2).down(3),
    };
    for (step, lag_secs, has_quorum, is_auth_enabled, expected) in [
        ("a short lag", 4, true, true, false),
        ("a quorum loss", 9, false, true, false),
        ("no users", 9, true, false, false),
        ("left behind", 9, true, true, true),
        ("a later quorum loss", 9, false, true, true),
        ("caught up", 0, true, true, false),
    ] {
        let facts = Facts {
            lag: lag_secs * SECOND,
            is_auth_enabled,
            ..Facts::default()
        };
        assert_eq!(
            assessment.assess(&facts, &mut table(has_quorum)).is_stale,
            expected,
            "{step}"
        );
    }

    let mut facts = Facts::default();
    facts.faults.cannot_apply = true;
    assert!(assessment.assess(&facts, &mut table(false)).is_stale);
    assert!(!assessment.assess(&facts, &mut cluster(&[Fit])).is_stale);
}

#[test]
fn a_disk_is_slow_only_beside_a_quorum_that_has_shown_to_be_faster() {
    let fit = || cluster(&[Fit; 3]);
    for (case, mut table, secs, expected) in [
        ("fast others", fit(), 1, Slow),
        ("ten times faster", fit().syncs(2, 400), 4, Slow),
        ("a little faster", fit().syncs(2, 300), 1, Fit),
        (
            "merely idle",
            fit().with(2, |it| it.has_synced = false),
            1,
            Fit,
        ),
        ("fast but full", cluster(&[Fit, Fit, Full]), 1, Fit),
        ("alone", cluster(&[Fit]), 4, Fit),
        ("hung alone", cluster(&[Fit]), 5, Hung),
    ] {
        let mut facts = Facts::default();
        facts.speeds[0] = Speed {
            waiting: secs * SECOND,
            longest: secs * SECOND,
            is_slow: true,
            is_stalled: secs >= 5,
        };
        let health = Assessment::new(1, SECOND).assess(&facts, &mut table);
        assert_eq!(health.condition, expected, "{case}");
    }
}

#[test]
fn a_condition_worsens_at_once_and_improves_later_after_each_relapse() {
    let (mut assessment, mut table) = (Assessment::new(1, SECOND), cluster(&[Fit; 3]));
    let mut facts = Facts::default();
    let mut is_behind = |lag_secs: u32| {
        (facts.now, facts.lag) = (facts.now + SECOND, lag_secs * SECOND);
        let health = assessment.assess(&facts, &mut table);
        assert_eq!(health.withdrawal.is_some(), health.condition == Behind);
        health.withdrawal.is_some()
    };
    for (calm_secs, quiet_secs) in [(9, 1), (0, 2), (3, 4), (0, 8), (0, 8), (60, 1)] {
        assert!(!(0..calm_secs).any(|_| is_behind(4)));
        assert!((0..50).all(|_| is_behind(5)));
        assert_eq!((1..100).find(|_| !is_behind(0)), Some(quiet_secs));
    }
}

#[test]
fn a_cause_that_never_ends_gets_pauses_that_double_up_to_the_longest() {
    let mut backoff = Backoff::new(4 * SECOND, 64 * SECOND);
    let acts = |secs: &u32| {
        let is_over = backoff.is_over(*secs * SECOND);
        if is_over {
            backoff.begin(*secs * SECOND);
        }
        is_over
    };
    assert_eq!(
        Vec::from_iter((0..300).filter(acts)),
        [0, 4, 12, 28, 60, 124, 188, 252]
    );
}
