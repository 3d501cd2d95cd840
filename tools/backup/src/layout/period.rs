//! The retention period of a backup. Each change adds an object, whose name has all the data.

use std::time::Duration;

use super::frame;
use crate::error::Error;
use crate::storage::Storage;

/// The period of a backup that has none stored.
pub(crate) const DEFAULT_PERIOD: Duration = Duration::from_secs(7 * 24 * 3600);
const DIR: &str = "retention";

/// A stored period. The highest one applies, so of two that were stored at once, the longer one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredPeriod {
    number: u64,
    pub period: Duration,
}

impl StoredPeriod {
    /// The one that applies, if any was stored.
    pub(crate) async fn read(storage: &Storage) -> Result<Option<StoredPeriod>, Error> {
        let mut last = None;
        let add = |name: &str, _| last = last.max(StoredPeriod::parse(name));
        storage.list(DIR, None, add).await?;
        Ok(last)
    }

    /// Stores `period` as the successor of `last`, unless it is the same.
    pub(crate) async fn replace(
        storage: &Storage,
        last: Option<StoredPeriod>,
        period: Duration,
    ) -> Result<(), Error> {
        let millis = period.as_millis();
        if last.is_some_and(|it| it.period.as_millis() == millis) {
            return Ok(());
        }
        let number = last.map_or(1, |it| it.number.saturating_add(1));
        let name = format!("{DIR}/{number:06}_{millis}ms");
        frame::write(storage, &name, &[]).await.map(drop)
    }

    fn parse(name: &str) -> Option<StoredPeriod> {
        let (number, millis) = name.strip_suffix("ms")?.split_once('_')?;
        Some(StoredPeriod {
            number: number.parse().ok()?,
            period: Duration::from_millis(millis.parse().ok()?),
        })
    }
}
