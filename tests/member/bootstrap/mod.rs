//! Members that find each other through DNS (`--discovery-srv`) or through another cluster
//! (`registry.rs`).
//!
//! The tests here run a DNS server and start etcd, if it can be built, and Keystead with it. Both
//! must form the same cluster from the same records, and refuse invalid records with the same
//! errors. The tests are skipped if this process may not mount files.

mod commands;
mod dns;
mod registry;

use std::net::{Ipv4Addr, SocketAddr};

use hickory_resolver::proto::op::ResponseCode;
use keystead_proto::etcdserverpb::MemberListRequest;
use keystead_tests::{Kind, Server, Unary, both_kinds, eventually, free_addresses};

use dns::{Dns, Zone};

const HOSTS: [&str; 3] = ["m0.cluster.test", "m1.cluster.test", "m2.cluster.test"];

/// Peer addresses of three members, which their DNS names resolve to.
struct Site {
    peers: Vec<SocketAddr>,
}

impl Site {
    fn new() -> Site {
        let peers = free_addresses(3);
        Site { peers }
    }

    fn port(&self, member: usize) -> u16 {
        self.peers[member].port()
    }

    fn url(&self, member: usize) -> String {
        format!("http://{}:{}", HOSTS[member], self.port(member))
    }

    /// The host and port for a member's SRV record.
    fn target(&self, member: usize) -> (&'static str, u16) {
        (HOSTS[member], self.port(member))
    }

    /// A zone with the host names of all members.
    fn zone(&self) -> Zone {
        let hosts = HOSTS.iter();
        hosts.fold(Zone::default(), |zone, host| {
            zone.host(host, Ipv4Addr::LOCALHOST)
        })
    }

    /// Prepares a member that uses this DNS server, without starting it. `None` if `kind` is etcd
    /// and etcd is not installed.
    fn member(&self, kind: Kind, member: usize, dns: &Dns, flags: &[&str]) -> Option<Server> {
        let flags: Vec<_> = flags.iter().map(|&flag| flag.to_owned()).collect();
        let name = format!("m{member}");
        let mut server =
            Server::member(kind, &name, self.peers[member], &self.url(member), &flags)?;
        server.resolve_by(dns.resolv_conf());
        Some(server)
    }
}

/// The id of the cluster, and the name, id and peer URLs of each member, sorted by name.
type MemberList = (u64, Vec<(String, u64, Vec<String>)>);

/// The member list of a server. `None` until all members have published their names.
async fn member_list(server: &Server) -> Option<MemberList> {
    let request = MemberListRequest { linearizable: true };
    let list = request.send(server.channel()).await.ok()?;
    let published = list.members.iter().all(|it| !it.client_urls.is_empty());
    let members = list.members.into_iter();
    let mut members: Vec<_> = members.map(|it| (it.name, it.id, it.peer_urls)).collect();
    members.sort();
    published.then_some((list.header?.cluster_id, members))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn members_with_the_same_records_form_the_same_cluster() {
    let site = Site::new();
    let all = || (0..3).map(|member| site.target(member));
    let zone = site
        .zone()
        .srv("_etcd-server._tcp.cluster.test", all())
        .srv("_etcd-server-blue._tcp.cluster.test", all());
    // Names without a record are also looked up with the search domain `test`.
    let Some(dns) = Dns::start(zone, "test") else {
        return;
    };
    let by_name = [
        "--discovery-srv",
        "cluster",
        "--discovery-srv-name",
        "blue",
        "--initial-cluster-token",
        "another",
    ];
    for flags in [&["--discovery-srv", "cluster.test"][..], &by_name] {
        let mut lists = Vec::new();
        for kind in both_kinds() {
            let members = (0..3).map(|member| site.member(kind, member, &dns, flags));
            let Some(mut members) = members.collect::<Option<Vec<_>>>() else {
                continue;
            };
            members.iter_mut().for_each(Server::launch);
            for member in &mut members {
                if let Err(ended) = member.response_or_end().await {
                    panic!("{kind:?} {flags:?} {ended}: {}", member.log());
                }
            }
            let list = eventually("all names", async || member_list(&members[1]).await).await;
            let names: Vec<_> = list.1.iter().map(|(name, ..)| name.as_str()).collect();
            assert_eq!(names, ["m0", "m1", "m2"], "{kind:?} {flags:?}");
            let urls: Vec<_> = list.1.iter().map(|(.., urls)| urls.concat()).collect();
            assert_eq!(urls, [0, 1, 2].map(|member| site.url(member)));
            lists.push(list);
        }
        assert!(lists.windows(2).all(|it| it[0] == it[1]), "{lists:#?}");
    }
}

/// The members that a member found in DNS, according to its log.
fn discovered_members(log: &str) -> Vec<&str> {
    let lines = log
        .lines()
        .filter(|line| line.contains("got bootstrap from DNS for etcd-server"));
    let nodes = lines.filter_map(|line| line.split_once("\"node\":\"")?.1.split('"').next());
    nodes.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn records_with_tls_are_used_before_records_without() {
    let site = Site::new();
    let all = || (0..3).map(|member| site.target(member));
    let zone = site
        .zone()
        .srv("_etcd-server-ssl._tcp.cluster.test", all())
        .srv("_etcd-server._tcp.cluster.test", all());
    let Some(dns) = Dns::start(zone, ".") else {
        return;
    };
    let encrypted = |member| site.url(member).replace("http:", "https:");
    // The member itself has no TLS URL, so the records with TLS do not name it.
    let expected = [
        format!("0={}", encrypted(1)),
        format!("1={}", encrypted(2)),
        format!("m0={}", site.url(0)),
        format!("0={}", site.url(1)),
        format!("1={}", site.url(2)),
    ];
    for kind in both_kinds() {
        let flags = ["--discovery-srv", "cluster.test"];
        let Some(mut member) = site.member(kind, 0, &dns, &flags) else {
            continue;
        };
        member.launch();
        let log = eventually("all discovered members", async || {
            assert_eq!(member.ended(), None, "{}", member.log());
            Some(member.log()).filter(|log| discovered_members(log).len() >= expected.len())
        })
        .await;
        assert_eq!(discovered_members(&log), expected, "{kind:?}");
    }
}

/// Starts a member that must exit with code 1 and log `sentence`.
async fn assert_refused(mut member: Server, sentence: &str) {
    let kind = member.kind();
    let ended = member.try_restart().await;
    let ended = ended.expect_err(&format!("{kind:?}: {sentence}"));
    // Quotes and line ends are escaped in the log.
    let log = member.log().replace("\\\"", "\"").replace("\\n", "\n");
    assert!(log.contains(sentence), "{kind:?}: {sentence}\n{log}");
    assert_eq!(ended.code(), Some(1), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn invalid_records_are_refused_with_the_errors_of_etcd() {
    let site = Site::new();
    let zone = site
        .zone()
        .host("alias.cluster.test", Ipv4Addr::LOCALHOST)
        .srv(
            "_etcd-server._tcp.others.test",
            [1, 2].map(|it| site.target(it)),
        )
        .srv("_etcd-server-ssl._tcp.tls.test", [site.target(0)])
        .srv("_etcd-server._tcp.gone.test", [("gone.cluster.test", 1)])
        .srv("_etcd-server._tcp.alone.test", [site.target(0)])
        .srv(
            "_etcd-server._tcp.twice.test",
            [0, 0].map(|it| site.target(it)),
        )
        .srv(
            "_etcd-server._tcp.alias.test",
            [site.target(0), ("alias.cluster.test", site.port(0))],
        )
        .srv(
            "_etcd-server._tcp.pair.test",
            [0, 1, 1].map(|it| site.target(it)),
        )
        .refuse("_etcd-server-ssl._tcp.broken.test", ResponseCode::ServFail)
        .refuse("_etcd-server._tcp.broken.test", ResponseCode::Refused);
    let Some(dns) = Dns::start(zone, ".") else {
        return;
    };
    let lookup = |name: &str, why: &str| format!("lookup {name} on {}: {why}", dns.address());
    let no_records = |service: &str, domain: &str| {
        let why = lookup(&format!("_{service}._tcp.{domain}"), "no such host");
        format!("error querying DNS SRV records for _{service} {why}")
    };
    let setup_error = |why: &str| format!("error setting up initial cluster: {why}");
    let both_errors = |ssl: &str, plain: &str| setup_error(&format!("{ssl}\n{plain}"));
    let (m0, m1) = (site.url(0), site.url(1));
    let (encrypted, alias) = (m0.replace("http:", "https:"), m0.replace("m0.", "alias."));
    let dns_failure = |service: &str| {
        let why = lookup(
            &format!("_{service}._tcp.broken.test"),
            "server misbehaving",
        );
        format!("error querying DNS SRV records for _{service} {why}")
    };
    let second = format!("http://127.0.0.1:{}", site.port(1));
    let two = format!("{m0},{second}");
    let unknown_host = "http://gone.cluster.test:1";
    for (domain, extra_flags, sentence) in [
        (
            "none.test",
            &[][..],
            both_errors(&no_records("etcd-server-ssl", "none.test"), &no_records("etcd-server", "none.test")),
        ),
        (
            "alone.test",
            &["--discovery-srv-name", "blue"],
            both_errors(
                &no_records("etcd-server-ssl-blue", "alone.test"),
                &no_records("etcd-server-blue", "alone.test"),
            ),
        ),
        (
            "others.test",
            &[],
            setup_error("cannot find local etcd member \"m0\" in SRV records"),
        ),
        (
            "tls.test",
            &[],
            both_errors(
                &format!(
                    "error querying DNS SRV records for _etcd-server-ssl bootstrap at {encrypted} from DNS for etcd-server-ssl \
                     has scheme mismatch with expected peer {m0}"
                ),
                &no_records("etcd-server", "tls.test"),
            ),
        ),
        (
            "gone.test",
            &[],
            both_errors(
                &no_records("etcd-server-ssl", "gone.test"),
                &format!(
                    "error querying DNS SRV records for _etcd-server {}",
                    lookup("gone.cluster.test.", "no such host")
                ),
            ),
        ),
        ("broken.test", &[], both_errors(&dns_failure("etcd-server-ssl"), &dns_failure("etcd-server"))),
        (
            "alone.test",
            &["--initial-advertise-peer-urls", unknown_host],
            both_errors(
                &lookup("gone.cluster.test", "no such host"),
                &lookup("gone.cluster.test", "no such host"),
            ),
        ),
        (
            "twice.test",
            &[],
            format!(
                "failed to resolve {m0} to match --initial-cluster=m0={m0} (len([\"{m0}\"]) != len([\"{m0}\" \"{m0}\"]))"
            ),
        ),
        (
            "alias.test",
            &[],
            format!(
                "--initial-cluster has m0={alias} but missing from --initial-advertise-peer-urls={m0} (len([\"{m0}\"]) != \
                 len([\"{alias}\" \"{m0}\"]))"
            ),
        ),
        (
            "pair.test",
            &[],
            format!("initial cluster 0={m1},1={m1},m0={m0} has duplicate url"),
        ),
        (
            "alone.test",
            &["--initial-advertise-peer-urls", &two],
            // After this text, etcd prints the advertised URLs, and Keystead those of the cluster.
            format!(
                "--initial-advertise-peer-urls has {second} but missing from --initial-cluster=m0="
            ),
        ),
        (
            "alone.test",
            &["--initial-cluster-state", "existing"],
            "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs".to_owned(),
        ),
    ] {
        for kind in both_kinds() {
            let Some(mut member) = site.member(kind, 0, &dns, &["--discovery-srv", domain]) else {
                continue;
            };
            for flag in extra_flags.chunks(2) {
                member.set_flag(flag[0], flag[1]);
            }
            println!("{domain} {extra_flags:?} on {kind:?}");
            assert_refused(member, &sentence).await;
        }
    }
    for kind in both_kinds() {
        if let Some(member) = site.member(kind, 0, &dns, &["--discovery-srv-name", "blue"]) {
            let sentence = "couldn't find local name \"m0\" in the initial cluster configuration";
            assert_refused(member, sentence).await;
        }
    }
}
