//! Network interfaces of limited bandwidth. Each direction of an interface is a queue that all its
//! connections share.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The payload of a full-sized packet.
pub const PACKET_BYTES: usize = 1_400;

/// The slow interfaces. By default there are none.
#[derive(Default)]
pub struct Bandwidth {
    hosts: Vec<IpAddr>,
    bytes_per_sec: u64,
    /// When each queue becomes empty, by host and by whether it is the outgoing one.
    busy_until: BTreeMap<(IpAddr, bool), Duration>,
    /// The bytes that have passed, except for small packets such as heartbeats.
    pub bulk_bytes: u64,
}

impl Bandwidth {
    pub fn new(hosts: Vec<IpAddr>, bytes_per_sec: u64) -> Self {
        Self {
            hosts,
            bytes_per_sec,
            ..Self::default()
        }
    }

    /// `None` if neither host is slow. Fast links get larger packets, because the clock advances in
    /// milliseconds.
    pub fn packet_bytes(&self, from: IpAddr, to: IpAddr) -> Option<usize> {
        let is_limited = self.hosts.contains(&from) || self.hosts.contains(&to);
        is_limited.then(|| PACKET_BYTES.max(self.bytes_per_sec as usize / 200))
    }

    /// Queues a packet, and returns the time until it has passed.
    pub fn transmit(&mut self, now: Duration, from: IpAddr, to: IpAddr, bytes: usize) -> Duration {
        if bytes >= PACKET_BYTES / 2 {
            self.bulk_bytes += bytes as u64;
        }
        let queue = match self.hosts.contains(&from) {
            true => (from, true),
            false => (to, false),
        };
        let until = self.busy_until.entry(queue).or_default();
        *until =
            now.max(*until) + Duration::from_secs_f64(bytes as f64 / self.bytes_per_sec as f64);
        *until - now
    }
}
