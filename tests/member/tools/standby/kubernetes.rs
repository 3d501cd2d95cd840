//! A real kube-apiserver moves from etcd to a standby without a restart, while its clients create
//! and watch objects. It also starts on a member whose memory is too small for its first list.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use keystead_proto::etcdserverpb::PutRequest;
use keystead_tests::{
    Authority, Kind, MemoryCgroup, Process, Server, Unary, eventually, free_address, metric, skip,
    skip_unless_long,
};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::timeout;

use super::site::{Site, TIMEOUT, put};

const TOKEN: &str = "token-of-the-test";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
/// How many objects are created before the move, and after it.
const OBJECTS: usize = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn kube_apiserver_moves_from_etcd_without_a_restart() {
    if skip_unless_long() {
        return;
    }
    let Some(program) = kube_apiserver().await else {
        return skip("kube-apiserver is missing, and micromamba could not install it");
    };
    let Some(mut source) = Site::primary(Kind::Etcd, 3, &[]).await else {
        return;
    };
    let standby = source.standby(3).await;
    standby.reached(put(&source.client(), "k", "v").await).await;
    let endpoints = format!("{},{}", source.endpoints(), standby.endpoints());
    let directory = tempfile::tempdir().expect("a directory");
    // Compactions must reach the standby too.
    let api = ApiServer::start(&program, directory.path(), &endpoints, "10s").await;

    let listed = api.get(CONFIG_MAPS).await;
    let from = listed["metadata"]["resourceVersion"].as_str();
    let path = format!(
        "{CONFIG_MAPS}?watch=1&resourceVersion={}",
        from.expect("a version")
    );
    let watch = api
        .curl(&path)
        .arg("--no-buffer")
        .stdout(Stdio::piped())
        .spawn();
    let mut watch = watch.expect("curl starts");
    let mut events = BufReader::new(watch.stdout.take().expect("a pipe")).lines();

    let created = watch::Sender::new(Vec::new());
    let take_over = async {
        let mut progress = created.subscribe();
        progress.wait_for(|it| it.len() >= OBJECTS).await.ok();
        standby.succeed(0, &["promote"]).await;
        source.kill();
        let goal = progress.borrow().len() + OBJECTS;
        progress.wait_for(|it| it.len() >= goal).await.ok();
    };
    tokio::select! {
        () = api.create_objects(&created) => {}
        moved = timeout(5 * TIMEOUT, take_over) => moved.expect("objects are created"),
    }

    let listed = api.get(CONFIG_MAPS).await;
    let items = listed["items"].as_array().expect("a list");
    let mut stored = Vec::from_iter(items.iter().map(version_and_name));
    stored.sort_unstable();
    for object in created.borrow().iter() {
        assert!(stored.contains(object), "{object:?} is lost");
    }
    for object in stored {
        let line = timeout(TIMEOUT, events.next_line())
            .await
            .expect("an event");
        let line = line.expect("a line").expect("the watch continues");
        let event: Value = serde_json::from_str(&line).expect("JSON");
        assert_eq!(event["type"], "ADDED", "{event}");
        assert_eq!(version_and_name(&event["object"]), object);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn kube_apiserver_becomes_ready_with_56_mb_of_secrets_on_a_member_with_512_mib() {
    const SECRETS: usize = 1400;
    if skip_unless_long() {
        return;
    }
    let Some(program) = kube_apiserver().await else {
        return skip("kube-apiserver is missing, and micromamba could not install it");
    };
    let Some(cgroup) = MemoryCgroup::create(512 << 20) else {
        return;
    };
    let mut server = Server::prepare(Kind::Keystead, &[], &[]).expect("it is not etcd");
    server.run_in(&cgroup);
    server.restart().await;
    let channel = server.channel();
    // kube-apiserver also reads objects that are stored as JSON.
    let store_secret = async |number| {
        let name = format!("release-{number}");
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": name, "namespace": "default" },
            "data": { "release": "A".repeat(40_000) },
        });
        let request = PutRequest {
            key: format!("/registry/secrets/default/{name}").into(),
            value: secret.to_string().into(),
            ..PutRequest::default()
        };
        request.send(channel.clone()).await.expect("a put");
    };
    let numbers = futures::stream::iter(0..SECRETS);
    numbers.for_each_concurrent(16, store_secret).await;

    let directory = tempfile::tempdir().expect("a directory");
    let endpoint = format!("http://{}", server.address());
    // The default interval. A list that outlasts two compactions starts again.
    let api = ApiServer::start(&program, directory.path(), &endpoint, "5m").await;
    eventually("kube-apiserver to become ready", async || {
        let ready = api.curl("/readyz").output().await.expect("curl starts");
        ready.status.success().then_some(())
    })
    .await;
    // With this version, the list comes from its cache.
    let cached = api.get("/api/v1/secrets?resourceVersion=0").await;
    assert_eq!(cached["items"].as_array().map(Vec::len), Some(SECRETS));
    let shortened = metric(server.address(), "keystead_memory_shortened_pages_total").await;
    assert!(shortened > 0.0, "all lists have fit");
}

async fn kube_apiserver() -> Option<String> {
    let script =
        ". tests/support/harness/tools && from_conda kube-apiserver 1.34.3 kubernetes-server";
    let mut bash = Command::new("bash");
    bash.args(["-c", script]);
    let found = bash
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output();
    let found = found.await.expect("bash starts");
    let path = String::from_utf8_lossy(&found.stdout).trim().to_owned();
    found.status.success().then_some(path)
}

fn version_and_name(object: &Value) -> (u64, String) {
    let field = |name: &str| object["metadata"][name].as_str().expect("a text");
    let version = field("resourceVersion").parse().expect("a revision");
    (version, field("name").to_owned())
}

struct ApiServer {
    _process: Process,
    url: String,
    ca: String,
}

impl ApiServer {
    async fn start(
        program: &str,
        directory: &Path,
        endpoints: &str,
        compaction_interval: &str,
    ) -> ApiServer {
        let authority = Authority::new(directory, "ca");
        let issued = authority.issue("apiserver");
        let tokens = directory.join("tokens.csv");
        std::fs::write(&tokens, format!("{TOKEN},admin,1,system:masters\n")).expect("a file");
        let address = free_address();
        let url = format!("https://{address}");
        let flags = [
            format!("--etcd-servers={endpoints}"),
            format!("--bind-address={}", address.ip()),
            format!("--advertise-address={}", address.ip()),
            format!("--secure-port={}", address.port()),
            format!("--tls-cert-file={}", issued.certificate),
            format!("--tls-private-key-file={}", issued.key),
            format!("--token-auth-file={}", tokens.display()),
            format!("--service-account-issuer={url}"),
            format!("--service-account-key-file={}", issued.certificate),
            format!("--service-account-signing-key-file={}", issued.key),
            "--service-cluster-ip-range=10.0.0.0/24".to_owned(),
            // The default one refuses a loopback address.
            "--endpoint-reconciler-type=none".to_owned(),
            format!("--etcd-compaction-interval={compaction_interval}"),
        ];
        let api = ApiServer {
            _process: Process::start(program, &flags.each_ref().map(String::as_str)),
            url,
            ca: authority.ca,
        };
        api.get("/api/v1/namespaces/default").await;
        api
    }

    fn curl(&self, path: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "--noproxy", "*", "--cacert", &self.ca]);
        curl.args(["--oauth2-bearer", TOKEN, &format!("{}{path}", self.url)]);
        curl.kill_on_drop(true);
        curl
    }

    async fn get(&self, path: &str) -> Value {
        eventually(path, async || response_of(&mut self.curl(path)).await).await
    }

    /// Creates objects until the future is dropped, and records those that were acknowledged.
    async fn create_objects(&self, created: &watch::Sender<Vec<(u64, String)>>) {
        let mut last = Instant::now();
        for number in 0.. {
            let object = json!({ "metadata": { "name": format!("object-{number}") } });
            let mut curl = self.curl(CONFIG_MAPS);
            curl.args(["--header", "content-type: application/json"]);
            if let Some(object) = response_of(curl.args(["--data", &object.to_string()])).await {
                created.send_modify(|created| created.push(version_and_name(&object)));
                if last.elapsed() > Duration::from_secs(1) {
                    println!("writes paused for {:?}", last.elapsed());
                }
                last = Instant::now();
            }
        }
    }
}

/// The response of a request that succeeds. Waits a moment after a failure.
async fn response_of(curl: &mut Command) -> Option<Value> {
    let output = curl.output().await.expect("curl starts");
    let response = serde_json::from_slice(&output.stdout).ok();
    if response.is_none() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    response
}
