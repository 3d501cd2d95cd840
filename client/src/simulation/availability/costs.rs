//! What clients compete for: the members' CPU, and one link from the members to all clients. Both
//! are free by default.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::SITE_SIZE;
use crate::types::mutex::Mutex;

/// The units of CPU for a TLS handshake and for a login. Reading a client's packet and responding
/// to it takes one.
pub(super) const HANDSHAKE_UNITS: u32 = 15;
pub(super) const LOGIN_UNITS: u32 = 5;

#[derive(Default)]
pub(super) struct Costs {
    /// The members of a site share one, so the loss of a member does not change the utilisation.
    pub cpus: [Resource; 2],
    /// Its unit is a byte.
    pub link: Resource,
    /// One for each member. The last is the proxy's.
    pub handshakes: [HandshakeQueue; 2 * SITE_SIZE + 1],
}

impl Costs {
    /// `None` stands for the proxy, which runs at the first site.
    pub(super) fn cpu(&self, member: Option<usize>) -> &Resource {
        &self.cpus[member.unwrap_or(0) / SITE_SIZE]
    }
}

/// Computes one handshake at a time, the newest first, as a member does.
#[derive(Default)]
pub(super) struct HandshakeQueue(watch::Sender<Vec<u64>>);

/// A place in the queue, whose first entry is being served.
struct Place<'a>(&'a HandshakeQueue, u64);

impl HandshakeQueue {
    pub(super) async fn turn(&self) -> impl Sized {
        let place = Place(self, fastrand::u64(..));
        self.0
            .send_modify(|all| all.insert(all.len().min(1), place.1));
        drop(self.0.subscribe().wait_for(|all| all[0] == place.1).await);
        place
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|all| all.retain(|it| *it != self.1));
    }
}

/// Serves its users in the order of their arrival.
#[derive(Clone, Default)]
pub(super) struct Resource(Arc<Mutex<Usage>>);

#[derive(Default)]
struct Usage {
    time_per_unit: Duration,
    busy_until: Option<Instant>,
    units: u32,
}

impl Resource {
    pub(super) fn set_time_per_unit(&self, time: Duration) {
        self.0.lock().time_per_unit = time;
    }

    /// The units that were consumed since the last call.
    pub(super) fn take_count(&self) -> u32 {
        std::mem::take(&mut self.0.lock().units)
    }

    pub(super) async fn consume(&self, units: u32) {
        let now = Instant::now();
        let done = {
            let mut usage = self.0.lock();
            usage.units += units;
            let done = usage.busy_until.unwrap_or(now).max(now) + usage.time_per_unit * units;
            *usage.busy_until.insert(done)
        };
        if done > now {
            sleep_until(done).await;
        }
    }
}
