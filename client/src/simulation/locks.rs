//! Locks, elections, semaphores and reader-writer locks:
//!
//! - The holders never exceed the smallest limit among them, and a writer is alone.
//! - The fencing tokens of exclusive holders increase.
//! - Mild faults cost no lock, and a waiter gets no error other than that of an outage.
//! - "Not free" is reported only if the cluster responded at the end of the time limit.
//! - A key that was released, lost or cancelled is removed soon after the cluster can be reached.

use std::cell::{Cell, RefCell};
use std::num::NonZeroU32;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, Faults, HOSTS};
use super::{
    SETTLE, assert_outage, cancellable, millis, one_in, secs, simulate, together, without_faults,
};
use crate::client::Client;
use crate::lock::guard::Guard;
use crate::types::error::Result;

/// The time to reconnect and remove a key. It is well below the TTL, which an outage restarts.
const REMOVAL: Duration = Duration::from_secs(7);

type Held = Rc<dyn Deref<Target = Guard>>;

fn held(guard: Option<impl Deref<Target = Guard> + 'static>) -> Option<Held> {
    guard.map(|guard| Rc::new(guard) as Held)
}

/// How a contender asks for the lock.
#[derive(Clone, Copy)]
enum Role {
    Lock,
    Candidate,
    Permit(u32),
    Reader,
    Writer,
}

impl Role {
    /// How many holders there may be, including this one.
    fn limit(self) -> usize {
        match self {
            Role::Permit(permits) => permits as usize,
            Role::Reader => usize::MAX,
            _ => 1,
        }
    }

    async fn acquire(self, client: &Client, limit: Option<Duration>) -> Result<Option<Held>> {
        let (lock, election, rwlock) = (client.lock("x"), client.election("x"), client.rwlock("x"));
        let semaphore =
            |permits| client.semaphore("x", NonZeroU32::new(permits).expect("not zero"));
        Ok(match (self, limit) {
            (Role::Lock, None) => held(Some(lock.lock().await?)),
            (Role::Lock, Some(limit)) => held(lock.try_lock_for(limit).await?),
            (Role::Candidate, None) => held(Some(election.campaign("me").await?)),
            (Role::Candidate, Some(limit)) => held(election.try_campaign_for("me", limit).await?),
            (Role::Permit(permits), None) => held(Some(semaphore(permits).acquire().await?)),
            (Role::Permit(permits), Some(limit)) => {
                held(semaphore(permits).try_acquire_for(limit).await?)
            }
            (Role::Reader, None) => held(Some(rwlock.read().await?)),
            (Role::Reader, Some(limit)) => held(rwlock.try_read_for(limit).await?),
            (Role::Writer, None) => held(Some(rwlock.write().await?)),
            (Role::Writer, Some(limit)) => held(rwlock.try_write_for(limit).await?),
        })
    }
}

struct Checker<'a> {
    cluster: &'a Cluster,
    holders: RefCell<Vec<(Held, Role)>>,
    last_token: Cell<i64>,
    /// The host, the fencing token and the time of each release whose key may still exist.
    released: RefCell<Vec<(usize, i64, Instant)>>,
    acquisitions: Cell<u32>,
}

impl Checker<'_> {
    async fn contend(&self, client: &Client, host: usize, role: Role) {
        let limit = [None, None, Some(Duration::ZERO), Some(millis(3000))][fastrand::usize(..4)];
        let began = Instant::now();
        match cancellable(role.acquire(client, limit)).await {
            Some(Ok(Some(guard))) => self.hold(guard, host, role).await,
            Some(Ok(None)) => {
                let end = began + limit.expect("only a limited wait ends without the lock");
                self.cluster.assert_responded(host, end, "the lock is held");
            }
            Some(Err(error)) => assert_outage(&error),
            None => {}
        }
    }

    async fn hold(&self, guard: Held, host: usize, role: Role) {
        self.acquisitions.set(self.acquisitions.get() + 1);
        self.holders.borrow_mut().push((guard.clone(), role));
        self.check_holders();
        let token = guard.fencing_token();
        if role.limit() == 1 {
            assert!(
                self.last_token.replace(token) < token,
                "a fencing token went back"
            );
        }
        let work = millis(if one_in(8) { 15_000 } else { 1000 });
        if let Ok(loss) = timeout(work, guard.lost()).await {
            assert_eq!(
                self.cluster.faults,
                Faults::Severe,
                "a lock was lost: {loss}"
            );
        }
        self.check_holders();
        self.holders
            .borrow_mut()
            .retain(|(other, _)| !Rc::ptr_eq(other, &guard));
        self.released
            .borrow_mut()
            .push((host, token, Instant::now()));
        if fastrand::bool() {
            cancellable(guard.release()).await;
        }
    }

    fn check_holders(&self) {
        let holders = self.holders.borrow();
        let holders = Vec::from_iter(holders.iter().filter(|(guard, _)| guard.held()));
        for (guard, role) in &holders {
            assert!(
                holders.len() <= role.limit(),
                "{} holders exceed a limit",
                holders.len()
            );
            assert!(self.has_key(guard.fencing_token()), "a holder has no key");
        }
    }

    fn check_removals(&self) {
        self.released.borrow_mut().retain(|&(host, token, at)| {
            let is_due = at.max(self.cluster.calm_since(host)) + REMOVAL < Instant::now();
            assert!(
                !is_due || !self.has_key(token),
                "a released key is still there"
            );
            !is_due
        });
    }

    fn has_key(&self, token: i64) -> bool {
        self.cluster
            .store()
            .keys
            .values()
            .any(|kv| kv.create_revision == token)
    }
}

/// Each host has a contender in each role. They share its client, and so its session.
fn check(roles: [Role; 2]) {
    simulate(async |cluster, end| {
        let checker = Checker {
            cluster,
            holders: RefCell::default(),
            last_token: Cell::new(0),
            released: RefCell::default(),
            acquisitions: Cell::new(0),
        };
        let clients = Vec::from_iter((0..HOSTS).map(Cluster::client));
        let contenders = (0..HOSTS).flat_map(|host| roles.map(|role| (host, role)));
        let contenders = together(contenders.map(async |(host, role)| {
            while Instant::now() < end {
                checker.contend(&clients[host], host, role).await;
                sleep(millis(3000)).await;
            }
        }));
        tokio::join!(contenders, async {
            while Instant::now() < end + SETTLE {
                sleep(secs(1)).await;
                checker.check_removals();
            }
        });
        sleep(SETTLE).await;
        assert_eq!(cluster.store().keys.len(), 0, "keys are left behind");
        assert!(
            checker.acquisitions.get() >= 5,
            "the faults leave too few acquisitions"
        );
    });
}

#[test]
fn locks_and_elections_keep_their_invariants() {
    check([Role::Lock, Role::Candidate]);
}

#[test]
fn semaphores_keep_their_invariants() {
    check([Role::Permit(2), Role::Permit(5)]);
}

#[test]
fn a_semaphore_serves_the_tasks_of_all_clients_in_order_and_uses_all_permits() {
    without_faults(async |_| {
        let three = NonZeroU32::new(3).expect("three is not zero");
        let semaphores = [0, 1].map(|host| Cluster::client(host).semaphore("x", three));
        let began = Instant::now();
        together((0..60).map(async |number| {
            sleep(secs(number) / 10).await;
            let permit = semaphores[usize::from(number % 20 > 16)].acquire().await;
            assert_eq!(began.elapsed().as_secs() / 10, number / 3);
            sleep(secs(10)).await;
            permit
                .expect("no faults")
                .unlock()
                .await
                .expect("no faults");
        }))
        .await;
    });
}

#[test]
fn waiters_far_back_inherit_their_watches_and_notice_the_removal_of_their_keys() {
    without_faults(async |cluster| {
        (0..100).for_each(|it| {
            cluster
                .shared
                .write(|store| store.set(format!("x/dead{it}"), ""))
        });
        let semaphore = Cluster::client(0).semaphore("x", NonZeroU32::new(40).expect("not zero"));
        together((0..30).map(async |number| {
            sleep(secs(number) / 10).await;
            assert!(matches!(semaphore.try_acquire_for(secs(1)).await, Ok(None)));
        }))
        .await;
        assert_eq!(cluster.shared.traffic.lock().watches, 40);

        let remove_newest = async {
            sleep(secs(1)).await;
            let newest = cluster
                .store()
                .keys
                .values()
                .max_by_key(|kv| kv.create_revision)
                .cloned();
            cluster
                .shared
                .write(|store| store.unset(newest.expect("it waits").key));
            sleep(secs(3)).await;
        };
        tokio::select! {
            removed = semaphore.acquire() => assert!(removed.is_err()),
            removed = semaphore.acquire() => assert!(removed.is_err()),
            () = remove_newest => panic!("it still waits"),
        }
    });
}

#[test]
fn reader_writer_locks_keep_their_invariants() {
    check([Role::Reader, Role::Writer]);
}
