//! The two records that each commit writes: the durable state and the manifest.

use heed::RoTxn;
use keystead_checksum::crc32c;

use super::durable_state::{DurableError, DurableState};
use super::env::Environment;
use super::manifest::Manifest;
use crate::StorageError;

pub(super) const DURABLE_KEY: &[u8] = b"durable";
pub(super) const MANIFEST_KEY: &[u8] = b"manifest";

/// The records of one commit.
pub(super) struct Records {
    /// `None` in a new environment.
    pub durable: Option<DurableState>,
    /// `None` in a new environment, and after a commit of a release without a manifest.
    pub manifest: Option<Manifest>,
}

impl Records {
    /// Reads the records, and checks that they are not older than the commit `txn_id`.
    pub(super) fn read(env: &Environment, txn: &RoTxn, txn_id: u64) -> Result<Self, DurableError> {
        let durable = stored(env, txn, DURABLE_KEY)?;
        let manifest = stored(env, txn, MANIFEST_KEY)?.map(Manifest::decode);
        let manifest = manifest
            .map(|it| it.ok_or_else(|| env.damaged_page("the manifest has a wrong checksum")));

        // LMDB gives a reader a later commit than its id says, if two commits overtake its start.
        let is_current = |it: &Manifest| it.txn_id >= txn_id;
        let describes_durable = |it: &Manifest| durable.map(crc32c) == Some(it.durable_checksum);
        let manifest = match manifest.transpose()? {
            Some(it) if is_current(&it) && describes_durable(&it) => Some(it),
            Some(it) if is_current(&it) => return Err(env.count_damage(DurableError::Damaged)),
            other if env.may_lack_manifest(txn_id) && !other.iter().any(describes_durable) => None,
            _ => return Err(env.damaged_page("it is not of the last commit").into()),
        };
        if manifest.iter().any(|it| env.may_lack_manifest(it.txn_id)) {
            env.expect_manifest();
        }
        Ok(Self {
            durable: durable.map(DurableState::decode).transpose()?,
            manifest,
        })
    }
}

fn stored<'t>(
    env: &Environment,
    txn: &'t RoTxn,
    key: &[u8],
) -> Result<Option<&'t [u8]>, StorageError> {
    let found = env.meta.get(txn, key).map_err(|error| env.error(error))?;
    found.map(|value| env.in_file(value)).transpose()
}
