//! Commands that find their endpoints through DNS, with etcdctl, if it can be built, and with
//! `keystead`.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::process::{Command, Output};

use keystead_tests::{Server, free_address, oracle, resolving_by};

use super::dns::{Dns, Zone};

const HOST: &str = "m0.cluster.test";

/// Runs a program that uses this DNS server. `words` are its arguments, separated by spaces.
fn run(dns: &Dns, program: &str, words: &str) -> Output {
    let mut command = resolving_by(dns.resolv_conf());
    command.push(program.into());
    command.extend(words.split(' ').map(OsString::from));
    let output = Command::new(&command[0]).args(&command[1..]).output();
    output.expect("unshare is part of every system")
}

fn assert_output(output: &Output, code: i32, on_stdout: &str, on_stderr: &str) {
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert_eq!(output.status.code(), Some(code), "{out}{err}");
    assert_eq!(out, on_stdout, "{err}");
    assert!(err.contains(on_stderr), "{on_stderr}: {err}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn commands_use_the_endpoints_from_dns() {
    let server = Server::keystead().await;
    let closed = free_address().port();
    let port = server.address().port();
    let zone = Zone::default()
        .host(HOST, Ipv4Addr::LOCALHOST)
        .srv("_etcd-client._tcp.cluster.test", [(HOST, port)])
        .srv("_etcd-client-blue._tcp.cluster.test", [(HOST, port)])
        .srv("_etcd-client._tcp.two.test", [(HOST, port), (HOST, closed)]);
    let Some(dns) = Dns::start(zone, "test") else {
        return;
    };
    let keystead = server.command_line().swap_remove(0);
    let etcdctl = oracle("etcdctl").map(|it| it.display().to_string());
    for program in etcdctl.iter().chain([&keystead]) {
        println!("{program}");
        let ran = |words| run(&dns, program, words);
        assert_output(&ran("--discovery-srv cluster.test put k v"), 0, "OK\n", "");
        // `cluster` has no record, so the search domain `test` is appended.
        let named = "-d cluster --discovery-srv-name blue get k";
        assert_output(&ran(named), 0, "k\nv\n", "");
        let lookup = |service: &str| {
            let at = dns.address();
            format!("lookup _{service}._tcp.none.test on {at}: no such host")
        };
        let no_records = format!(
            "Error: dns lookup errors: {} and {}",
            lookup("etcd-client-ssl-blue"),
            lookup("etcd-client-blue")
        );
        let words = "-d none.test --discovery-srv-name blue get k";
        assert_output(&ran(words), 1, "", &no_records);
        // etcdctl then uses the endpoints from `--endpoints`.
        let ignored = format!("ignoring discovered insecure endpoint \"http://{HOST}");
        let words = "-d cluster.test --insecure-discovery=false --endpoints 127.0.0.1:1 --command-timeout 1s get k";
        assert_output(&ran(words), 1, "", &ignored);
    }
    let output = run(&dns, &keystead, "-d two.test endpoint health");
    let text = String::from_utf8_lossy(&output.stdout);
    let healthy = format!("http://{HOST}:{port} is healthy: ");
    assert!(text.starts_with(&healthy), "{text}");
    let text = String::from_utf8_lossy(&output.stderr);
    let unhealthy = format!("http://{HOST}:{closed} is unhealthy: ");
    assert!(text.contains(&unhealthy), "{text}");
}
