//! `--initial-cluster-state=auto` in real processes, and the probes of a member that waits. The
//! simulation searches the mode's decisions under faults.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;

use http::Request;
use keystead_proto::etcdserverpb::{MemberListRequest, MemberRemoveRequest};
use keystead_tests::{
    Cluster, Kind, Server, Unary, eventually, free_address, http, keystead, skip_unless_long,
};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use super::histories::{read, recover, run, save};
use super::volumes::stops;
use super::{TIMING, get, put_eventually};

/// Waits until the first member lists this many voters and no learner, and returns their ids.
async fn voters(cluster: &Cluster, count: usize) -> Vec<u64> {
    eventually("the voters", async || {
        let listed = MemberListRequest { linearizable: true }
            .send(cluster.channel(0))
            .await;
        let members = listed.ok()?.members;
        let are_ready = members
            .iter()
            .all(|it| !it.is_learner && !it.client_urls.is_empty());
        (are_ready && members.len() == count).then(|| members.iter().map(|it| it.id).collect())
    })
    .await
}

/// Waits until a probe has this status and text.
async fn probe(address: SocketAddr, path: &str, status: &str, text: &str) {
    eventually(path, async || {
        TcpStream::connect(address).await.ok()?;
        let response = http(address, Request::get(path), "").await;
        (response.head().contains(status) && response.text().await.contains(text)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_one_configuration_bootstrap_and_replace_themselves() {
    let metrics = free_address();
    // Each change would otherwise wait 5 s for stable connections.
    let flags = [
        "--initial-cluster-state",
        "auto",
        "--strict-reconfig-check=false",
    ];
    let cluster = Cluster::prepare(Kind::Keystead, 3, &[&TIMING[..], &flags].concat()).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    cluster
        .member(0)
        .set_flag("--listen-metrics-urls", &format!("http://{metrics}"));
    (0..2).for_each(|member| cluster.member(member).launch());
    probe(
        metrics,
        "/readyz",
        "503",
        "may have a cluster, and cannot be reached",
    )
    .await;
    probe(metrics, "/livez", "200", "ok").await;
    cluster.member(2).launch();
    put_eventually(&cluster, 0, "k", "kept").await;
    let founders = voters(&cluster, 3).await;
    probe(metrics, "/readyz", "200", "ok").await;

    cluster.member(2).kill();
    cluster.member(2).wipe();
    cluster.member(2).launch();
    let value = eventually("a read", async || {
        get(cluster.channel(2), "k", false).await.ok()
    })
    .await;
    assert_eq!(value.as_deref(), Some("kept"));
    let mut ids = voters(&cluster, 3).await;
    ids.retain(|id| !founders.contains(id));
    assert_eq!(ids.len(), 1, "the member has a new id");

    cluster.member(2).kill();
    eventually("the removal", async || {
        MemberRemoveRequest { id: ids[0] }
            .send(cluster.channel(0))
            .await
            .ok()
    })
    .await;
    let removed = cluster.member(2);
    removed.launch();
    assert!(
        eventually("its exit", async || removed.ended())
            .await
            .success()
    );
    removed.kill();
    removed.launch();
    assert!(!voters(&cluster, 3).await.contains(&ids[0]));
    let kept = format!(
        "{}/removed-{:x}/FORMAT",
        cluster.member(2).flag("--data-dir"),
        ids[0]
    );
    assert!(std::path::Path::new(&kept).exists());
    cluster.assert_equal().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_member_keeps_its_data_instead_of_joining_the_recovered_one() {
    let flags = [&TIMING[..], &["--initial-cluster-state", "auto"]].concat();
    let cluster = Cluster::start_direct(Kind::Keystead, 2, &flags).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    (0..2).for_each(|member| cluster.member(member).kill());
    assert!(recover(cluster.member(0), &["--yes"]).0);
    cluster.member(0).restart().await;
    stops(cluster.member(1), "has left it out").await;
    cluster.member(0).kill();
    stops(cluster.member(1), "was stopped for that reason").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn a_member_that_lists_only_itself_joins_the_cluster_that_dials_it() {
    // On a loaded machine, the leader may not dial within the time for which the member listens.
    if skip_unless_long() {
        return;
    }
    let cluster = Cluster::prepare_direct(Kind::Keystead, 1, 1, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let listed = cluster.member(0).flag("--initial-cluster").to_owned();
    cluster.member(1).set_flag("--initial-cluster", &listed);
    for member in 0..2 {
        cluster
            .member(member)
            .set_flag("--initial-cluster-state", "auto");
        cluster.member(member).launch();
    }
    voters(&cluster, 2).await;
    put_eventually(&cluster, 1, "k", "kept").await;

    let endpoint = cluster.member(1).address().to_string();
    let first = cluster.member(0);
    let remove = ["--endpoints", &endpoint, "member", "remove", "m0"];
    eventually("the removal", async || {
        run(&remove);
        first.ended()
    })
    .await;
    first.kill();
    first.wipe();
    let url = first.flag("--initial-advertise-peer-urls");
    let add = [
        "--endpoints",
        &endpoint,
        "member",
        "add",
        "m0",
        "--peer-urls",
        url,
    ];
    eventually("the addition", async || run(&add).0.then_some(())).await;
    first.restart().await;
    assert_eq!(read(&cluster, 0).await.as_deref(), Some("kept"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lists_only_itself_joins_the_cluster_at_its_join_urls() {
    let cluster = Cluster::prepare_direct(Kind::Keystead, 1, 1, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let urls = [0, 1].map(|it| {
        cluster
            .member(it)
            .flag("--initial-advertise-peer-urls")
            .to_owned()
    });
    cluster.member(1).set_flag("--join-peer-urls", &urls[0]);
    // The first member bootstraps. Its cluster never dials the second one.
    for (index, url) in urls.iter().enumerate() {
        let member = cluster.member(index);
        let alone = format!("{}={url}", member.flag("--name"));
        member.set_flag("--initial-cluster", &alone);
        member.set_flag("--initial-cluster-state", "auto");
        member.launch();
        voters(&cluster, index + 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unlisted_member_joins_only_if_the_join_urls_include_it() {
    let cluster = Cluster::prepare_direct(Kind::Keystead, 1, 1, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let listed = cluster.member(0).flag("--initial-cluster").to_owned();
    let urls = [0, 1].map(|it| {
        cluster
            .member(it)
            .flag("--initial-advertise-peer-urls")
            .to_owned()
    });
    let metrics = free_address();
    cluster
        .member(1)
        .set_flag("--listen-metrics-urls", &format!("http://{metrics}"));
    for index in 0..2 {
        let member = cluster.member(index);
        member.set_flag("--initial-cluster", &listed);
        member.set_flag("--initial-cluster-state", "auto");
        member.set_flag("--join-peer-urls", &urls[0]);
        member.launch();
    }
    voters(&cluster, 1).await;
    probe(metrics, "/readyz", "503", "so it does not join").await;

    let second = cluster.member(1);
    second.kill();
    second.set_flag("--join-peer-urls", &urls.join(","));
    second.launch();
    voters(&cluster, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_before_each_start_never_creates_a_second_cluster() {
    let source = Cluster::start_direct(Kind::Keystead, 1, &[]).await;
    let mut source = source.expect("only etcd may be missing");
    put_eventually(&source, 0, "k", "saved").await;
    let file = save(&mut source, "saved.db");
    source.member(0).kill();
    let flags = [&TIMING[..], &["--initial-cluster-state", "auto"]].concat();
    let cluster = Cluster::prepare_direct(Kind::Keystead, 3, 0, &flags).await;
    let mut cluster = cluster.expect("only etcd may be missing");

    let mut pending =
        Vec::from_iter((0..3).map(|it| (it, InitContainer::start(cluster.member(it), &file))));
    eventually("the restores", async || {
        pending.retain_mut(|(member, init)| {
            let has_succeeded = init.has_succeeded();
            if has_succeeded {
                cluster.member(*member).launch();
            }
            !has_succeeded
        });
        pending.is_empty().then_some(())
    })
    .await;
    voters(&cluster, 3).await;
    assert_eq!(read(&cluster, 0).await.as_deref(), Some("saved"));
    put_eventually(&cluster, 0, "k", "newer").await;
    // A clean stop keeps everything that the survivor has applied.
    cluster.member(0).terminate();

    for member in [1, 2] {
        cluster.member(member).kill();
        cluster.member(member).wipe();
    }
    let inits = [1, 2].map(|it| InitContainer::start(cluster.member(it), &file));
    let survivor = cluster.member(0);
    let url = survivor.flag("--initial-advertise-peer-urls");
    for init in &inits {
        init.prints(&format!("{url} may have a cluster")).await;
    }
    survivor.launch();
    for init in &inits {
        init.prints("has a cluster without a leader").await;
    }

    survivor.kill();
    eventually("the recovery", async || {
        recover(survivor, &["--yes"]).0.then_some(())
    })
    .await;
    survivor.launch();
    for mut init in inits {
        init.prints("Nothing was restored: the cluster exists")
            .await;
        eventually("its exit", async || init.has_succeeded().then_some(())).await;
    }
    cluster.member(1).launch();
    assert_eq!(read(&cluster, 1).await.as_deref(), Some("newer"));
}

/// A restore as the Helm chart runs it.
struct InitContainer {
    process: Child,
    log_path: PathBuf,
}

impl InitContainer {
    fn start(member: &Server, file: &str) -> Self {
        let log_path = member.directory().join("restore.log");
        let mut command = Command::new(keystead());
        command.args(["snapshot", "restore", file, "--skip-if-exists"]);
        command.arg("--bump-to-revision=1000000");
        for flag in ["--name", "--data-dir", "--initial-advertise-peer-urls"] {
            command.args([flag, member.flag(flag)]);
        }
        command.env_clear().envs([
            ("KEYSTEAD_SKIP_IF_CLUSTER_EXISTS", "true"),
            ("ETCD_INITIAL_CLUSTER_STATE", "auto"),
            ("ETCD_INITIAL_CLUSTER", member.flag("--initial-cluster")),
            ("ETCD_LISTEN_PEER_URLS", member.flag("--listen-peer-urls")),
        ]);
        command.stderr(File::create(&log_path).expect("a file"));
        let process = command.kill_on_drop(true).spawn().expect("it starts");
        Self { process, log_path }
    }

    fn has_succeeded(&mut self) -> bool {
        let status = self.process.try_wait().expect("it is a child");
        assert!(status.is_none_or(|it| it.success()), "{}", self.log());
        status.is_some()
    }

    async fn prints(&self, text: &str) {
        eventually(text, async || self.log().contains(text).then_some(())).await;
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log_path).expect("the file exists")
    }
}
