//! Ceilings for the work of the core threads' schedulers.

use tokio::runtime::Builder;

use super::cluster::Cluster;
use super::put;
use crate::task::counts;

/// For a lone put through a follower, on all three members together.
const MAX_POLLS: u64 = 70;
const MAX_NOTIFICATIONS: u64 = 85;
const PUTS: usize = 200;

#[test]
fn a_lone_put_starts_no_task_and_stays_within_its_polls_and_notifications() {
    let cluster = Cluster::started(3);
    let follower = cluster.follower();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let take_counts = |member| {
        // openraft runs the closure on the core thread, which costs a notification and a poll.
        let raft = &cluster.member(member).0.raft;
        let counts = runtime.block_on(raft.with_raft_state(|_| counts::take()));
        let [tasks, polls, notifications] = counts.unwrap();
        [tasks, polls - 1, notifications - 1]
    };

    let mut samples = [Vec::new(), Vec::new(), Vec::new()];
    for _ in 0..PUTS {
        cluster.write(follower, &put("key", "value"));
        cluster.settled();
        let members = [0, 1, 2].map(take_counts);
        for (index, sample) in samples.iter_mut().enumerate() {
            sample.push(members.iter().map(|counts| counts[index]).sum());
        }
    }

    let [tasks, polls, notifications] = samples.map(usual);
    println!("a put takes {tasks} new tasks, {polls} polls and {notifications} notifications");
    assert_eq!(tasks, 0);
    assert!((1..=MAX_POLLS).contains(&polls));
    assert!((1..=MAX_NOTIFICATIONS).contains(&notifications));
}

/// Heartbeats and pings only add to a count, so a low percentile is free of them on a busy machine
/// too.
fn usual(mut counts: Vec<u64>) -> u64 {
    counts.sort_unstable();
    counts[counts.len() / 10]
}
