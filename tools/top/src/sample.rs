//! What `top` shows: the load of clients and keys, and the storage usage.

use keystead_client::bytes::Bytes;
use keystead_proto::top::SpaceResponse;

/// The load of a cluster at one point in time.
#[derive(Default)]
pub struct Sample {
    /// The names of the members whose clients are counted.
    pub members: Vec<String>,
    /// Messages that explain which data is missing from the sample.
    pub missing: Vec<String>,
    /// The busiest first.
    pub clients: Vec<ClientRates>,
    /// The busiest first.
    pub paths: Vec<PathRates>,
    /// `None` until [`add_space`](crate::add_space) has measured it.
    pub space: Option<Space>,
}

/// The load of one client, summed over all members. Floating-point fields are rates per second.
#[derive(Default)]
pub struct ClientRates {
    /// Empty for the sum of the clients that are not listed.
    pub host: String,
    /// 0 for a sum of connections.
    pub port: u32,
    /// The authenticated user, or empty.
    pub user: String,
    /// The application, as the client reports it, or empty.
    pub program: String,
    /// The members to which it is connected.
    pub members: Vec<String>,
    /// Its open connections.
    pub connections: u64,
    /// Its calls.
    pub calls: f64,
    /// Its failed calls.
    pub errors: f64,
    /// The bytes that the members received from it.
    pub received_bytes: f64,
    /// The bytes that the members sent to it.
    pub sent_bytes: f64,
    /// Its open watches.
    pub watches: u64,
    /// The leases that it was granted.
    pub granted_leases: u64,
    /// The leases that it renews.
    pub renewed_leases: u64,
}

/// The per-second load on a key or a prefix, summed over all members.
#[derive(Default)]
pub struct PathRates {
    /// Empty for all keys that are not listed.
    pub path: Bytes,
    /// The reads.
    pub reads: f64,
    /// The writes.
    pub writes: f64,
    /// The bytes read and written.
    pub bytes: f64,
}

/// The storage usage under a prefix.
pub struct Space {
    /// The prefix.
    pub prefix: Bytes,
    /// A member's measurement.
    pub measured: SpaceResponse,
}

impl Sample {
    /// An empty sample that reports only why no member responded.
    pub fn failed(cause: &str) -> Sample {
        Sample {
            missing: vec![format!("No member responds: {cause}")],
            ..Sample::default()
        }
    }

    /// Keeps the earlier measurement while the member makes a new one.
    pub fn with_space_of(mut self, earlier: Sample) -> Sample {
        if self.space.as_ref().is_some_and(|it| !it.measured.done) {
            let done = earlier.space.filter(|it| it.measured.done);
            self.space = done.or(self.space);
        }
        self
    }
}

impl ClientRates {
    /// A client usually renews the leases that it was granted, so their sum would count them twice.
    pub fn leases(&self) -> u64 {
        self.granted_leases.max(self.renewed_leases)
    }
}
