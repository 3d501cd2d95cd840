//! The objects of the cluster: their keys and values, and what the API servers know about them.

use std::cell::Cell;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{BufMut, Bytes, BytesMut};

use super::measured::Measured;
use crate::values::{Content, Values};

const NAMESPACES: usize = 100;
const POD_BYTES: std::ops::Range<usize> = 10_000..20_000;
const LEASE_BYTES: usize = 500;
const EVENT_BYTES: usize = 700;
/// Every key ends with the object's number in this many digits.
const DIGITS: usize = 20;

/// A kind of object. `Lease` is the object with which a node reports that it lives, not a lease of
/// etcd.
#[derive(Clone, Copy)]
pub enum Kind {
    Pod,
    Lease,
    Event,
}

impl Kind {
    pub const ALL: [Kind; 3] = [Kind::Pod, Kind::Lease, Kind::Event];

    pub fn prefix(self) -> &'static str {
        match self {
            Kind::Pod => "/registry/pods/",
            Kind::Lease => "/registry/leases/",
            Kind::Event => "/registry/events/",
        }
    }

    pub fn key(self, number: usize) -> Bytes {
        let (prefix, namespace) = (self.prefix(), number % NAMESPACES);
        format!("{prefix}namespace-{namespace:02}/object-{number:0DIGITS$}").into()
    }
}

/// The state that the API servers share.
pub struct Objects {
    /// For each kind, the last known mod revision of each object; 0 if it does not exist. Events
    /// are never updated, so they have none.
    revisions: [Vec<Cell<i64>>; 3],
    values: Values,
    /// The newest revision in any response.
    pub newest: Cell<i64>,
    /// A revision that is not above that of the running list.
    pub listing: Cell<Option<i64>>,
    /// The lease of etcd that new events get.
    pub event_lease: Cell<i64>,
    pub measured: Measured,
}

impl Objects {
    pub fn new(pods: usize, nodes: usize, content: Content) -> Objects {
        Objects {
            revisions: [pods, nodes, 0].map(|count| vec![Cell::new(0); count]),
            values: Values::new(content, POD_BYTES.end),
            newest: Cell::new(0),
            listing: Cell::new(None),
            event_lease: Cell::new(0),
            measured: Measured::new(),
        }
    }

    pub fn revision(&self, kind: Kind, number: usize) -> &Cell<i64> {
        &self.revisions[kind as usize][number]
    }

    /// Notes a listed object. One of a run with more objects is ignored.
    pub fn found(&self, kind: Kind, key: &[u8], revision: i64) {
        let number = key.last_chunk::<DIGITS>();
        let number = number.and_then(|digits| str::from_utf8(digits).ok()?.parse::<usize>().ok());
        if let Some(known) = number.and_then(|number| self.revisions[kind as usize].get(number)) {
            known.set(known.get().max(revision));
        }
    }

    /// The numbers of the objects that do not exist.
    pub fn missing(&self, kind: Kind) -> Vec<usize> {
        let known = &self.revisions[kind as usize];
        (0..known.len())
            .filter(|&number| known[number].get() == 0)
            .collect()
    }

    /// A new version of an object. It begins with the time, for [`age`].
    pub fn value(&self, kind: Kind, number: usize) -> Bytes {
        let mut own = fastrand::Rng::with_seed(number as u64);
        let size_bytes = match kind {
            Kind::Pod => own.usize(POD_BYTES),
            Kind::Lease => LEASE_BYTES,
            Kind::Event => EVENT_BYTES,
        };
        let mut value = BytesMut::with_capacity(size_bytes);
        value.put_u64(now_us());
        value.put(self.values.get(own.u64(..), size_bytes - value.len()));
        value.freeze()
    }
}

/// The time since a value was made. `None` for the empty value of a deletion.
pub fn age(value: &[u8]) -> Option<Duration> {
    let made_us = u64::from_be_bytes(*value.first_chunk()?);
    Some(Duration::from_micros(now_us().saturating_sub(made_us)))
}

fn now_us() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_micros() as u64
}
