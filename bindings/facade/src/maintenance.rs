//! Maintenance of a member: status, defragmentation, alarms, snapshots.

use std::path::PathBuf;

use keystead_client::{Alarm, Alarms, SavedSnapshot};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Clears an alarm and returns the cleared ones.
    pub fn disarm(&self, alarm: Alarm) -> Call<Alarms> {
        self.call(move |client| async move { client.disarm(alarm).await })
    }

    /// Saves a snapshot of the member to a file.
    pub fn save_snapshot(&self, path: PathBuf) -> Call<SavedSnapshot> {
        self.call(|client| async move { client.save_snapshot(path, |_| {}).await })
    }
}
