//! Handles requests from other members for the hash of this member's history.

use std::io;

use keystead_mvcc::{HashKv, Read as _, ReadError};
use keystead_proto::peer::{
    Hash, PeerRequest, PeerResponse, Reason, Refused, peer_request, peer_response,
};
use tokio::sync::mpsc;

use super::{PeerServer, Reader, disconnected, invalid};
use crate::checks::own_hash;

/// Responds to one request after the other until the connection ends.
pub(super) async fn respond_to_all(
    server: &PeerServer,
    mut frames: Reader,
    responses: mpsc::Sender<PeerResponse>,
) -> io::Result<()> {
    while let Some(PeerRequest { id, body }) = frames.next().await? {
        let Some(peer_request::Body::HashAt(revision)) = body else {
            return Err(invalid("not a hash request on the connection for hashes"));
        };
        let body = Some(respond(server, revision).await);
        let sent = responses.send(PeerResponse { id, body }).await;
        sent.map_err(|_| disconnected())?;
    }
    Ok(())
}

async fn respond(server: &PeerServer, revision: i64) -> peer_response::Body {
    // One at a time, because a hash reads the whole history.
    let _turn = server.hashing.lock().await;
    let store = server.context.reader.store();
    let current_revision = store.current();
    match own_hash::hash_store(store.clone(), revision).await {
        Ok(hash) => peer_response::Body::Hash(to_message(hash, current_revision)),
        Err(error) => peer_response::Body::Refused(Refused {
            reason: reason(&error).into(),
            text: error.to_string(),
        }),
    }
}

fn to_message(hash: HashKv, current_revision: i64) -> Hash {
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
