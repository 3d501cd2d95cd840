//! Power cuts under load: many on the same disk, and some during the first moments of a new member.
//! `KEYSTEAD_POWER_CUTS` and `KEYSTEAD_FIRST_CUTS` set their numbers.

use std::time::{Duration, Instant};

use keystead_tests::{FileActivity, Random, TINY_LIMITS, is_long, seed, times};

use super::disk::OnLossyDisk;
use super::history::History;
use super::load::{Load, Round};

const CUTS: u64 = 25;
const LONG_CUTS: u64 = 2000;
const FIRST_CUTS: u64 = 3;
const LONG_FIRST_CUTS: u64 = 120;
/// The longest time between the begin of the load and the cut.
const LOAD: Duration = Duration::from_millis(250);
/// A new member works longer, so that it purges most of its log before the cut.
const FIRST_LOAD: Duration = Duration::from_millis(1200);
/// The approximate duration of a start.
const START: Duration = Duration::from_millis(80);
/// One in this many cuts is followed by another one during the next start.
const START_CUT_ONE_IN: u64 = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_power_cut_under_load_loses_no_acknowledged_write() {
    let Some(mut member) = OnLossyDisk::prepare(&TINY_LIMITS) else {
        return;
    };
    let cuts = times("KEYSTEAD_POWER_CUTS", CUTS, LONG_CUTS);
    let mut random = Random::new(seed());
    let mut history = History::default();
    let mut activity = FileActivity::default();
    let (mut compactions, mut slowest) = (0, Duration::ZERO);
    let begin = Instant::now();
    member.server.restart().await;
    for cut in 0..cuts {
        let round = write_until_cut(&mut member, &history, cut, LOAD, &mut random).await;
        compactions += round.compactions.iter().filter(|(_, done)| *done).count() as u64;
        activity.look(&member.data());
        if random.one_in(START_CUT_ONE_IN) {
            cut_while_starting(&mut member, &mut random).await;
        }
        let started = Instant::now();
        member.server.restart().await;
        slowest = slowest.max(started.elapsed());
        let channel = member.server.channel();
        history.check(round, &channel, &mut random).await;
    }
    let mut counts = vec![
        ("acknowledged writes found", history.acknowledged),
        ("equal hashes", history.hashes_compared),
        ("physical compactions", compactions),
    ];
    counts.extend(activity.counts());
    println!(
        "{cuts} power cuts in {:?}, slowest start {slowest:?}: {counts:?}",
        begin.elapsed()
    );
    for (what, count) in counts {
        assert!(
            count > 0 || !is_long(),
            "the run proves too little: {what} is 0"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_power_cut_during_the_first_start_of_a_member_loses_no_acknowledged_write() {
    let lives = times("KEYSTEAD_FIRST_CUTS", FIRST_CUTS, LONG_FIRST_CUTS);
    let mut random = Random::new(seed());
    for _ in 0..lives {
        let Some(mut member) = OnLossyDisk::prepare(&TINY_LIMITS) else {
            return;
        };
        cut_while_starting(&mut member, &mut random).await;
        member.server.restart().await;
        let mut history = History::default();
        let round = write_until_cut(&mut member, &history, 0, FIRST_LOAD, &mut random).await;
        member.server.restart().await;
        let channel = member.server.channel();
        history.check(round, &channel, &mut random).await;
    }
}

/// Lets clients write for a while, then cuts the power.
async fn write_until_cut(
    member: &mut OnLossyDisk,
    history: &History,
    number: u64,
    max_duration: Duration,
    random: &mut Random,
) -> Round {
    let channel = member.server.channel();
    let load = Load::start(&channel, number, history.leases(), random);
    let moment = random.below(max_duration.as_millis() as u64);
    tokio::time::sleep(Duration::from_millis(moment)).await;
    member.server.kill();
    let round = load.stop().await;
    member.cut(random.bits());
    round
}

async fn cut_while_starting(member: &mut OnLossyDisk, random: &mut Random) {
    member.server.launch();
    let moment = random.below(START.as_millis() as u64);
    tokio::time::sleep(Duration::from_millis(moment)).await;
    member.cut(random.bits());
}
