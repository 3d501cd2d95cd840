//! A standby takes over from a cluster with users and TLS while clients write, watch and hold
//! locks. With `--nocapture`, the tests print how long the writes paused.

use std::time::Instant;

use keystead_client::{Client, Error, Header, KeyRange, Permission};
use keystead_tests::{
    Authority, Kind, Relay, both_kinds, eventually, is_long, oracle, skip_unless_long,
};
use tempfile::TempDir;
use tokio::process::Command;

use super::site::{Access, Site, put};
use super::workload::Workload;

const ROOT_PASSWORD: &str = "not-for-the-log";

/// How clients prove who they are.
#[derive(Clone, Copy, PartialEq)]
enum Login {
    Certificate,
    /// A password, for a token that only one cluster knows.
    SimpleToken,
    /// A password, for a token that both clusters sign with the same key.
    SignedToken,
}

/// How clients find the new cluster.
#[derive(Clone, Copy, PartialEq)]
enum Route {
    BothClusters,
    Proxy,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn clients_that_list_both_clusters_migrate_from_etcd() {
    let members = if is_long() { 3 } else { 1 };
    move_clients(Kind::Etcd, members, Login::Certificate, Route::BothClusters).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn clients_with_passwords_migrate_from_etcd_through_a_proxy() {
    let members = if is_long() { 3 } else { 1 };
    move_clients(Kind::Etcd, members, Login::SimpleToken, Route::Proxy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn clients_with_signed_tokens_may_list_both_clusters() {
    if skip_unless_long() {
        return;
    }
    for kind in both_kinds() {
        move_clients(kind, 3, Login::SignedToken, Route::BothClusters).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn clients_leave_a_demoted_keystead_that_keeps_running() {
    move_clients(Kind::Keystead, 1, Login::Certificate, Route::BothClusters).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_keepalives_of_a_busy_go_client_find_the_primary() {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    let source = Site::keystead(1).await;
    let revision = put(&source.client(), "started", "").await;
    let standby = Site::prepare(Kind::Keystead, 1, &[]).await;
    let mut standby = standby.expect("only etcd may be missing");
    standby.follow(&source.endpoints());
    standby.reached(revision).await;
    let endpoints = format!("{},{}", source.endpoints(), standby.endpoints());
    let renew = async || {
        let mut go = Command::new(&program);
        go.args(["-renew", "-workers", "8", "-endpoint", &endpoints]);
        let go = go.output().await.expect("Go's client starts");
        assert!(go.status.success(), "{go:?}");
    };
    renew().await;
    standby.succeed(0, &["promote"]).await;
    renew().await;
}

async fn move_clients(kind: Kind, members: usize, login: Login, route: Route) {
    let security = Security::new(login);
    let Some(mut source) = security.site(kind, members).await else {
        return;
    };
    source.launch();
    // Every start raises the Raft term. The standby's lower one must not look like a restore.
    for _ in 0..2 {
        put(&source.client(), "started", "").await;
        source.launch();
    }
    let revision = put(&source.client(), "started", "").await;
    add_users(&source.client()).await;
    let standby = security.site(Kind::Keystead, members).await;
    let mut standby = standby.expect("only etcd may be missing");
    security.log_in(&mut standby);
    standby.follow(&source.endpoints());
    standby.reached(revision).await;

    let proxy = Relay::before(source.cluster.member(0).address()).await;
    let endpoints = match route {
        Route::BothClusters => format!("{},{}", source.endpoints(), standby.endpoints()),
        Route::Proxy => format!("https://{}", proxy.address()),
    };
    let Some(workload) = Workload::start(&endpoints, &security.access("app", "pw")).await else {
        return;
    };
    workload.advance().await;

    let begin = Instant::now();
    standby.succeed(members - 1, &["promote"]).await;
    println!("the promotion took {:?}", begin.elapsed());
    match route {
        Route::Proxy => proxy.retarget(standby.cluster.member(0).address()),
        Route::BothClusters if kind == Kind::Etcd => source.kill(),
        Route::BothClusters => {}
    }
    workload.advance().await;
    workload.stop_and_check().await;
    assert!(!standby.log().contains(ROOT_PASSWORD));
}

async fn add_users(client: &Client) {
    for (name, password) in [("root", ROOT_PASSWORD), ("app", "pw")] {
        ensure(async || client.add_user(name, password).await).await;
        ensure(async || client.add_role(name).await).await;
        ensure(async || client.grant_role(name, name).await).await;
    }
    let permission = Permission {
        access: keystead_client::Access::ReadWrite,
        keys: KeyRange::prefix("move/"),
    };
    ensure(async || client.grant_permission("app", permission.clone()).await).await;
    ensure(async || client.enable_auth().await).await;
}

/// Repeats a change that a new leader may have interrupted.
async fn ensure(change: impl AsyncFn() -> keystead_client::Result<Header>) {
    let is_done = |error: Error| error.message.contains("already exists").then_some(());
    eventually("a change of users", async || {
        change().await.map_or_else(is_done, |_| Some(()))
    })
    .await;
}

/// The certificates and flags that both clusters share.
struct Security {
    _directory: TempDir,
    authority: Authority,
    login: Login,
    flags: Vec<String>,
    root: Access,
}

impl Security {
    fn new(login: Login) -> Security {
        let directory = tempfile::tempdir().expect("a directory");
        let authority = Authority::new(directory.path(), "ca");
        let server = authority.issue("server");
        let mut flags = vec![
            format!("--cert-file={}", server.certificate),
            format!("--key-file={}", server.key),
        ];
        match login {
            Login::Certificate => flags.extend([
                format!("--trusted-ca-file={}", authority.ca),
                "--client-cert-auth".to_owned(),
            ]),
            Login::SimpleToken => {}
            Login::SignedToken => flags.push(format!(
                "--auth-token=jwt,sign-method=HS256,priv-key={}",
                authority.issue("tokens").key
            )),
        }
        let mut security = Security {
            _directory: directory,
            authority,
            login,
            flags,
            root: Access::new(),
        };
        security.root = security.access("root", ROOT_PASSWORD);
        security
    }

    fn access(&self, user: &str, password: &str) -> Access {
        let mut access = vec![("ETCDCTL_CACERT", self.authority.ca.clone())];
        if self.login == Login::Certificate {
            let issued = self.authority.issue(user);
            access.extend([
                ("ETCDCTL_CERT", issued.certificate),
                ("ETCDCTL_KEY", issued.key),
            ]);
        } else {
            access.push(("ETCDCTL_USER", format!("{user}:{password}")));
        }
        access
    }

    async fn site(&self, kind: Kind, members: usize) -> Option<Site> {
        let flags = Vec::from_iter(self.flags.iter().map(String::as_str));
        let mut site = Site::prepare(kind, members, &flags).await?;
        (0..members).for_each(|member| site.cluster.member(member).listen_encrypted());
        site.access.clone_from(&self.root);
        Some(site)
    }

    /// Gives a standby root's access to its source. The flags are named like etcdctl's variables.
    fn log_in(&self, standby: &mut Site) {
        for (variable, value) in &self.root {
            let flag = variable.replace("ETCDCTL_", "--standby-").to_lowercase();
            for member in 0..standby.cluster.size() {
                standby.cluster.member(member).set_flag(&flag, value);
            }
        }
    }
}
