//! The calls that have another form than in the Rust client: an argument chooses between two of its
//! methods, or one is left out.

use std::path::PathBuf;
use std::time::Duration;

use keystead_client::{Grant, Granted, Header, Members, SavedSnapshot, TimeToLive};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Adds a user. A user without a password can log in only with a TLS certificate.
    pub fn add_user(&self, name: String, password: Option<String>) -> Call<Header> {
        self.call(|client| async move {
            match password {
                Some(password) => client.add_user(name, password).await,
                None => client.add_user_without_password(name).await,
            }
        })
    }

    /// Lists the members. With `linearizable` a quorum confirms the list; otherwise one member
    /// returns what it knows.
    pub fn members(&self, linearizable: bool) -> Call<Members> {
        self.call(move |client| async move {
            if linearizable {
                client.members().await
            } else {
                client.members_of_one().await
            }
        })
    }

    /// Grants a lease with this id; 0 lets the server choose.
    pub fn grant_with_id(&self, ttl: Duration, lease: i64) -> Call<Granted> {
        self.call(move |client| async move { client.grant_with(Grant { ttl, lease }).await })
    }

    /// Reads the remaining time of a lease and, if `keys` is true, the keys that are attached to
    /// it.
    pub fn time_to_live(&self, lease: i64, keys: bool) -> Call<TimeToLive> {
        self.call(move |client| async move {
            if keys {
                client.time_to_live_with_keys(lease).await
            } else {
                client.time_to_live(lease).await
            }
        })
    }

    /// Saves a snapshot of the member to a file.
    pub fn save_snapshot(&self, path: PathBuf) -> Call<SavedSnapshot> {
        self.call(|client| async move { client.save_snapshot(path, |_| {}).await })
    }
}
