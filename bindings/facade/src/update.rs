//! Read-modify-write of one key. The language computes the new value on its own thread, between two
//! calls. If another client changed the key meanwhile, the language decides again with the new
//! state, after a growing delay.

use std::sync::Arc;

use keystead_client::bytes::Bytes;
use keystead_client::mutex::Mutex;
use keystead_client::{Change, Header, KeyValue, Updater};

use crate::call::Call;
use crate::client::Client;
use crate::error::Error;
use crate::fork::ProcessLocal;

/// A read-modify-write of one key.
#[derive(Clone)]
pub struct Update {
    client: Client,
    key: Bytes,
    /// `None` before the first read and during a call.
    read: Arc<ProcessLocal<Mutex<Option<Updater>>>>,
}

impl Client {
    /// Prepares an update of a key. Sends no request.
    pub fn update(&self, key: Bytes) -> Update {
        Update {
            client: self.clone(),
            key,
            read: Arc::new(ProcessLocal::new(Mutex::new(None))),
        }
    }
}

impl Update {
    /// Reads the key.
    pub fn read(&self) -> Call<Option<KeyValue>> {
        let this = self.clone();
        Call::new(async move {
            let updater = this.client.get()?.updater(this.key.clone()).await?;
            let current = updater.current().cloned();
            this.keep(updater)?;
            Ok(current)
        })
    }

    /// Writes the change if the key is as it was read. If that is `None`, compute the change again
    /// from [`Update::current`].
    ///
    /// # Errors
    /// `CompareFailed`: other clients changed the key first until the deadline. `InvalidArgument`:
    /// the key was not read before.
    pub fn write(&self, change: Change) -> Call<Option<Header>> {
        let this = self.clone();
        Call::new(async move {
            let read = this.read.get().ok_or_else(Error::forked)?.lock().take();
            let unread = || Error::invalid("read the key before you write it back");
            let mut updater = read.ok_or_else(unread)?;
            let written = updater.write(change).await?;
            this.keep(updater)?;
            Ok(written.map(|swapped| swapped.header))
        })
    }

    /// The key as it was last read.
    pub fn current(&self) -> Option<KeyValue> {
        self.read.get()?.lock().as_ref()?.current().cloned()
    }

    fn keep(&self, updater: Updater) -> Result<(), Error> {
        let read = self.read.get().ok_or_else(Error::forked)?;
        *read.lock() = Some(updater);
        Ok(())
    }
}
