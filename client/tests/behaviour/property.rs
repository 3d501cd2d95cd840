//! Random failures must never make a write run twice, or give a wrong outcome. Set
//! `KEYSTEAD_TEST_LONG` to try more seeds.

use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Outcome};

use crate::fake::{Act, CANCEL, Fake, INTERNAL_ERROR, REFUSED_STREAM};
use crate::time_limit::with_enough_time;

/// The requests of one seed, and the number of callers that share them.
const REQUESTS: usize = 60;
const CALLERS: usize = 6;
/// The deadline of each request, which limits the duration of the test.
const DEADLINE: Duration = Duration::from_millis(400);
/// The number of seeds, and how many run concurrently.
const SEEDS: u64 = 8;
const LONG_SEEDS: u64 = 400;
const AT_ONCE: u64 = 8;

fn random_act(random: &mut fastrand::Rng) -> Act {
    match random.u8(..18) {
        0 => Act::ResetHead(REFUSED_STREAM),
        1 => Act::Reset(INTERNAL_ERROR),
        2 => Act::Reset(CANCEL),
        3 => Act::GoAwayBefore,
        4 => Act::GoAwayAfter,
        5 => Act::DropAtHead,
        6 => Act::DropAfter,
        7 => Act::DropBeforeStatus,
        8 => Act::Ignore,
        9 => Act::Refuse(14, "etcdserver: no leader"),
        10 => Act::Refuse(2, "etcdserver: too many requests"),
        11 => Act::Refuse(7, "etcdserver: permission denied"),
        12 => Act::Fail(14, "etcdserver: leader changed"),
        13 => Act::Fail(14, "etcdserver: request timed out"),
        _ => Act::Response,
    }
}

/// How a write ended.
type Ending = Result<(), Outcome>;

async fn run(seed: u64, deadline: Duration) -> (Vec<Ending>, Vec<bytes::Bytes>) {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut script = || {
        (0..REQUESTS)
            .map(|_| random_act(&mut random))
            .collect::<Vec<_>>()
    };
    let fakes = [Fake::start(script()).await, Fake::start(script()).await];
    let options = ConnectOptions::new(fakes.iter().map(Fake::url));
    let client = Client::lazy(options).expect("the URLs are valid");
    let client = client.with_deadline(deadline);
    let callers = (0..CALLERS).map(|caller| {
        let client = client.clone();
        async move {
            let mut endings = Vec::new();
            for request in (caller..REQUESTS).step_by(CALLERS) {
                let ended = client.put(request.to_string(), "v").await;
                endings.push((request, ended.map(drop).map_err(|error| error.outcome)));
            }
            endings
        }
    });
    let mut endings: Vec<_> = futures::future::join_all(callers).await.concat();
    endings.sort_by_key(|(request, _)| *request);
    let ran = fakes.iter().flat_map(Fake::ran).collect();
    (endings.into_iter().map(|(_, ending)| ending).collect(), ran)
}

#[tokio::test]
async fn no_write_runs_twice_and_every_outcome_is_correct() {
    let start = keystead_harness::seed();
    let seeds = if keystead_harness::is_long() {
        LONG_SEEDS
    } else {
        SEEDS
    };
    for first in (start..start + seeds).step_by(AT_ONCE as usize) {
        let batch = (first..first + AT_ONCE).map(|seed| {
            with_enough_time(DEADLINE, async move |deadline| {
                let (endings, ran) = run(seed, deadline).await;
                check(seed, &endings, &ran);
                let responded = endings.into_iter().find_map(Result::ok);
                responded.ok_or(format!("seed {seed}: no write was answered"))
            })
        });
        futures::future::join_all(batch).await;
    }
}

fn check(seed: u64, endings: &[Ending], ran: &[bytes::Bytes]) {
    for (request, ending) in endings.iter().enumerate() {
        let key = request.to_string();
        let times = ran.iter().filter(|ran| **ran == key).count();
        let honest = match ending {
            Ok(()) => times == 1,
            Err(Outcome::NotApplied) => times == 0,
            Err(Outcome::Unknown) => times <= 1,
            Err(Outcome::Applied) => false,
        };
        assert!(
            honest,
            "seed {seed}, write {request}: {ending:?}, ran {times} times"
        );
    }
}
