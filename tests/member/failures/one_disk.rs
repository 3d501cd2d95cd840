//! Any one disk fault on any one of three members: the other two serve without an alarm, a client
//! of the faulty member keeps its lock, and freeing the disk or replacing the member restores full
//! health. The simulation checks the times.
//!
//! The long run gives each fault to the leader and to a follower; the default run to one of them.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::future::select;
use keystead_client::Client;
use keystead_lossyfs::{Errno, Fault as FailedOperation};
use keystead_proto::etcdserverpb::{HashKvRequest, MemberRemoveRequest};
use keystead_tests::{Cluster, Kind, LossyDirectory, SmallDisk, Unary, eventually, is_long};
use tokio::time::sleep;
use tonic::transport::Channel;

use super::histories::add;
use super::stalled_disk::page;
use super::streams::watch;
use super::{leader_among, put, put_eventually};
use crate::client::client_of;

/// A value that the test finds in the member's files.
const MARK: &str = "this value lies in the damaged block";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Full,
    NoInodes,
    ReadOnly,
    IoError,
    Hung,
    DamagedPage,
    DamagedSegment,
}

macro_rules! tests {
    ($($name:ident: $fault:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "needs root and FUSE"]
        async fn $name() {
            let leads = (Fault::$fault as u8).is_multiple_of(2);
            check(Fault::$fault, leads).await;
            if is_long() {
                check(Fault::$fault, !leads).await;
            }
        }
    )*};
}

tests! {
    a_full_disk_stops_only_its_member: Full,
    a_disk_without_inodes_stops_only_its_member: NoInodes,
    a_read_only_disk_stops_only_its_member: ReadOnly,
    a_failing_disk_stops_only_its_member: IoError,
    a_hung_disk_stops_only_its_member: Hung,
    a_damaged_page_stops_only_its_member: DamagedPage,
    a_damaged_log_segment_stops_only_its_member: DamagedSegment,
}

/// The first member has the fault.
async fn check(fault: Fault, leads: bool) {
    let Some(disk) = Disk::for_fault(fault) else {
        return;
    };
    let cluster = Cluster::prepare_direct(Kind::Keystead, 3, 0, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let spare_dir = cluster.member(0).flag("--data-dir").to_owned();
    cluster
        .member(0)
        .set_flag("--data-dir", &disk.data().display().to_string());
    (0..3).for_each(|member| cluster.member(member).launch());
    cluster.ready().await;
    put_eventually(&cluster, 0, "marked", MARK).await;
    let (client, id) = client_of_first(&cluster, leads).await;
    let guard = client.lock("lock").lock().await.expect("the lock is free");

    disk.inject(fault, &mut cluster).await;
    let load = disk.load(fault, cluster.channel(1));
    let out_of_service = eventually("the member to go out of service", async || {
        if fault == Fault::DamagedPage {
            HashKvRequest::default().send(cluster.channel(0)).await.ok();
        }
        let errors = cluster.status(0).await.map(|it| it.errors.concat());
        let is_reported =
            errors.is_ok_and(|it| it.contains("withdrawn:") || it.contains("stalled:"));
        (is_reported || cluster.member(0).ended().is_some()).then_some(())
    });
    select(Box::pin(load), Box::pin(out_of_service)).await;
    leader_among(&cluster, &[1, 2], 0).await;
    for healthy in [1, 2] {
        put_eventually(&cluster, healthy, "k", "during the fault").await;
        page(&cluster.members()[healthy], "/readyz", "200").await;
    }
    eventually("a write under the lock", async || {
        guard.put("guarded", "v").await.ok()
    })
    .await;

    if fault == Fault::DamagedPage {
        first_refuses_without_harm(&cluster).await;
    }
    if matches!(fault, Fault::Full | Fault::NoInodes) {
        // The member may have returned meanwhile, with the inodes of its own old files.
        let load = disk.load(fault, cluster.channel(1));
        select(Box::pin(load), Box::pin(first_reports_full_disk(&cluster))).await;
        fs::remove_dir_all(disk.filler()).expect("removed");
    } else {
        disk.end_hang();
        cluster.member(0).kill();
        eventually("the removal", async || {
            MemberRemoveRequest { id }
                .send(cluster.channel(1))
                .await
                .ok()
        })
        .await;
        cluster.member(0).set_flag("--data-dir", &spare_dir);
        cluster
            .member(0)
            .set_flag("--initial-cluster-state", "existing");
        add(&mut cluster, 0, 1).await;
    }
    page(&cluster.members()[0], "/health", "200").await;
    cluster.assert_equal().await;
    eventually("a write under the lock", async || {
        guard.put("guarded", "w").await.ok()
    })
    .await;
    let log = cluster.members()[1].log();
    assert!(!log.contains("alarm raised"), "{log}");
}

async fn first_reports_full_disk(cluster: &Cluster) {
    let server = &cluster.members()[0];
    eventually("all reports of the full disk", async || {
        let readiness = page(server, "/readyz", "503").await;
        let metrics = page(server, "/metrics", "200").await;
        let refusal = put(cluster.channel(0), "k", "v").await.err()?;
        let is_explained = readiness.contains("its disk is full")
            && refusal.message().contains("its disk is full");
        let errors = cluster.status(0).await.ok()?.errors.concat();
        let is_explained = is_explained
            && errors.contains("condition:full")
            && metrics.contains("condition{condition=\"full\"} 1");
        (is_explained && metrics.contains("alarms{alarm_type=\"NOSPACE\"")).then_some(())
    })
    .await;
}

/// A client that reopens its watch is slowed down, and etcd's proxy can repeat its call.
async fn first_refuses_without_harm(cluster: &Cluster) {
    // Each shard refuses a client's first watch at once.
    eventually("a delayed refusal", async || {
        let began = Instant::now();
        let refused = watch(cluster.channel(0), false).await.err()?;
        refused.message().find("out of service")?;
        (began.elapsed() >= Duration::from_secs(1)).then_some(())
    })
    .await;

    let url = format!("http://{}", cluster.members()[0].address());
    let proxy = Channel::from_shared(url).expect("a URL");
    let proxy = proxy
        .user_agent("grpc-go/1.71.1")
        .expect("ASCII")
        .connect_lazy();
    let attempt = async |key: &str| format!("{:?}", put(proxy.clone(), key, "v").await);
    // A GOAWAY may come between the attempts.
    eventually("a reset, and then the error for Go", async || {
        let key = format!("{:?}", Instant::now());
        attempt(&key).await.find("REFUSED_STREAM")?;
        attempt(&key).await.find("there is no connection available")
    })
    .await;
}

/// Gives the first member its role. Returns a client of all members that uses that one, and its id.
async fn client_of_first(cluster: &Cluster, leads: bool) -> (Client, u64) {
    let id_of = async |member| Some(cluster.status(member).await.ok()?.header?.member_id);
    cluster.move_leader(usize::from(!leads)).await;
    eventually("a client of the member", async || {
        let client = client_of([0, 1, 2].map(|member| cluster.members()[member].address()));
        let id = client.put("start", "").await.ok()?.header.member_id;
        (id == id_of(0).await?).then_some((client, id))
    })
    .await
}

enum Disk {
    Small(SmallDisk),
    Lossy(LossyDirectory),
}

impl Disk {
    fn for_fault(fault: Fault) -> Option<Self> {
        match fault {
            Fault::ReadOnly | Fault::IoError | Fault::Hung => {
                LossyDirectory::mount().map(Self::Lossy)
            }
            _ => SmallDisk::tmpfs(600).map(Self::Small),
        }
    }

    fn data(&self) -> PathBuf {
        match self {
            Self::Small(disk) => disk.path().join("data"),
            Self::Lossy(directory) => directory.data(),
        }
    }

    /// The directory of another program.
    fn filler(&self) -> PathBuf {
        self.data().with_file_name("filler")
    }

    async fn inject(&self, fault: Fault, cluster: &mut Cluster) {
        let fail = |errno| {
            Some(FailedOperation {
                after: 0,
                errno,
                lasting: true,
            })
        };
        match (self, fault) {
            (Self::Lossy(it), Fault::ReadOnly) => it.disk.fail(fail(Errno::EROFS)),
            (Self::Lossy(it), Fault::IoError) => it.disk.fail(fail(Errno::EIO)),
            (Self::Lossy(it), _) => it.disk.hang_syncs(),
            (Self::Small(_), Fault::DamagedPage) => {
                let store = self.data().join("member/store/env-00000001/data.mdb");
                eventually("a flush", async || damage(&store)).await;
            }
            (Self::Small(_), Fault::DamagedSegment) => {
                damage(&self.data().join("member/wal/0000000000000001.wal"))
                    .expect("the value is in the log");
                // Only a start reads the old entries.
                cluster.member(0).kill();
                cluster.member(0).launch();
            }
            (Self::Small(disk), _) => {
                disk.remount("nr_inodes=200");
                fs::create_dir(self.filler()).expect("created");
            }
        }
    }

    /// Writes through another member and maintains the fault, until it is dropped.
    async fn load(&self, fault: Fault, channel: Channel) {
        let value = "v".repeat(200_000);
        let write = async {
            loop {
                put(channel.clone(), "load", &value).await.ok();
                sleep(Duration::from_millis(50)).await;
            }
        };
        let fill = async {
            loop {
                self.keep_full(fault);
                sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::join!(fill, write);
    }

    /// The other program also takes what the member releases.
    fn keep_full(&self, fault: Fault) {
        let open = |name: u32| {
            File::options()
                .create(true)
                .append(true)
                .open(self.filler().join(name.to_string()))
        };
        let filled = match fault {
            Fault::Full => {
                open(0).and_then(|mut file| io::copy(&mut io::repeat(0), &mut file).map(drop))
            }
            Fault::NoInodes => (0..).try_for_each(|name| open(name).map(drop)),
            _ => return,
        };
        assert!(filled.is_err_and(|it| it.kind() == io::ErrorKind::StorageFull));
    }

    /// A process cannot exit while it waits for the disk.
    fn end_hang(&self) {
        if let Self::Lossy(directory) = self {
            directory.disk.slow_syncs(Duration::ZERO);
        }
    }
}

/// Overwrites every copy of [`MARK`] in a file. `None` if it has none.
fn damage(path: &Path) -> Option<()> {
    let content = fs::read(path).expect("the file is readable");
    let file = File::options()
        .write(true)
        .open(path)
        .expect("the file is writable");
    let places =
        Vec::from_iter((0..content.len()).filter(|at| content[*at..].starts_with(MARK.as_bytes())));
    for at in &places {
        file.write_all_at(&[0; MARK.len()], *at as u64)
            .expect("written");
    }
    places.first().map(drop)
}
