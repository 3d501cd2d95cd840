//! Reads the keys of a past state without restoring a member: for `keystead undo`.

use std::io;
use std::path::PathBuf;

use keystead_proto::mvccpb::KeyValue;
use keystead_server::snapshot::Replay;

use super::on_thread;
use super::replayer::Reading;
use super::restore::{chains_for, replay};
use super::target::Target;
use crate::error::Error;
use crate::keys::Identities;
use crate::layout::ChainId;
use crate::listing::Span;
use crate::storage::Storage;

/// A backup, and what is needed to read it.
#[derive(Clone)]
pub struct Archive {
    /// Where it is.
    pub storage: Storage,
    /// The only chain to look at.
    pub chain: Option<ChainId>,
    /// The keys for an encrypted backup.
    pub identities: Identities,
    /// A private directory with free space for one copy of the data per open state, plus one more.
    pub scratch: PathBuf,
}

/// A past state in a temporary store.
pub struct PastState {
    replay: Replay,
    span: Span,
}

impl Archive {
    /// Replays the backup up to a state.
    ///
    /// # Errors
    /// Those of [`restore`](super::restore()).
    pub async fn state(&self, target: Target) -> Result<PastState, Error> {
        let archive = self.clone();
        on_thread(move || async move { archive.replay(target).await }).await
    }

    async fn replay(&self, target: Target) -> Result<PastState, Error> {
        let chains = chains_for(&self.storage, target, self.chain).await?;
        let choice = target.choose(&chains)?;
        let mut reading =
            Reading::new(&self.storage, &self.identities, choice.chain, &self.scratch);
        Ok(PastState {
            replay: replay(&mut reading, &choice, target).await?.replay,
            span: choice.span,
        })
    }
}

impl PastState {
    /// Its revision.
    pub fn revision(&self) -> i64 {
        self.replay.revision()
    }

    /// The part of the backup that has it.
    pub fn span(&self) -> &Span {
        &self.span
    }

    /// The first `limit` keys of a range, in etcd's convention. Blocks.
    ///
    /// # Errors
    /// [`Error::Temporary`].
    pub fn keys(&self, key: &[u8], end: &[u8], limit: usize) -> Result<Vec<KeyValue>, Error> {
        let keys = self.replay.keys(key, end, limit);
        keys.map_err(|error| Error::Temporary(io::Error::other(error)))
    }
}
