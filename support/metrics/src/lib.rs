//! The metrics of the member and the tools: counters, gauges and histograms. A scrape reads them
//! while their threads go on, and writes them through [`Families`].
//!
//! A [`Counter`] is for what happens with every call. Adding to it is a plain load and a plain
//! store, about a nanosecond, so it has one writer: of two threads that add at once, one loses its
//! count. Every thread gets its own, and they are added up when they are read. For what is rarer
//! there are [`SharedCounter`] and [`Histogram`].

mod families;
mod histogram;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

pub use families::{CONTENT_TYPE, Families, Labels, Unit};
pub use histogram::{Distribution, Histogram, doubling};

/// A count that only grows. One thread adds to it, any thread may read it.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds `count`. Only the counter's owner may call this.
    pub fn add(&self, count: u64) {
        self.0
            .store(self.0.load(Relaxed).wrapping_add(count), Relaxed);
    }

    /// The count so far.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// A number that goes up and down. Any thread may set it and read it.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    /// Replaces the number.
    pub fn set(&self, value: u64) {
        self.0.store(value, Relaxed);
    }

    /// The number set last.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// A count that any thread may add to, for events that happen a few thousand times a second at
/// most.
#[derive(Debug, Default)]
pub struct SharedCounter(AtomicU64);

impl SharedCounter {
    /// Adds `count`.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Relaxed);
    }

    /// The count so far.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}
