//! The flags, variables and files with which deployment tools start a member, on etcd and on
//! Keystead. Each server has a host of its own, so the settings keep their usual ports and may
//! listen on all addresses.

use std::fs;

use keystead_tests::{Authority, Host, Kind, eventually, keystead};
use rcgen::SanType;

const BOTH: [Kind; 2] = [Kind::Etcd, Kind::Keystead];
const GIB: u64 = 1 << 30;

/// The options of both `keystead` and curl. [`certificates`] writes the files.
const CLIENT_TLS: &str = "--cacert ca.crt --cert node.crt --key node.key";

/// A way to start a member, and what must follow from it.
#[derive(Clone, Copy)]
struct Deployment {
    name: &'static str,
    /// Arguments and variables.
    settings: &'static str,
    /// The contents of `etcd.yaml`.
    file: &'static str,
    /// Where clients must be served.
    endpoints: &'static [&'static str],
    /// Where metrics and the probes of Kubernetes must be served.
    monitoring: &'static str,
    /// The alpha gates that must be on.
    gates: &'static [&'static str],
    quota_bytes: u64,
}

const PLAIN: Deployment = Deployment {
    name: "",
    settings: "",
    file: "",
    endpoints: &["http://127.0.0.1:2379"],
    monitoring: "http://127.0.0.1:2379",
    gates: &[],
    quota_bytes: 2 * GIB,
};

const TOOLS: [Deployment; 7] = [
    Deployment {
        name: "kubeadm",
        settings: "--name=node --data-dir=data --snapshot-count=10000
            --listen-client-urls=https://127.0.0.1:2379,https://192.0.2.1:2379 --advertise-client-urls=https://192.0.2.1:2379
            --listen-peer-urls=https://192.0.2.1:2380 --initial-advertise-peer-urls=https://192.0.2.1:2380
            --initial-cluster=node=https://192.0.2.1:2380 --listen-metrics-urls=http://127.0.0.1:2381
            --cert-file=node.crt --key-file=node.key --trusted-ca-file=ca.crt --client-cert-auth=true
            --peer-cert-file=node.crt --peer-key-file=node.key --peer-trusted-ca-file=ca.crt --peer-client-cert-auth=true
            --feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s",
        endpoints: &["https://127.0.0.1:2379", "https://192.0.2.1:2379"],
        monitoring: "http://127.0.0.1:2381",
        gates: &["InitialCorruptCheck"],
        ..PLAIN
    },
    Deployment {
        name: "kubeadm for etcd 3.5, with the metrics opened by extra arguments",
        settings: "--name=node --data-dir=data --snapshot-count=10000
            --listen-client-urls=https://127.0.0.1:2379,https://192.0.2.1:2379 --advertise-client-urls=https://192.0.2.1:2379
            --listen-peer-urls=https://192.0.2.1:2380 --initial-advertise-peer-urls=https://192.0.2.1:2380
            --initial-cluster=node=https://192.0.2.1:2380 --listen-metrics-urls=http://0.0.0.0:2381
            --cert-file=node.crt --key-file=node.key --trusted-ca-file=ca.crt --client-cert-auth=true
            --peer-cert-file=node.crt --peer-key-file=node.key --peer-trusted-ca-file=ca.crt --peer-client-cert-auth=true
            --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s
            --experimental-compact-hash-check-enabled=true --experimental-corrupt-check-time=240m",
        endpoints: &["https://192.0.2.1:2379"],
        monitoring: "http://[::1]:2381",
        gates: &["CompactHashCheck", "InitialCorruptCheck"],
        ..PLAIN
    },
    Deployment {
        name: "kubespray, whose templates print Python's booleans",
        settings: "ETCD_NAME=etcd1 ETCD_DATA_DIR=data ETCD_PROXY=off ETCD_METRICS=basic ETCD_SNAPSHOT_COUNT=10000
            ETCD_LISTEN_CLIENT_URLS=https://192.0.2.1:2379,https://127.0.0.1:2379 ETCD_ADVERTISE_CLIENT_URLS=https://192.0.2.1:2379
            ETCD_LISTEN_PEER_URLS=https://192.0.2.1:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS=https://192.0.2.1:2380
            ETCD_INITIAL_CLUSTER=etcd1=https://192.0.2.1:2380 ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
            ETCD_HEARTBEAT_INTERVAL=250 ETCD_ELECTION_TIMEOUT=5000 ETCD_AUTO_COMPACTION_RETENTION=8
            ETCD_QUOTA_BACKEND_BYTES=4294967296 ETCD_MAX_REQUEST_BYTES=1572864
            ETCD_CERT_FILE=node.crt ETCD_KEY_FILE=node.key ETCD_TRUSTED_CA_FILE=ca.crt ETCD_CLIENT_CERT_AUTH=true
            ETCD_PEER_CERT_FILE=node.crt ETCD_PEER_KEY_FILE=node.key ETCD_PEER_TRUSTED_CA_FILE=ca.crt ETCD_PEER_CLIENT_CERT_AUTH=True",
        endpoints: &["https://127.0.0.1:2379", "https://192.0.2.1:2379"],
        monitoring: "https://127.0.0.1:2379",
        quota_bytes: 4 * GIB,
        ..PLAIN
    },
    Deployment {
        name: "Bitnami's chart: empty variables, some of its own, and a comma after the last member",
        settings: "ETCD_NAME=etcd-0 ETCD_DATA_DIR=data ETCD_LOG_LEVEL=info ETCD_ON_K8S=yes ETCD_DISABLE_PRESTOP=no
            ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_ADVERTISE_CLIENT_URLS=http://etcd-0.etcd-headless.test:2379
            ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://etcd-0.etcd-headless.test:2380
            ETCD_INITIAL_CLUSTER=etcd-0=http://etcd-0.etcd-headless.test:2380, ETCD_INITIAL_CLUSTER_STATE=
            ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s ETCD_CERT_FILE= ETCD_KEY_FILE= ETCD_TRUSTED_CA_FILE=
            ETCD_AUTO_TLS=false ETCD_PEER_AUTO_TLS=false ETCD_CLIENT_CERT_AUTH=false
            ETCD_SERVICE_HOST=192.0.2.2 ETCD_PORT=tcp://192.0.2.2:2379",
        endpoints: &["http://192.0.2.1:2379", "http://[::1]:2379"],
        ..PLAIN
    },
    Deployment {
        name: "the file that Bitnami's image writes from its variables",
        settings: "--config-file etcd.yaml ETCD_NAME=ignored ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:1",
        file: "
name: etcd-0
data-dir: data
listen-client-urls: https://0.0.0.0:2379
advertise-client-urls: https://etcd-0.etcd-headless.test:2379
quota-backend-bytes: 4294967296
client-transport-security: {cert-file: node.crt, key-file: node.key, ca-file: ca.crt, trusted-ca-file: ca.crt, client-cert-auth: true}
peer-transport-security: {auto-tls: false}
",
        endpoints: &["https://192.0.2.1:2379", "https://[::1]:2379"],
        monitoring: "https://127.0.0.1:2379",
        quota_bytes: 4 * GIB,
        ..PLAIN
    },
    Deployment {
        name: "Talos, which repeats the flag for each gate",
        settings: "--name=node --data-dir=data --auto-tls=false --peer-auto-tls=false --tls-min-version=TLS1.3
            --listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://192.0.2.1:2379
            --listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=https://192.0.2.1:2380
            --initial-cluster=node=https://192.0.2.1:2380 --initial-cluster-state=new
            --cert-file=node.crt --key-file=node.key --trusted-ca-file=ca.crt --client-cert-auth=true
            --peer-cert-file=node.crt --peer-key-file=node.key --peer-trusted-ca-file=ca.crt --peer-client-cert-auth=true
            --feature-gates=InitialCorruptCheck=true --feature-gates=CompactHashCheck=true --watch-progress-notify-interval=5s",
        endpoints: &["https://192.0.2.1:2379", "https://[::1]:2379"],
        monitoring: "https://127.0.0.1:2379",
        gates: &["CompactHashCheck", "InitialCorruptCheck"],
        ..PLAIN
    },
    Deployment {
        name: "etcd-operator, which mixes flags and variables",
        settings: "--name=db-0 --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://db-0.db.test:2379
            --listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=http://db-0.db.test:2380
            ETCD_DATA_DIR=data ETCD_INITIAL_CLUSTER=db-0=http://db-0.db.test:2380 ETCD_INITIAL_CLUSTER_STATE=new",
        endpoints: &["http://192.0.2.1:2379", "http://[::1]:2379"],
        ..PLAIN
    },
];

/// What users add to the settings of these tools.
const ADDITIONS: [Deployment; 4] = [
    Deployment {
        name: "repeated flags",
        settings: "--name=a --name=b --quota-backend-bytes=1 --quota-backend-bytes=8_589_934_592
            --advertise-client-urls=http://a.test:1 --advertise-client-urls=http://b.test:1
            --listen-client-urls=http://127.0.0.1:2379,http://192.0.2.1:2379 --listen-client-urls=http://127.0.0.1:2379
            --feature-gates=InitialCorruptCheck=true,CompactHashCheck=true --feature-gates=InitialCorruptCheck=false",
        endpoints: &["http://127.0.0.1:2379", "http://192.0.2.1:2379"],
        gates: &["CompactHashCheck"],
        quota_bytes: 8 * GIB,
        ..PLAIN
    },
    Deployment {
        name: "values that a template left empty",
        settings: "--listen-metrics-urls= --listen-peer-urls= --advertise-client-urls= --auto-compaction-retention=
            --feature-gates=CompactHashCheck=true --feature-gates=",
        gates: &["CompactHashCheck"],
        ..PLAIN
    },
    Deployment {
        name: "a duration as the number of revisions to keep",
        settings: "ETCD_AUTO_COMPACTION_MODE=revision ETCD_AUTO_COMPACTION_RETENTION=5m",
        ..PLAIN
    },
    Deployment {
        name: "YAML 1.1",
        settings: "ETCD_CONFIG_FILE=etcd.yaml",
        file: "
x-sizes: &sizes
  quota-backend-bytes: 8_589_934_592
  max-txn-ops: 0X1_00
  snapshot-count: 019
name: first
name: second
<<: *sizes
watch-progress-notify-interval: 5_000_000_000
strict-reconfig-check: off
---
name: third
",
        quota_bytes: 8 * GIB,
        ..PLAIN
    },
];

/// Writes `ca.crt`, and for each name a certificate that has these addresses and 127.0.0.1.
fn certificates(host: &Host, names: &[(&str, &[&str])]) {
    let authority = Authority::new(host.directory(), "ca");
    for (name, addresses) in names {
        let addresses = addresses.iter().map(|it| it.parse().expect("an address"));
        authority.issue_with(name, |params| {
            params
                .subject_alt_names
                .extend(addresses.map(SanType::IpAddress));
        });
    }
}

fn tls_for(url: &str) -> &'static str {
    match url.starts_with("https") {
        true => CLIENT_TLS,
        false => "",
    }
}

/// Waits until a GET request succeeds, and returns the response.
async fn get(host: &mut Host, url: &str) -> String {
    let options = "--silent --fail --globoff --noproxy * --max-time 20";
    host.insist("curl", &format!("{options} {} {url}", tls_for(url)))
        .await
}

/// Waits until a write succeeds.
async fn put(host: &mut Host, endpoint: &str) {
    let words = format!(
        "--endpoints {endpoint} {} put greeting hello",
        tls_for(endpoint)
    );
    host.insist(keystead(), &words).await;
}

/// Starts a member, checks it, and returns its member list. `None` if the test is skipped.
async fn check(kind: Kind, deployment: Deployment) -> Option<String> {
    let Deployment {
        name, monitoring, ..
    } = deployment;
    println!("{kind:?}: {name}");
    let mut host = Host::new("").await?;
    certificates(&host, &[("node", &["192.0.2.1", "::1"])]);
    fs::write(host.directory().join("etcd.yaml"), deployment.file).expect("written");
    host.serve(kind, deployment.settings).await?;
    get(&mut host, &format!("{monitoring}/readyz")).await;
    get(&mut host, &format!("{monitoring}/livez")).await;
    for endpoint in deployment.endpoints {
        put(&mut host, endpoint).await;
    }
    let metrics = get(&mut host, &format!("{monitoring}/metrics")).await;
    let gates = metrics.lines().filter_map(|line| {
        line.strip_prefix("etcd_server_feature_enabled{name=\"")?
            .strip_suffix("\",stage=\"ALPHA\"} 1")
    });
    assert_eq!(Vec::from_iter(gates), deployment.gates, "{kind:?}: {name}");
    let mut lines = metrics.lines();
    let quota = lines.find_map(|line| {
        line.strip_prefix("etcd_server_quota_backend_bytes ")?
            .parse()
            .ok()
    });
    assert_eq!(
        quota,
        Some(deployment.quota_bytes as f64),
        "{kind:?}: {name}"
    );
    let endpoint = deployment.endpoints[0];
    let words = format!("--endpoints {endpoint} {} member list", tls_for(endpoint));
    Some(host.insist(keystead(), &words).await)
}

async fn compare(deployments: &[Deployment]) {
    for deployment in deployments {
        let ours = check(Kind::Keystead, *deployment).await;
        if let Some(etcds) = check(Kind::Etcd, *deployment).await {
            assert_eq!(ours, Some(etcds), "{}", deployment.name);
        }
    }
}

#[tokio::test]
#[ignore = "needs network namespaces"]
async fn the_settings_of_deployment_tools_start_the_same_member_as_on_etcd() {
    compare(&TOOLS).await;
}

#[tokio::test]
#[ignore = "needs network namespaces"]
async fn repeated_flags_empty_values_and_yaml_start_the_same_member_as_on_etcd() {
    compare(&ADDITIONS).await;
}

#[tokio::test]
#[ignore = "needs network namespaces"]
async fn a_listener_on_all_addresses_serves_each_family_that_the_host_has() {
    const BOTH_FAMILIES: &[&str] = &["http://192.0.2.1:2379", "http://[::1]:2379"];
    let no_ipv6 = "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6";
    let separate_families = "echo 1 >/proc/sys/net/ipv6/bindv6only";
    for (kinds, setup, urls, endpoints) in [
        (
            &BOTH[..],
            separate_families,
            "http://0.0.0.0:2379",
            BOTH_FAMILIES,
        ),
        (&BOTH, separate_families, "http://[::]:2379", BOTH_FAMILIES),
        (&BOTH, no_ipv6, "http://0.0.0.0:2379", &BOTH_FAMILIES[..1]),
        // etcd finds its own port in use.
        (
            &[Kind::Keystead],
            "",
            "http://0.0.0.0:2379,http://[::1]:2379",
            BOTH_FAMILIES,
        ),
        (
            &[Kind::Keystead],
            "",
            "http://0.0.0.0:2379,http://[::]:2379",
            BOTH_FAMILIES,
        ),
    ] {
        for kind in kinds {
            let Some(mut host) = Host::new(setup).await else {
                return;
            };
            let settings = format!(
                "--listen-client-urls={urls} --advertise-client-urls=http://192.0.2.1:2379"
            );
            if host.serve(*kind, &settings).await.is_some() {
                for endpoint in endpoints {
                    get(&mut host, &format!("{endpoint}/readyz")).await;
                }
            }
        }
    }
}

/// The system connects to each of the host's addresses from that same address, which is not in the
/// certificate of the member that connects.
#[tokio::test]
#[ignore = "needs network namespaces"]
async fn members_on_a_host_with_two_addresses_accept_each_other_with_set_member_local_addr() {
    for (kind, on) in [
        (Kind::Etcd, true),
        (Kind::Keystead, true),
        (Kind::Keystead, false),
    ] {
        let Some(mut host) = Host::new("").await else {
            return;
        };
        certificates(&host, &[("m1", &["192.0.2.1"]), ("m2", &["192.0.2.2"])]);
        let mut started = None;
        for n in [1, 2] {
            let settings = format!(
                "--name=m{n} --initial-cluster=m1=https://192.0.2.1:2381,m2=https://192.0.2.2:2382
                 --listen-peer-urls=https://0.0.0.0:238{n} --initial-advertise-peer-urls=https://192.0.2.{n}:238{n}
                 --listen-client-urls=http://192.0.2.{n}:2379 --advertise-client-urls=http://192.0.2.{n}:2379
                 --peer-cert-file=m{n}.crt --peer-key-file=m{n}.key --peer-trusted-ca-file=ca.crt --peer-client-cert-auth
                 --feature-gates=SetMemberLocalAddr={on}"
            );
            started = host.serve(kind, &settings).await;
        }
        match started {
            Some(()) if on => put(&mut host, "http://192.0.2.1:2379").await,
            Some(()) => {
                let is_rejected =
                    async || host.logs().contains("rejected connection").then_some(());
                eventually("the refusal of the other member", is_rejected).await;
            }
            None => {}
        }
    }
}
