//! Handles requests from other members for the hash of this member's history.

use std::io;

use keystead_mvcc::{HashKv, Read as _, ReadError};
use keystead_proto::peer::{Answer, Ask, Hash, Reason, Refused, answer, ask};
use tokio::sync::mpsc;

use super::{PeerServer, Reader, disconnected, invalid};
use crate::checks::own_hash;

/// Responds to one request after the other until the connection ends.
pub(super) async fn respond_to_all(
    server: &PeerServer,
    mut frames: Reader,
    responses: mpsc::Sender<Answer>,
) -> io::Result<()> {
    while let Some(Ask { id, what }) = frames.next().await? {
        let Some(ask::What::HashAt(revision)) = what else {
            return Err(invalid("not a hash request on the connection for hashes"));
        };
        let what = Some(respond(server, revision).await);
        let said = responses.send(Answer { id, what }).await;
        said.map_err(|_| disconnected())?;
    }
    Ok(())
}

async fn respond(server: &PeerServer, revision: i64) -> answer::What {
    // One at a time, because a hash reads the whole history.
    let _turn = server.hashing.lock().await;
    let store = server.context.reader.store();
    let current_revision = store.current();
    match own_hash::hash_store(store.clone(), revision).await {
        Ok(hash) => answer::What::Hash(said(hash, current_revision)),
        Err(error) => answer::What::Refused(Refused {
            reason: reason(&error).into(),
            text: error.to_string(),
        }),
    }
}

fn said(hash: HashKv, current_revision: i64) -> Hash {
    Hash {
        hash: hash.hash,
        compact_revision: hash.compact_revision,
        hash_revision: hash.hash_revision,
        current_revision,
    }
}

fn reason(error: &ReadError) -> Reason {
    match error {
        ReadError::Compacted => Reason::Compacted,
        ReadError::Future => Reason::Future,
        ReadError::Corrupt(_) | ReadError::Storage(_) => Reason::UnknownRequest,
    }
}
