//! Barriers:
//!
//! - A wait succeeds only after a release.
//! - A waiter that has seen the barrier sees its release, although the next revision holds it
//!   again.
//! - A timeout is reported only if the cluster responded at the end of the time limit.

use std::cell::Cell;

use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, HOSTS};
use super::{cancellable, millis, secs, simulate, together};
use crate::types::error::Kind;

#[test]
fn barriers_keep_their_invariants() {
    simulate(async |cluster, end| {
        cluster.shared.write(|store| store.set("gate", ""));
        // For each host, the start of its wait, and the first release after that wait began to
        // watch.
        let waits = [(); HOSTS].map(|()| Cell::new((Instant::now(), None)));
        let releases = async {
            while Instant::now() < end {
                sleep(millis(15_000)).await;
                cluster.shared.write(|store| {
                    store.unset("gate");
                    store.set("gate", "");
                });
                for (wait, host) in waits.iter().zip(&cluster.shared.hosts) {
                    let (began, release) = wait.get();
                    let is_watching = *host.created_watch.lock() > Some(began);
                    wait.set((began, release.or(is_watching.then(Instant::now))));
                }
            }
        };
        let waiters = together((0..HOSTS).map(async |host| {
            let barrier = Cluster::client(host).barrier("gate");
            while Instant::now() < end {
                let (began, limit, revision) =
                    (Instant::now(), millis(10_000), cluster.store().revision());
                waits[host].set((began, None));
                match cancellable(barrier.wait_within(limit)).await {
                    Some(Ok(true)) => assert!(
                        cluster.store().revision() > revision,
                        "there was no release"
                    ),
                    Some(Ok(false)) => {
                        cluster.assert_responded(host, began + limit, "the barrier is held");
                        assert!(
                            waits[host].get().1.is_none_or(|at| at >= began + limit),
                            "a release was missed"
                        );
                    }
                    Some(Err(error)) => assert_eq!(error.kind, Kind::Unavailable, "{error}"),
                    None => {}
                }
                sleep(secs(1)).await;
            }
        }));
        tokio::join!(releases, waiters);
    });
}
