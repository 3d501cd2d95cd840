//! A cluster as the operator of a standby sees it: its members, and the commands
//! `keystead standby`.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, KeyRange, KeyValue, Permission, Range};
use keystead_tests::{Cluster, Kind, eventually, keeping_history, keystead, oracle, output_of};
use serde_json::Value;
use tokio::task::spawn_blocking;

/// The time limit of a call, with room for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The variables with which etcdctl, `keystead` and the Go program reach a cluster.
pub type Access = Vec<(&'static str, String)>;

/// A source or a standby.
pub struct Site {
    pub cluster: Cluster,
    /// The operator's certificates and password.
    pub access: Access,
}

/// All that a standby must have of its source.
#[derive(Debug, PartialEq)]
pub struct Contents {
    revision: i64,
    compacted: i64,
    hash: u32,
    kvs: Vec<KeyValue>,
    /// The id, the TTL and the number of keys.
    leases: Vec<(i64, Duration, usize)>,
    auth_revision: u64,
    users: Vec<(String, Vec<String>)>,
    roles: Vec<(String, Vec<Permission>)>,
}

impl Site {
    /// Prepares a cluster without starting it. Returns `None` if it is etcd and etcd is not
    /// installed.
    pub async fn prepare(kind: Kind, members: usize, arguments: &[&str]) -> Option<Site> {
        let arguments = [arguments, &["--bcrypt-cost=4"]].concat();
        Some(Site {
            cluster: Cluster::prepare(kind, members, &arguments).await?,
            access: Access::new(),
        })
    }

    /// Starts a cluster that accepts writes.
    pub async fn primary(kind: Kind, members: usize, arguments: &[&str]) -> Option<Site> {
        let mut site = Site::prepare(kind, members, arguments).await?;
        site.launch();
        site.cluster.ready().await;
        Some(site)
    }

    /// Starts a cluster of Keystead that accepts writes.
    pub async fn keystead(members: usize) -> Site {
        let site = Site::primary(Kind::Keystead, members, &[]).await;
        site.expect("only etcd may be missing")
    }

    /// Starts a new standby of this cluster, without waiting for it.
    pub async fn standby(&self, members: usize) -> Site {
        let site = Site::prepare(Kind::Keystead, members, &[]).await;
        let mut site = site.expect("only etcd may be missing");
        site.follow(&self.endpoints());
        site
    }

    /// Starts or restarts all members with this source.
    pub fn follow(&mut self, source: &str) {
        for member in 0..self.cluster.size() {
            self.cluster.member(member).set_flag("--standby-of", source);
        }
        self.launch();
    }

    /// Starts or restarts all members, without waiting for them.
    pub fn launch(&mut self) {
        (0..self.cluster.size()).for_each(|member| self.cluster.member(member).launch());
    }

    /// Kills all members.
    pub fn kill(&mut self) {
        (0..self.cluster.size()).for_each(|member| self.cluster.member(member).kill());
    }

    /// The client URL of a member.
    pub fn endpoint(&self, member: usize) -> &str {
        self.cluster.members()[member].flag("--advertise-client-urls")
    }

    /// The client URLs of all members, separated by commas.
    pub fn endpoints(&self) -> String {
        let members = 0..self.cluster.size();
        Vec::from_iter(members.map(|member| self.endpoint(member))).join(",")
    }

    /// The operator's client.
    pub fn client(&self) -> Client {
        client(&self.endpoints(), &self.access)
    }

    /// The logs of all members.
    pub fn log(&self) -> String {
        self.cluster.members().iter().map(|it| it.log()).collect()
    }

    /// Runs `keystead standby` with these words at one member.
    pub async fn command(&self, member: usize, words: &[&str]) -> Output {
        self.run(member, &[&["standby"], words].concat()).await
    }

    /// Runs `keystead` with these words at one member.
    pub async fn run(&self, member: usize, words: &[&str]) -> Output {
        let mut command = Command::new(keystead());
        command.args(["--endpoints", self.endpoint(member)]);
        command.args(words).envs(self.access.clone());
        let output = spawn_blocking(move || output_of(&mut command));
        output.await.expect("the command ends")
    }

    /// Runs a command that is safe to repeat until it succeeds, and returns its result.
    pub async fn succeed(&self, member: usize, words: &[&str]) -> Value {
        let words = [words, &["-w", "json"]].concat();
        let what = format!("the success of {words:?}");
        let output = eventually(&what, async || {
            let output = self.command(member, &words).await;
            if !output.status.success() {
                println!("{words:?}: {output:?}");
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            output.status.success().then_some(output)
        });
        serde_json::from_slice(&output.await.stdout).expect("JSON")
    }

    /// Runs a command at the first member until it fails with this text. It must never succeed.
    pub async fn refuses(&self, words: &[&str], text: &str) {
        eventually(text, async || {
            let output = self.command(0, words).await;
            assert!(!output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stderr)
                .contains(text)
                .then_some(())
        })
        .await;
    }

    /// Saves a snapshot of the first member beside its data.
    pub async fn save(&self) -> PathBuf {
        let file = self.cluster.members()[0].directory().join("saved.db");
        let words = ["snapshot", "save", file.to_str().expect("a path in UTF-8")];
        let saved = self.run(0, &words).await;
        assert!(saved.status.success(), "{saved:?}");
        file
    }

    /// Replaces the data of the only member with a snapshot, and starts it again.
    pub async fn restore(&mut self, file: &Path, flags: &[&str]) {
        let mut restore = Command::new(match self.cluster.kind() {
            Kind::Keystead => keystead(),
            Kind::Etcd => oracle("etcdutl").expect("it is built with etcd"),
        });
        restore
            .args(["snapshot", "restore"])
            .arg(file)
            .args(keeping_history(flags));
        let server = self.cluster.member(0);
        server.kill();
        server.wipe();
        for flag in [
            "--name",
            "--data-dir",
            "--initial-cluster",
            "--initial-advertise-peer-urls",
        ] {
            restore.args([flag, server.flag(flag)]);
        }
        let restored = output_of(&mut restore);
        assert!(restored.status.success(), "{restored:?}");
        server.restart().await;
    }

    /// Waits until a member's status fulfils `condition`, and returns it.
    pub async fn status_when(
        &self,
        member: usize,
        what: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        let mut last = Vec::new();
        eventually(what, async || {
            let output = self.command(member, &["status", "-w", "json"]).await;
            let status = serde_json::from_slice(&output.stdout).ok();
            let status = status.filter(&condition);
            if status.is_none() {
                let printed = [output.stdout, output.stderr].concat();
                if printed != last {
                    print!("waiting for {what}: {}", String::from_utf8_lossy(&printed));
                }
                last = printed;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            status
        })
        .await
    }

    /// Waits until every member is a standby without a problem, and has this revision.
    pub async fn reached(&self, revision: i64) {
        let has_it = |status: &Value| {
            status["role"] == "standby"
                && status["problem"].is_null()
                && status["revision"].as_i64() >= Some(revision)
        };
        for member in 0..self.cluster.size() {
            self.status_when(member, "the standby", has_it).await;
        }
    }

    /// Waits until the first member reports a problem with this text.
    pub async fn reports(&self, text: &str) -> Value {
        let has_it = |status: &Value| {
            status["problem"]
                .as_str()
                .is_some_and(|it| it.contains(text))
        };
        self.status_when(0, text, has_it).await
    }

    /// Reads the contents of a cluster that accepts writes and gets none.
    pub async fn contents(&self) -> Contents {
        let client = self.client();
        eventually("the contents", async || read_contents(&client).await.ok()).await
    }
}

async fn read_contents(client: &Client) -> anyhow::Result<Contents> {
    let all = client.range(Range::new(KeyRange::all())).await?;
    let hash = client.hash(0).await?;
    anyhow::ensure!(hash.header.revision == all.header.revision);
    let mut contents = Contents {
        revision: all.header.revision,
        compacted: hash.compact_revision,
        hash: hash.hash,
        kvs: all.kvs,
        leases: Vec::new(),
        auth_revision: client.auth_status().await?.auth_revision,
        users: Vec::new(),
        roles: Vec::new(),
    };
    for id in client.leases().await? {
        let lease = client.time_to_live_with_keys(id).await?;
        contents.leases.push((id, lease.granted, lease.keys.len()));
    }
    contents.leases.sort_unstable();
    for name in client.users().await?.users {
        let roles = client.user(&name).await?.roles;
        contents.users.push((name, roles));
    }
    for name in client.roles().await?.roles {
        let permissions = client.role(&name).await?.permissions;
        contents.roles.push((name, permissions));
    }
    Ok(contents)
}

/// A client that reaches `endpoints` as the variables say.
pub fn client(endpoints: &str, access: &Access) -> Client {
    let variable = |wanted| {
        let found = access.iter().find(|(name, _)| *name == wanted);
        found.map(|(_, value)| value)
    };
    let mut options = ConnectOptions::new([endpoints]);
    options.call.deadline = TIMEOUT;
    options.tls.ca = variable("ETCDCTL_CACERT").map(Into::into);
    let files = variable("ETCDCTL_CERT").zip(variable("ETCDCTL_KEY"));
    options.tls.identity = files.map(|(certificate, key)| keystead_client::Identity {
        certificate: certificate.into(),
        key: key.into(),
    });
    let user = variable("ETCDCTL_USER").and_then(|user| user.split_once(':'));
    options.credentials =
        user.map(|(name, password)| keystead_client::Credentials::new(name, password));
    Client::lazy(options).expect("valid endpoints")
}

/// Writes a key, if necessary several times, and returns the revision.
pub async fn put(client: &Client, key: &'static str, value: &'static str) -> i64 {
    let written = eventually("a write", async || client.put(key, value).await.ok());
    written.await.header.revision
}
