//! How often values fell into which bucket, as Prometheus has it.

use std::ops::AddAssign;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The bounds of `N` buckets: `lowest`, then twice the one before. They are of the same unit as the
/// values, which is nanoseconds for durations.
pub const fn doubling<const N: usize>(lowest: u64) -> [u64; N] {
    let mut bounds = [lowest; N];
    let mut index = 1;
    while index < N {
        bounds[index] = 2 * bounds[index - 1];
        index += 1;
    }
    bounds
}

/// Counts values by size. Any thread may observe: it costs two atomic additions.
#[derive(Debug)]
pub struct Histogram {
    /// The largest value of each bucket, in rising order. One more bucket takes what is above the
    /// last.
    bounds: &'static [u64],
    counts: Box<[AtomicU64]>,
    sum: AtomicU64,
}

/// What a histogram held when it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Distribution {
    /// The largest value of each bucket.
    pub bounds: &'static [u64],
    /// The values in each bucket, and at the end those above all bounds.
    pub counts: Vec<u64>,
    /// The sum of all values.
    pub sum: u64,
}

impl Histogram {
    /// An empty one with these buckets.
    pub fn new(bounds: &'static [u64]) -> Self {
        Self {
            bounds,
            counts: (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect(),
            sum: AtomicU64::new(0),
        }
    }

    /// Counts a value.
    pub fn observe(&self, value: u64) {
        self.observe_many(value, 1);
    }

    /// Counts `times` values of this size.
    pub fn observe_many(&self, value: u64, times: u64) {
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        self.counts[bucket].fetch_add(times, Relaxed);
        self.sum.fetch_add(value.saturating_mul(times), Relaxed);
    }

    /// Counts a duration, in nanoseconds.
    pub fn observe_duration(&self, duration: Duration) {
        self.observe(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
    }

    /// What was counted so far. A value that is being counted may be in one of the numbers only.
    pub fn read(&self) -> Distribution {
        Distribution {
            bounds: self.bounds,
            counts: self.counts.iter().map(|it| it.load(Relaxed)).collect(),
            sum: self.sum.load(Relaxed),
        }
    }
}

impl Distribution {
    /// Nothing counted yet, in these buckets.
    pub fn empty(bounds: &'static [u64]) -> Self {
        Self {
            bounds,
            counts: vec![0; bounds.len() + 1],
            sum: 0,
        }
    }

    /// How many values there were.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }
}

impl AddAssign for Distribution {
    /// Adds what another thread counted in the same buckets.
    fn add_assign(&mut self, other: Self) {
        debug_assert_eq!(
            self.bounds, other.bounds,
            "one family has one set of buckets"
        );
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count += more;
        }
        self.sum += other.sum;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static BOUNDS: [u64; 3] = doubling(10);

    #[test]
    fn a_value_on_a_bound_belongs_to_the_bucket_below() {
        let histogram = Histogram::new(&BOUNDS);
        for value in [0, 10, 11, 20, 40, 41, 1000] {
            histogram.observe(value);
        }
        histogram.observe_many(15, 3);
        let read = histogram.read();
        assert_eq!(read.counts, [2, 5, 1, 2]);
        assert_eq!((read.count(), read.sum), (10, 1167));
    }

    #[test]
    fn what_two_threads_counted_adds_up() {
        let (one, other) = (Histogram::new(&BOUNDS), Histogram::new(&BOUNDS));
        one.observe(5);
        other.observe_duration(Duration::from_nanos(25));
        let mut sum = one.read();
        sum += other.read();
        assert_eq!((sum.counts, sum.sum), (vec![1, 0, 1, 0], 30));
    }
}
