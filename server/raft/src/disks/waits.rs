//! How long one thread waits for its disk, from samples of what it is doing. A plain value without
//! a clock.
//!
//! Time is counted in samples, so it does not pass while the whole process is frozen.

use std::collections::VecDeque;
use std::time::Duration;

/// How long a wait is remembered after its end.
const MEMORY: Duration = Duration::from_secs(10);
/// A disk is also slow if this many remembered waits took two thirds of the limit.
const REPEATED: usize = 3;

/// The recent waits of one thread.
pub(super) struct Waits {
    interval: Duration,
    /// A single wait of this length makes the disk slow.
    limit: Duration,
    now: Duration,
    /// The number of the operation in progress, and how long it has taken.
    current: Option<(u64, Duration)>,
    /// When each remembered wait ended, and how long it took. There is at most one for each sample.
    ended: VecDeque<(Duration, Duration)>,
}

/// What the samples say about a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Speed {
    /// How long the operation in progress has taken.
    pub(crate) waiting: Duration,
    /// The longest of that and the remembered waits.
    pub(crate) longest: Duration,
    pub(crate) is_slow: bool,
    /// The operation in progress takes so long that requests time out.
    pub(crate) is_stalled: bool,
}

impl Waits {
    /// For samples that are taken once per `interval`.
    pub(super) fn new(interval: Duration, limit: Duration) -> Self {
        Self {
            interval,
            limit,
            now: Duration::ZERO,
            current: None,
            ended: VecDeque::new(),
        }
    }

    /// Adds a sample: the number of the operation in progress, if there is one. The time in which
    /// it computes is no wait.
    pub(super) fn sample(&mut self, operation: Option<u64>, is_computing: bool) -> Speed {
        self.now += self.interval;
        let over = self.current.take_if(|(it, _)| Some(*it) != operation);
        self.ended.extend(over.map(|(_, took)| (self.now, took)));
        self.ended.retain(|(end, _)| self.now - *end < MEMORY);
        if let Some(operation) = operation.filter(|_| !is_computing) {
            self.current.get_or_insert((operation, Duration::ZERO)).1 += self.interval;
        }
        let waiting = self.current.map_or(Duration::ZERO, |(_, took)| took);
        let waits = || self.ended.iter().map(|(_, took)| *took).chain([waiting]);
        let long = waits().filter(|took| *took >= self.limit * 2 / 3);
        Speed {
            waiting,
            longest: waits().max().unwrap_or_default(),
            is_slow: waiting >= self.limit || long.count() >= REPEATED,
            is_stalled: waiting >= stalled_after(self.limit),
        }
    }
}

/// The wait that makes a disk stalled, if a wait of `limit` makes it slow.
pub(super) fn stalled_after(limit: Duration) -> Duration {
    5 * limit
}

impl Speed {
    /// The speed of a disk that two threads use.
    pub(super) fn worse(self, other: Self) -> Self {
        Self {
            waiting: self.waiting.max(other.waiting),
            longest: self.longest.max(other.longest),
            is_slow: self.is_slow || other.is_slow,
            is_stalled: self.is_stalled || other.is_stalled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(100);

    fn waits() -> Waits {
        Waits::new(INTERVAL, Duration::from_secs(1))
    }

    /// Takes the same sample for `millis`, and returns the last result.
    fn during(waits: &mut Waits, millis: u64, operation: Option<u64>) -> Speed {
        let speeds = (0..millis / 100).map(|_| waits.sample(operation, false));
        speeds.fold(Speed::default(), |_, last| last)
    }

    #[test]
    fn time_on_the_cpu_neither_counts_as_a_wait_nor_ends_one() {
        let mut waits = waits();
        during(&mut waits, 900, Some(7));
        assert!((0..600).all(|_| !waits.sample(Some(7), true).is_slow));
        assert!(during(&mut waits, 100, Some(7)).is_slow);
    }

    #[test]
    fn a_disk_that_is_always_busy_with_short_operations_is_not_slow() {
        let mut waits = waits();
        for operation in 0..1000 {
            let speed = waits.sample(Some(operation), false);
            assert_eq!((speed.is_slow, speed.longest), (false, INTERVAL));
        }
        assert!(waits.ended.len() <= 100);
    }

    #[test]
    fn a_disk_that_hangs_is_slow_then_stalled_and_well_as_soon_as_it_responds() {
        let mut waits = waits();
        assert!(!during(&mut waits, 900, Some(7)).is_slow);
        assert!(during(&mut waits, 100, Some(7)).is_slow);
        assert!(!during(&mut waits, 3900, Some(7)).is_stalled);
        assert!(during(&mut waits, 100, Some(7)).is_stalled);
        let remembered = Speed {
            longest: Duration::from_secs(5),
            ..Speed::default()
        };
        assert_eq!(during(&mut waits, 10_000, None), remembered);
        assert_eq!(during(&mut waits, 100, None), Speed::default());
    }

    #[test]
    fn repeated_long_waits_make_a_disk_slow_until_they_are_forgotten() {
        let mut waits = waits();
        for operation in 0..20 {
            assert!(!during(&mut waits, 600, Some(operation)).is_slow);
        }
        assert!(!during(&mut waits, 700, Some(20)).is_slow);
        assert!(!during(&mut waits, 700, Some(30)).is_slow);
        assert!(during(&mut waits, 700, Some(40)).is_slow);
        assert!(during(&mut waits, 5000, None).is_slow);
        assert!(!during(&mut waits, 5000, None).is_slow);
    }
}
