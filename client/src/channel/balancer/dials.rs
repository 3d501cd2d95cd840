//! The running dials of one runtime, and when an address gets another.
//!
//! An address that accepts a connection and stays silent is a busy member, or a load balancer with
//! a silent member. The first needs patience, and the second another dial. So the oldest dials keep
//! their place, and new ones back off.

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::time::{Instant, timeout_at};

use crate::backoff::REDIALS;
use crate::channel::Boxed;
use crate::channel::endpoint::address::Address;
use crate::channel::transport::race::first_of;

/// One for each member of a large cluster, and one that is replaced.
const MAX_DIALS: usize = 6;
/// If so many endpoints are slow or down, the cause is load and not one silent member.
const BUSY_ENDPOINTS: usize = 3;
/// How many steps of the backoff are skipped while many clients are dialling, as after a restart.
const BUSY_STEPS: u32 = 3;

/// The dials for one connection.
#[derive(Default)]
pub(super) struct Dials<'a> {
    /// Oldest first.
    running: Vec<Dial<'a>>,
    /// How many went to an address that still owed a response.
    redials: u32,
}

struct Dial<'a> {
    address: Address,
    began: Instant,
    is_accepted: Arc<AtomicBool>,
    /// Returns whether it has connected.
    work: Boxed<'a, bool>,
}

/// A dial that has ended.
pub(super) enum Ended {
    Connected,
    Failed(Address),
}

impl<'a> Dials<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// Adds the dial that `work` makes. It must set the flag when the address has accepted it.
    pub(super) fn start(
        &mut self,
        address: Address,
        work: impl FnOnce(Arc<AtomicBool>) -> Boxed<'a, bool>,
    ) {
        self.redials += u32::from(self.was_accepted_by(&address));
        if self.running.len() == MAX_DIALS {
            let unaccepted = self.running.iter().rposition(|it| !it.is_accepted());
            self.running.remove(unaccepted.unwrap_or(MAX_DIALS - 1));
        }
        let is_accepted = Arc::<AtomicBool>::default();
        self.running.push(Dial {
            address,
            began: Instant::now(),
            work: work(is_accepted.clone()),
            is_accepted,
        });
    }

    pub(super) fn has_accepted(&self) -> bool {
        self.running.iter().any(Dial::is_accepted)
    }

    pub(super) fn was_accepted_by(&self, address: &Address) -> bool {
        self.running
            .iter()
            .any(|it| it.address == *address && it.is_accepted())
    }

    pub(super) fn show_busy_cluster<'b>(&'b self, down: impl Iterator<Item = &'b Address>) -> bool {
        let accepted = self.running.iter().filter(|it| it.is_accepted());
        let endpoints: HashSet<_> = accepted
            .map(|it| &it.address)
            .chain(down)
            .map(Address::name)
            .collect();
        endpoints.len() >= BUSY_ENDPOINTS
    }

    /// Whether the backoff allows a dial. Those that nothing has accepted cost no work, and do not
    /// count.
    pub(super) fn is_due(&self, address: &Address, is_busy: bool) -> bool {
        let pause = REDIALS.after(1 + self.redials + BUSY_STEPS * u32::from(is_busy));
        let is_recent = |it: &Dial<'_>| it.is_accepted() && it.began.elapsed() < pause;
        !self.was_accepted_by(address) || !self.running.iter().any(is_recent)
    }

    /// Runs the dials until one ends, or until `deadline`.
    pub(super) async fn run_until(&mut self, deadline: Instant) -> Option<Ended> {
        timeout_at(deadline, first_of(&mut self.running)).await.ok()
    }

    /// Runs the dials alongside `work`. `None` if one of them connects first.
    pub(super) async fn run_during<F: Future>(&mut self, work: F) -> Option<F::Output> {
        let connected = async { while let Ended::Failed(_) = first_of(&mut self.running).await {} };
        tokio::select! {
            biased;
            () = connected => None,
            output = work => Some(output),
        }
    }
}

impl Dial<'_> {
    fn is_accepted(&self) -> bool {
        self.is_accepted.load(Ordering::Relaxed)
    }
}

impl Future for Dial<'_> {
    type Output = Ended;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Ended> {
        self.work
            .as_mut()
            .poll(context)
            .map(|has_connected| match has_connected {
                true => Ended::Connected,
                false => Ended::Failed(self.address.clone()),
            })
    }
}
