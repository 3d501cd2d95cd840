//! The bytes that etcd hashes in addition to the encoded rows. They are the names and keys of its
//! own database.

use crate::Revision;

/// The name of etcd's bucket, which every hash begins with.
pub(crate) const BUCKET: &[u8] = b"key";

/// The key of a row in etcd's own database.
pub(crate) fn bucket_key(revision: Revision, tombstone: bool) -> Vec<u8> {
    let mut key = Vec::with_capacity(18);
    key.extend_from_slice(&revision.main.to_be_bytes());
    key.push(b'_');
    key.extend_from_slice(&i64::from(revision.sub).to_be_bytes());
    if tombstone {
        key.push(b't');
    }
    key
}
