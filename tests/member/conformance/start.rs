//! Starting a member: exit codes and messages of refused settings, the configuration file, Unix
//! sockets.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use keystead_tests::{Kind, Server, both_kinds, optional_oracle, oracle};

/// Starts a server that must exit with an error. Returns its exit code and its log. `None` if
/// `kind` is etcd and etcd is not installed.
async fn refused(
    kind: Kind,
    arguments: &[&str],
    environment: &[(&str, &str)],
) -> Option<(Option<i32>, String)> {
    let mut server = Server::prepare(kind, arguments, environment)?;
    let ended = server.try_restart().await;
    let status = ended.expect_err(&format!("{kind:?} refuses {arguments:?} {environment:?}"));
    // In the log, the quotes of a message are escaped.
    Some((status.code(), server.log().replace("\\\"", "\"")))
}

#[tokio::test]
async fn invalid_settings_are_refused_with_the_exit_code_and_message_of_etcd() {
    let flags = [
        ("--nope", 2, "flag provided but not defined: -nope"),
        ("word", 1, "\"word\" is not a valid flag"),
        ("--name", 2, "flag needs an argument: -name"),
        (
            "--max-txn-ops=many",
            2,
            "invalid value \"many\" for flag -max-txn-ops: parse error",
        ),
        (
            "--quota-backend-bytes=9223372036854775808",
            2,
            "invalid value \"9223372036854775808\" for flag -quota-backend-bytes: value out of range",
        ),
        (
            "--pre-vote=maybe",
            2,
            "invalid boolean value \"maybe\" for -pre-vote: parse error",
        ),
        (
            "--grpc-keepalive-timeout=5",
            2,
            "invalid value \"5\" for flag -grpc-keepalive-timeout: parse error",
        ),
        (
            "--listen-client-urls=ftp://x",
            2,
            "for flag -listen-client-urls: URL scheme must be http, https, unix, or unixs: ftp://x",
        ),
        (
            "--listen-client-urls=http://127.0.0.1:x",
            2,
            "parse \"http://127.0.0.1:x\": invalid port \":x\" after host",
        ),
        (
            "--listen-client-urls=http://example.com:80",
            1,
            "expected IP in URL for binding (http://example.com:80)",
        ),
        (
            "--advertise-client-urls=http://:1",
            1,
            "--advertise-client-urls \"http://:1\" must be \"host:port\" (unexpected empty host (http://:1))",
        ),
        (
            "--heartbeat-interval=0",
            1,
            "--heartbeat-interval must be >0 (set to 0ms)",
        ),
        (
            "--election-timeout=300",
            1,
            "--election-timeout[300ms] should be at least as 5 times as --heartbeat-interval[100ms]",
        ),
        (
            "--auto-compaction-mode=never",
            1,
            "unknown auto-compaction-mode \"never\"",
        ),
        (
            "--auto-compaction-retention=x",
            1,
            "error parsing CompactionRetention: time: invalid duration \"x\"",
        ),
        (
            "--initial-cluster-state=old",
            2,
            "invalid value \"old\" for flag -initial-cluster-state: invalid value",
        ),
        (
            "--initial-cluster=m1=http://localhost:2380",
            1,
            "couldn't find local name \"default\" in the initial cluster configuration",
        ),
        (
            "--initial-cluster=default=http://localhost:9",
            1,
            "--initial-cluster has default=http://localhost:9 but missing from --initial-advertise-peer-urls=",
        ),
        (
            "--feature-gates=Nope=true",
            2,
            "invalid value \"Nope=true\" for flag -feature-gates: unrecognized feature gate: Nope",
        ),
        (
            "--feature-gates=LeaseCheckpointPersist=true",
            1,
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint",
        ),
        (
            "--experimental-enable-lease-checkpoint-persist",
            1,
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint",
        ),
        ("--config-file=none.yml", 1, "open none.yml: "),
    ];
    for kind in both_kinds() {
        for (argument, code, sentence) in flags {
            let Some((ended, log)) = refused(kind, &[argument], &[]).await else {
                break;
            };
            assert_eq!(ended, Some(code), "{kind:?} {argument}: {log}");
            assert!(log.contains(sentence), "{kind:?} {argument}: {log}");
        }
        for (name, value, sentence) in [
            (
                "ETCD_MAX_TXN_OPS",
                "many",
                "invalid value \"many\" for ETCD_MAX_TXN_OPS: parse error",
            ),
            (
                "ETCD_NAME",
                "other",
                "is shadowed by corresponding command-line flag",
            ),
        ] {
            let Some((ended, log)) = refused(kind, &[], &[(name, value)]).await else {
                break;
            };
            assert_eq!(ended, Some(1), "{kind:?} {name}: {log}");
            assert!(log.contains(sentence), "{kind:?} {name}: {log}");
        }
    }
}

#[tokio::test]
async fn the_advice_for_an_unusable_address_fits_the_cause() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = listener.local_addr().expect("it is bound");
    let directory = tempfile::tempdir().expect("a directory");
    let socket = directory.path().join("missing/socket");
    for (url, advice) in [
        (format!("http://{taken}"), "stop the process that uses it"),
        (
            format!("unix://{}", socket.display()),
            "create the socket's directory",
        ),
    ] {
        let arguments = ["--listen-metrics-urls", &url];
        let refusal = refused(Kind::Keystead, &arguments, &[]).await;
        let (ended, log) = refusal.expect("Keystead is built");
        assert_eq!(ended, Some(1), "{url}: {log}");
        let sentence = format!("{advice}, or choose another address with --listen-metrics-urls");
        assert!(log.contains(&sentence), "{url}: {log}");
    }
}

/// A server that reads its configuration from a file in `directory`. The file has `options` and the
/// server's addresses and data directory.
fn from_file(kind: Kind, directory: &Path, options: &str) -> Option<Server> {
    let file = directory.join(format!("{kind:?}.yml"));
    let arguments = [
        "--config-file",
        file.to_str().expect("the path is valid text"),
    ];
    // With `--config-file`, etcd ignores every other flag and variable.
    let mut server = Server::prepare(kind, &arguments, &[("ETCD_MAX_TXN_OPS", "1")])?;
    server.run_as_etcd();
    let data = directory.join(format!("{kind:?}.data"));
    let text = options
        .replace("DATA", &data.display().to_string())
        .replace("CLIENT", &format!("http://{}", server.address()));
    std::fs::write(&file, text).expect("the file can be written");
    Some(server)
}

/// The output of an etcdctl command.
fn etcdctl(endpoint: &str, words: &[&str]) -> Option<String> {
    let output = Command::new(optional_oracle("etcdctl")?)
        .args(["--endpoints", endpoint, "--command-timeout=20s"])
        .args(words)
        .output()
        .expect("etcdctl runs");
    assert!(output.status.success(), "etcdctl {words:?}: {output:?}");
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[tokio::test]
async fn the_same_file_starts_etcd_and_keystead() {
    let options = "
name: m1
data-dir: DATA
listen-client-urls: CLIENT
listen-peer-urls: http://127.0.0.1:0
advertise-client-urls: CLIENT
initial-cluster: m1=http://localhost:2380
initial-cluster-state: new
max-txn-ops: 2
quota-backend-bytes: 100000000
watch-progress-notify-interval: 5000000000
auto-compaction-mode: periodic
auto-compaction-retention: \"1\"
log-outputs: [stderr]
log-level: info
strict-reconfig-check: yes
feature-gates: AllAlpha=true
client-transport-security:
  client-cert-auth: false
no-such-option: 5
";
    for kind in both_kinds() {
        let directory = tempfile::tempdir().expect("a directory");
        let Some(mut server) = from_file(kind, directory.path(), options) else {
            continue;
        };
        server.restart().await;
        assert!(directory.path().join(format!("{kind:?}.data")).exists());
        let log = server.log();
        assert!(
            log.contains("flags and environment variables will be ignored"),
            "{kind:?}: {log}"
        );
        let endpoint = server.address().to_string();
        let Some(members) = etcdctl(&endpoint, &["member", "list"]) else {
            continue;
        };
        let advertised = format!("started, m1, http://localhost:2380, http://{endpoint}");
        assert!(members.contains(&advertised), "{kind:?}: {members}");
        let status = etcdctl(&endpoint, &["endpoint", "status", "-w", "json"]).unwrap_or_default();
        assert!(
            status.contains("\"dbSizeQuota\":100000000"),
            "{kind:?}: {status}"
        );
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_sample_configuration_of_etcd_starts_etcd_and_keystead() {
    let Some(sample) = oracle("etcd.conf.yml.sample") else {
        return;
    };
    let sample = std::fs::read_to_string(sample).expect("the sample is text");
    let options = sample
        .replace("\ndata-dir:", "\ndata-dir: DATA")
        .replace(
            "listen-peer-urls: http://localhost:2380",
            "listen-peer-urls: http://localhost:0",
        )
        .replace("http://localhost:2379", "CLIENT");
    for kind in both_kinds() {
        let directory = tempfile::tempdir().expect("a directory");
        let Some(mut server) = from_file(kind, directory.path(), &options) else {
            continue;
        };
        server.restart().await;
        assert!(directory.path().join(format!("{kind:?}.data")).exists());
        etcdctl(&server.address().to_string(), &["put", "greeting", "hello"]);
    }
}

#[tokio::test]
async fn a_configuration_file_with_a_value_of_the_wrong_type_is_refused() {
    for kind in both_kinds() {
        for option in [
            "max-txn-ops: many",
            "name: [m1]",
            "watch-progress-notify-interval: soon",
            "auto-compaction-retention: [1]",
            "log-outputs: stderr",
        ] {
            let directory = tempfile::tempdir().expect("a directory");
            let options = format!("data-dir: DATA\n{option}\n");
            let Some(mut server) = from_file(kind, directory.path(), &options) else {
                break;
            };
            let ended = server.try_restart().await.expect_err(option);
            assert_eq!(ended.code(), Some(1), "{kind:?} {option}");
            let (key, _) = option.split_once(':').expect("a key");
            let log = server.log();
            assert!(log.contains("failed to verify flags"), "{kind:?}: {log}");
            assert!(log.contains(key), "{kind:?}: {log}");
        }
    }
}

#[tokio::test]
async fn a_unix_socket_is_replaced_after_a_crash_and_removed_after_a_stop() {
    for kind in both_kinds() {
        let directory = tempfile::tempdir().expect("a directory");
        let socket = directory.path().join("etcd:2379");
        let url = format!("unix://{}", socket.display());
        let options = format!(
            "data-dir: DATA\nlisten-client-urls: CLIENT,{url}\nlisten-peer-urls: http://127.0.0.1:0\n"
        );
        let Some(mut server) = from_file(kind, directory.path(), &options) else {
            continue;
        };
        for round in 0..2 {
            server.restart().await;
            let value = round.to_string();
            etcdctl(&url, &["put", "greeting", &value]);
            if let Some(response) = etcdctl(&url, &["get", "greeting", "--print-value-only"]) {
                assert_eq!(response.trim(), value, "{kind:?}");
            }
            server.kill();
            assert!(
                socket.exists(),
                "{kind:?} was killed, so the socket must remain"
            );
        }
        server.restart().await;
        server.terminate();
        assert!(!socket.exists(), "{kind:?} must remove the socket");
    }
}

/// How long a member may take to start or to stop.
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn the_service_manager_is_told_of_the_start_through_a_file_or_an_abstract_socket() {
    for kind in both_kinds() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify").display().to_string();
        for (name, address) in [
            (path.clone(), SocketAddr::from_pathname(&path)),
            (format!("@{path}"), SocketAddr::from_abstract_name(&path)),
        ] {
            let manager = UnixDatagram::bind_addr(&address.expect("short enough")).expect("bound");
            manager.set_read_timeout(Some(TIMEOUT)).expect("set");
            let Some(_server) = Server::start(kind, &[], &[("NOTIFY_SOCKET", &name)]).await else {
                break;
            };
            let mut message = [0; 64];
            let length = manager.recv(&mut message).expect("a message in time");
            assert_eq!(
                message[..length].trim_ascii(),
                b"READY=1",
                "{kind:?} {name}"
            );
        }
    }
}

#[tokio::test]
async fn a_member_can_stop_when_its_standard_input_closes() {
    let server = Server::prepare(Kind::Keystead, &["--stop-with-stdin"], &[])
        .expect("only etcd may be missing");
    let words = server.command_line();
    let mut member = Command::new(&words[0])
        .args(&words[1..])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary can be started");
    let begin = Instant::now();
    while std::net::TcpStream::connect(server.address()).is_err() {
        assert_eq!(member.try_wait().expect("its state is readable"), None);
        assert!(begin.elapsed() < TIMEOUT, "the member does not listen");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let begin = Instant::now();
    drop(member.stdin.take());
    let ended = loop {
        if let Some(ended) = member.try_wait().expect("its state is readable") {
            break ended;
        }
        assert!(begin.elapsed() < TIMEOUT, "the member does not stop");
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    assert_eq!(ended.code(), Some(0));
}
