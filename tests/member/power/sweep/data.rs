//! The writes that a member has acknowledged, and data directories that contain them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::PutRequest;
use keystead_tests::{Server, Unary};
use tokio::time::timeout;

use crate::conformance::requests::{compact, everything, put};

/// How long a member that has met a fault gets for a write. It may be waiting for space.
const WRITE_LIMIT: Duration = Duration::from_secs(1);

/// The value and the revision of each key.
#[derive(Clone, Default)]
pub struct Data {
    keys: BTreeMap<Bytes, (Bytes, i64)>,
    /// How many writes were tried. Each has its own key, so one without a response changes no
    /// other.
    tried: u64,
}

impl Data {
    /// All keys of a healthy member.
    pub async fn of(server: &Server) -> Self {
        let all = everything().send(server.channel()).await.expect("a list");
        let keys = all.kvs.into_iter();
        Self {
            keys: keys
                .map(|kv| (kv.key, (kv.value, kv.mod_revision)))
                .collect(),
            tried: 0,
        }
    }

    /// Writes a key. Returns its revision if the member has acknowledged it.
    pub async fn write(&mut self, server: &Server, request: PutRequest) -> Option<i64> {
        let response = request.clone().send(server.channel()).await.ok()?;
        let revision = response.header?.revision;
        self.keys.insert(request.key, (request.value, revision));
        Some(revision)
    }

    /// Writes a new key, and has it flushed to the store by a compaction, as far as the member can.
    pub async fn try_to_add(&mut self, server: &Server) {
        self.tried += 1;
        let request = put(&format!("added/{}", self.tried), "value");
        let adding = async {
            let revision = self.write(server, request).await?;
            compact(revision).send(server.channel()).await.ok()
        };
        timeout(WRITE_LIMIT, adding).await.ok();
    }

    /// Fails unless the member has all acknowledged writes.
    pub async fn check(&self, server: &Server) {
        let found = Self::of(server).await.keys;
        for (key, written) in &self.keys {
            assert!(found.get(key) == Some(written), "{key:?} is lost");
        }
    }
}

/// Copies a directory and syncs the copy. The ballast has no content, and is left out.
pub fn copy_durably(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the disk works");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_durably(&from, &to);
        } else if entry.file_name() != "BALLAST" {
            fs::write(&to, fs::read(from).expect("readable")).expect("the disk works");
            sync(&to);
        }
    }
    // A data directory lies two levels below the root of its disk.
    to.ancestors().take(3).for_each(sync);
}

fn sync(path: &Path) {
    let synced = File::open(path).and_then(|file| file.sync_all());
    synced.expect("the disk works");
}
