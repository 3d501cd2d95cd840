//! A seed fills a cluster of three, and damages the store of one member, which is running, stopped
//! or killed. Each result of that member must equal that of an intact one, or else the member must
//! report its damage. A member that joins afterwards must get all data. `KEYSTEAD_DAMAGED_MEMBERS`
//! sets the number of seeds.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use keystead_harness::StoreFiles;
use keystead_mvcc::REMEDY;
use keystead_proto::authpb::{Permission, UserAddOptions};
use keystead_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest, AuthUserDeleteRequest,
    AuthUserGrantRoleRequest, CompactionRequest, DefragmentRequest, LeaseRevokeRequest,
    MemberAddRequest, MemberListRequest, PutRequest, RangeRequest,
};
use keystead_tests::{
    Cluster, Kind, Random, Server, Unary, eventually, keystead, output_of, seed, times,
};
use tokio::task::block_in_place;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use super::results::{Way, feed_snapshot, snapshot};
use super::{errors, member_dir};
use crate::conformance::requests::{compact, delete, everything, grant, op, put, txn};

const SEEDS: u64 = 6;
const LONG_SEEDS: u64 = 300;
const CONCURRENT_TRIALS: usize = 3;
/// Reads come from the file, and the files are small.
const FLAGS: [&str; 8] = [
    "--ring-bytes",
    "1024",
    "--wal-segment-bytes",
    "65536",
    "--flush-bytes",
    "1048576",
    "--unflushed-limit-bytes",
    "4194304",
];
const INTACT: usize = 0;
const DAMAGED: usize = 2;
const JOINING: usize = 3;
/// A member that has found damage may hold a call instead of refusing it.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Running,
    Stopped,
    Killed,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_result_of_a_damaged_member_is_right_or_it_reports_the_damage() {
    let dir = tempfile::tempdir().expect("a directory");
    let empty = dir.path().join("empty.db");
    let file = snapshot(Server::keystead().await.channel()).await;
    std::fs::write(&empty, file.expect("a snapshot")).expect("written");

    let first = seed();
    let seeds = first..first + times("KEYSTEAD_DAMAGED_MEMBERS", SEEDS, LONG_SEEDS);
    let trials = stream::iter(seeds).map(|seed| run(seed, &empty));
    let mut trials = trials.buffer_unordered(CONCURRENT_TRIALS);
    let mut outcomes = BTreeMap::<_, u64>::new();
    while let Some(outcome) = trials.next().await {
        *outcomes.entry(outcome).or_default() += 1;
    }
    println!("{outcomes:#?}");
}

/// Returns how the trial has ended.
async fn run(seed: u64, empty_snapshot: &Path) -> &'static str {
    let mut trial = Trial::start(seed, empty_snapshot).await;
    let state = *trial
        .random
        .pick(&[State::Running, State::Stopped, State::Killed]);
    trial.damage(state).await;

    // In this order, the copy for a new member or a write may be the first to meet the damage.
    if trial.random.one_in(2) {
        trial.add_member().await;
    }
    if trial.random.one_in(2) {
        trial.compare().await;
    }
    trial.write().await;
    let compaction = trial.compaction();
    let compacted = eventually("a compaction", async || {
        match compaction.send(trial.intact()).await {
            Err(status) if !status.message().contains("has been compacted") => None,
            _ => Some(()),
        }
    });
    compacted.await;
    trial.compare().await;
    let defragmented = DefragmentRequest {}.send(trial.cluster.channel(DAMAGED));
    trial.attempt("a defragmentation", defragmented).await;
    trial.compare().await;
    trial.outcome().await
}

struct Trial {
    cluster: Cluster,
    random: Random,
    /// The seed and its damage.
    title: String,
    revision: i64,
    compacted: i64,
    /// The first call that the damaged member has not served.
    failure: Option<String>,
}

impl Trial {
    /// The members are restored, so that their logs lack the first entry, and a new member needs a
    /// snapshot.
    async fn start(seed: u64, empty_snapshot: &Path) -> Trial {
        let cluster = Cluster::prepare_with_spares(Kind::Keystead, 3, 1, &FLAGS).await;
        let mut cluster = cluster.expect("only etcd may be missing");
        for member in 0..3 {
            let (server, mut restore) = (cluster.member(member), Command::new(keystead()));
            restore
                .args(["snapshot", "restore", "--bump-revision=0"])
                .arg(empty_snapshot);
            for flag in [
                "name",
                "data-dir",
                "initial-cluster",
                "initial-advertise-peer-urls",
            ] {
                let flag = format!("--{flag}");
                restore.args([&flag, server.flag(&flag)]);
            }
            let restored = block_in_place(|| output_of(&mut restore));
            assert!(restored.status.success(), "{restored:?}");
            server.launch();
        }
        cluster.ready().await;
        Trial {
            cluster,
            random: Random::new(seed),
            title: format!("KEYSTEAD_SEED={seed}"),
            revision: 1,
            compacted: 0,
            failure: None,
        }
    }

    async fn damage(&mut self, state: State) {
        let store = member_dir(self.cluster.member(DAMAGED)).join("store");
        let mut files = StoreFiles::of(&store);
        for round in 0..4 {
            self.write().await;
            let channel = self.cluster.channel(DAMAGED);
            if self.random.one_in(3) {
                let compacted = self.compaction().send(channel.clone()).await;
                compacted.expect("a compaction");
            }
            everything().send(channel.clone()).await.expect("a read");
            snapshot(channel).await.expect("a flush");
            files.remember();
            // A stop writes a checkpoint of the index.
            if round == 1 && self.random.one_in(2) {
                block_in_place(|| self.cluster.member(DAMAGED).terminate());
                self.cluster.member(DAMAGED).restart().await;
            }
        }

        let server = self.cluster.member(DAMAGED);
        match state {
            State::Running => {
                self.cluster.move_leader(DAMAGED).await;
                snapshot(self.cluster.channel(DAMAGED))
                    .await
                    .expect("a flush");
            }
            State::Stopped => drop(block_in_place(|| server.terminate())),
            State::Killed => server.kill(),
        }
        self.title += &format!(": {state:?}, {}", files.damage(self.random.bits()));
        println!("{}", self.title);
        if state != State::Running {
            self.cluster.member(DAMAGED).launch();
        }

        let settled = eventually(
            "the damaged member to serve, withdraw or exit",
            async || {
                let serves = self.cluster.member(DAMAGED).try_read().await.is_ok();
                (serves || self.report().await.is_some()).then_some(())
            },
        );
        settled.await;
    }

    /// Changes keys, leases and permissions through an intact member. A write may fail, because the
    /// damaged member may be the leader.
    async fn write(&mut self) {
        let channel = self.intact();
        for _ in 0..12 {
            let lease = 1 + self.random.below(6) as i64;
            let name = format!("name{}", self.random.below(6));
            match self.random.below(6) {
                0 => drop(grant(lease, 3600).send(channel.clone()).await),
                1 if self.random.one_in(3) => {
                    drop(LeaseRevokeRequest { id: lease }.send(channel.clone()).await);
                    drop(AuthUserDeleteRequest { name }.send(channel.clone()).await);
                }
                1 => drop(add_user(channel.clone(), name).await),
                _ => {
                    let lease = if self.random.one_in(4) { lease } else { 0 };
                    let first = self.random.below(50);
                    let keys = first..first + 1 + self.random.below(8);
                    let writes = keys.map(|key| match self.random.one_in(6) {
                        true => op(delete(&format!("key{key}"))),
                        false => op(PutRequest {
                            lease,
                            ..put(&format!("key{key}"), &value(&mut self.random))
                        }),
                    });
                    drop(
                        txn(vec![], writes.collect(), vec![])
                            .send(channel.clone())
                            .await,
                    );
                }
            }
        }

        // Once this write is acknowledged, no earlier one is still undecided.
        let last = async || put("last", "").send(channel.clone()).await.ok()?.header;
        self.revision = eventually("a write", last).await.revision;
    }

    fn compaction(&mut self) -> CompactionRequest {
        self.compacted = self.past_revision().min(self.revision - 1);
        compact(self.compacted)
    }

    fn past_revision(&mut self) -> i64 {
        self.compacted + 1 + self.random.below((self.revision - self.compacted) as u64) as i64
    }

    async fn compare(&mut self) {
        let (upto, past) = (self.revision, self.past_revision());
        let from = self.compacted + 1;
        for way in [
            Way::Range(upto),
            Way::Count(upto),
            Way::Range(past),
            Way::Count(past),
            Way::Watch { from: past, upto },
            Way::Watch { from, upto },
            Way::History(from),
            Way::Leases,
            Way::Permissions,
            Way::Hash(upto),
        ] {
            let read = way.read(self.cluster.channel(DAMAGED));
            if let Some(found) = self.attempt(way, read).await {
                let expected = eventually("a read", async || way.read(self.intact()).await.ok());
                assert!(found == expected.await, "{}: {way:?} is wrong", self.title);
            }
        }
        self.compare_files("the snapshot", snapshot).await;
        self.compare_files("the backup's snapshot", feed_snapshot)
            .await;
    }

    /// Files differ while the members are at different entries, or at different steps of a
    /// compaction.
    async fn compare_files(
        &mut self,
        what: &str,
        take: impl AsyncFn(Channel) -> Result<Vec<u8>, Status>,
    ) {
        let right = format!("{}: {what} to be right", self.title);
        let compared = eventually(&right, async || {
            let Some(found) = self
                .attempt(what, take(self.cluster.channel(DAMAGED)))
                .await
            else {
                return Some(());
            };
            (found == take(self.intact()).await.ok()?).then_some(())
        });
        compared.await;
    }

    /// A new member must get all data, whichever member leads.
    async fn add_member(&mut self) {
        let url = format!("http://{}", self.cluster.network().address(JOINING));
        let addition = MemberAddRequest {
            peer_urls: vec![url],
            is_learner: true,
        };
        let added = eventually("the addition", async || {
            drop(addition.clone().send(self.intact()).await);
            let list = MemberListRequest::default()
                .send(self.intact())
                .await
                .ok()?;
            let is_added = list.members.len() > JOINING;
            // etcd's rule refuses an addition while a member is down.
            (is_added || self.cluster.member(DAMAGED).ended().is_some()).then_some(is_added)
        });
        if !added.await {
            return;
        }

        self.cluster.member(JOINING).launch();
        let own = RangeRequest {
            serializable: true,
            ..everything()
        };
        let copied = eventually("the new member to catch up", async || {
            let response = own.clone().send(self.cluster.channel(JOINING)).await.ok()?;
            (response.header?.revision == self.revision).then_some(response.kvs)
        });
        let copied = copied.await;
        let expected = own.send(self.intact()).await.expect("a read").kvs;
        assert!(copied == expected, "{}: the new member differs", self.title);
        assert!(
            self.cluster
                .member(JOINING)
                .log()
                .contains("taking a snapshot")
        );
        self.cluster.member(JOINING).kill();
    }

    /// Runs a call to the damaged member, and notes if it fails.
    async fn attempt<T>(
        &mut self,
        what: impl Debug,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Option<T> {
        let result = timeout(CALL_TIMEOUT, call).await;
        let result = result.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        let note = |status: &Status| {
            self.failure.get_or_insert(format!("{what:?}: {status}"));
        };
        result.inspect_err(note).ok()
    }

    async fn outcome(&mut self) -> &'static str {
        let Some(failure) = &self.failure else {
            return "harmless";
        };
        let reported = format!("{}: a report of damage after {failure}", self.title);
        eventually(&reported, async || self.report().await).await
    }

    /// How the damaged member has reported its damage, if it has.
    async fn report(&mut self) -> Option<&'static str> {
        let server = self.cluster.member(DAMAGED);
        let Some(ended) = server.ended() else {
            let errors = errors(&self.cluster, DAMAGED).await?;
            return errors.contains("condition:damaged").then_some("reported");
        };
        let (log, title) = (server.log(), &self.title);
        // The log's format escapes quotation marks.
        let has_remedy = log.replace('\\', "").contains(REMEDY);
        assert!(
            has_remedy || log.contains("no file CURRENT"),
            "{title}: {ended}: {log}"
        );
        if ended.signal().is_none() {
            return Some("exited");
        }
        assert!(member_dir(server).join("SUSPECT").is_file(), "{title}");
        Some("crashed")
    }

    fn intact(&self) -> Channel {
        self.cluster.channel(INTACT)
    }
}

fn value(random: &mut Random) -> String {
    let longest = if random.one_in(30) { 1000 } else { 30 };
    format!("{:08x}", random.bits() as u32).repeat(random.below(longest) as usize)
}

/// Adds a user with a role of the same name. Either may exist already.
async fn add_user(channel: Channel, name: String) -> Result<(), Status> {
    let user = AuthUserAddRequest {
        name: name.clone(),
        options: Some(UserAddOptions { no_password: true }),
        ..AuthUserAddRequest::default()
    };
    user.send(channel.clone()).await?;
    let role = AuthRoleAddRequest { name: name.clone() };
    drop(role.send(channel.clone()).await);
    let permission = AuthRoleGrantPermissionRequest {
        name: name.clone(),
        perm: Some(Permission {
            key: name.clone().into(),
            ..Permission::default()
        }),
    };
    permission.send(channel.clone()).await?;
    let (user, role) = (name.clone(), name);
    AuthUserGrantRoleRequest { user, role }
        .send(channel)
        .await
        .map(drop)
}
