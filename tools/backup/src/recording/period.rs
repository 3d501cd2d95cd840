//! Decides which retention period applies. An agent stores the one that it was started with, and
//! from then on follows the stored one, as do all other agents.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::Backup;
use crate::error::Error;
use crate::layout::{DEFAULT_PERIOD, StoredPeriod};

pub(super) struct Period(Mutex<Known>);

#[derive(Clone, Copy)]
enum Known {
    Nothing,
    /// The user has chosen it, and it is not stored yet.
    Requested(Duration),
    Stored(Duration),
}

impl Period {
    pub(super) fn new(requested: Option<Duration>) -> Period {
        let known = requested.map_or(Known::Nothing, Known::Requested);
        Period(Mutex::new(known))
    }

    /// The period as of the last [`refresh`].
    pub(super) fn get(&self) -> Duration {
        match *self.known() {
            Known::Nothing => DEFAULT_PERIOD,
            Known::Requested(period) | Known::Stored(period) => period,
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the stored period. Stores the agent's if that is new, or if the stored one has vanished.
///
/// # Errors
/// The period cannot be read, so nothing may expire. A failed write is only reported, because a full
/// disk has room only after objects have expired.
pub(super) async fn refresh(backup: &Backup) -> Result<(), Error> {
    let stored = StoredPeriod::read(&backup.storage).await?;
    let known = *backup.period.known();
    let period = match (known, stored) {
        (Known::Nothing, None) => return Ok(()),
        (Known::Requested(period), _) | (Known::Stored(period), None) => period,
        (_, Some(stored)) => stored.period,
    };
    if let Err(error) = StoredPeriod::replace(&backup.storage, stored, period).await {
        backup.report("store the retention period", &error);
        return Ok(());
    }
    if !matches!(known, Known::Stored(old) if old == period) {
        tracing::info!(
            ?period,
            "using the retention period that is stored with the backup"
        );
    }
    *backup.period.known() = Known::Stored(period);
    Ok(())
}
