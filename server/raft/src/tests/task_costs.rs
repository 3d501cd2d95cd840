//! Ceilings for the work of the core threads' schedulers. Each poll follows a notification or a
//! timer.

use tokio::runtime::Builder;

use super::cluster::Cluster;
use super::put;
use crate::task::counts::{POLLS, TASKS};

/// For a lone put through a follower, on all three members together.
const MAX_POLLS: u64 = 70;
const PUTS: usize = 200;

#[test]
fn a_lone_put_starts_no_task_and_stays_within_its_polls() {
    let cluster = Cluster::started(3);
    let follower = cluster.follower();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let take_counts = |member| {
        // openraft runs the closure on the core thread, which costs one poll.
        let raft = &cluster.member(member).0.raft;
        let counts = raft.with_raft_state(|_| (TASKS.take(), POLLS.take() - 1));
        runtime.block_on(counts).unwrap()
    };

    let (mut tasks, mut polls) = (Vec::new(), Vec::new());
    for _ in 0..PUTS {
        cluster.write(follower, &put("key", "value"));
        cluster.settled();
        let counts = [0, 1, 2].map(take_counts);
        tasks.push(counts.iter().map(|it| it.0).sum());
        polls.push(counts.iter().map(|it| it.1).sum());
    }

    let (tasks, polls) = (usual(tasks), usual(polls));
    println!("a put starts {tasks} tasks and takes {polls} polls");
    assert_eq!(tasks, 0);
    assert!((1..=MAX_POLLS).contains(&polls));
}

/// Heartbeats and pings only add to a count, so a low percentile is free of them on a busy machine
/// too.
fn usual(mut counts: Vec<u64>) -> u64 {
    counts.sort_unstable();
    counts[counts.len() / 10]
}
