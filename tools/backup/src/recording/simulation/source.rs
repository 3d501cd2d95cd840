//! A source whose every log entry writes its revision to one key. Its positions are its revisions.

use std::cell::RefCell;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;
use std::{fs, thread};

use keystead_client::{Client, ConnectOptions};
use keystead_proto::etcdserverpb::PutRequest;
use keystead_proto::internal::{Cursor, Record, RecordKind};
use keystead_proto::replication::{Batch, Change};
use keystead_server::config::ListenAddress;
use keystead_server::snapshot::{Origin, Replay};
use keystead_server::{Config, RunningMember};
use prost::Message;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::error::Error;
use crate::recording::queue::{Queue, UploadState};
use crate::recording::snapshots::SnapshotFile;

pub(super) const KEY: &[u8] = b"key";
/// The time between batches without changes. A member's are more frequent, but cause no requests.
const HEARTBEAT: Duration = Duration::from_secs(60);
const RECORD_FORMAT: u32 = 1;

/// The snapshot file of a new member, which runs in real time.
static EMPTY: LazyLock<Vec<u8>> =
    LazyLock::new(|| thread::spawn(empty_snapshot).join().expect("no panic"));

pub(super) struct Source {
    revision: watch::Sender<i64>,
    /// The revision and the file of the last snapshot.
    saved: RefCell<(i64, Vec<u8>)>,
    /// A revision, and the records that the feed has in place of the true ones.
    pub misreported: Option<(i64, Vec<Record>)>,
}

impl Source {
    pub(super) fn new() -> Source {
        Source {
            revision: watch::Sender::new(1),
            saved: RefCell::new((1, EMPTY.clone())),
            misreported: None,
        }
    }

    pub(super) fn revision(&self) -> i64 {
        *self.revision.borrow()
    }

    /// Writes once a second.
    pub(super) async fn write(&self, times: usize) {
        for _ in 0..times {
            self.revision.send_modify(|it| *it += 1);
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Feeds the queue for ever.
    pub(super) async fn feed(&self, queue: &Queue) {
        let mut changes = self.revision.subscribe();
        loop {
            let (head, revision) = (queue.read(UploadState::received).head, self.revision());
            queue.push(Batch {
                after: Some(head.cursor),
                changes: (head.mark.revision + 1..=revision)
                    .map(|it| self.reported(it))
                    .collect(),
                source_position: revision.cast_unsigned(),
                source_revision: revision,
                ..Batch::default()
            });
            let _ = timeout(HEARTBEAT, changes.changed()).await;
        }
    }

    fn reported(&self, revision: i64) -> Change {
        let mut change = change(revision);
        if let Some((_, records)) = self.misreported.as_ref().filter(|it| it.0 == revision) {
            change.records.clone_from(records);
        }
        change
    }

    pub(super) async fn snapshot(&self) -> Result<SnapshotFile, Error> {
        let saved = SnapshotFile::saved_by(async |path| Ok((self.save(path), ())));
        Ok(saved.await?.0)
    }

    fn save(&self, path: &Path) -> keystead_feed::Snapshot {
        let (revision, (saved, file)) = (self.revision(), &mut *self.saved.borrow_mut());
        fs::write(path, &file).expect("written");
        if *saved < revision {
            let mut replay = Replay::open(path, &path.with_file_name("")).expect("a snapshot");
            let records = Vec::from_iter((*saved + 1..=revision).flat_map(|it| change(it).records));
            replay
                .apply(&records, RECORD_FORMAT, revision)
                .expect("applied");
            let origin = Origin {
                timeline: Default::default(),
                revision,
                highest_revision: revision,
            };
            (*saved, *file) = (revision, Vec::new());
            replay.save(origin, file).expect("saved");
            fs::write(path, &file).expect("written");
        }
        keystead_feed::Snapshot {
            cursor: Cursor {
                position: revision.cast_unsigned(),
                ..Cursor::default()
            },
            revision,
            cluster_id: 1,
            timeline: None,
        }
    }
}

fn change(revision: i64) -> Change {
    let put = PutRequest {
        key: KEY.into(),
        value: revision.to_string().into(),
        ..PutRequest::default()
    };
    Change {
        position: revision.cast_unsigned(),
        digest: revision.cast_unsigned(),
        records: vec![Record {
            kind: RecordKind::Put.into(),
            payload: put.encode_to_vec().into(),
            ..Record::default()
        }],
        format: RECORD_FORMAT,
    }
}

fn empty_snapshot() -> Vec<u8> {
    let dir = tempfile::tempdir().expect("a directory");
    let any_port = ListenAddress::Tcp(([127, 0, 0, 1], 0).into());
    let config = Config {
        data_dir: dir.path().join("data"),
        listen_client: vec![any_port.clone().into()],
        listen_peer: vec![any_port.into()],
        ..Config::default()
    };
    let member = RunningMember::start(config, watch::channel(false).1).expect("a member");
    let [ListenAddress::Tcp(address)] = member.client_addresses() else {
        unreachable!("the member listens on one port");
    };
    let file = dir.path().join("snapshot");
    download(address.to_string(), &file);
    member.shutdown();
    fs::read(file).expect("a file")
}

#[tokio::main(flavor = "current_thread")]
async fn download(endpoint: String, file: &Path) {
    let client = Client::connect(ConnectOptions::new([endpoint]))
        .await
        .expect("a client");
    client.get(KEY).await.expect("a leader");
    let source = keystead_feed::Source::new(client);
    source.snapshot(file).await.expect("a snapshot");
}
