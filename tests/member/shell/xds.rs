//! `keystead xds` as an operator starts it. `tests/ecosystem/xds` runs it with gRPC's libraries and
//! Envoy.

use std::fs;
use std::path::Path;

use keystead_tests::{Process, free_address, keystead};
use rustix::process::Signal;
use serde_json::Value;

/// Runs the command line of the systemd unit, with `directory` as its runtime directory.
fn start_unit(directory: &Path, flags: &str) -> Process {
    let unit = include_str!("../../../packaging/keystead-xds.service");
    let line = unit.lines().find_map(|it| it.strip_prefix("ExecStart="));
    let flags = format!("--endpoints={} {flags}", free_address());
    let line = line.expect("the unit has a command");
    let words = line.replace("$XDS_FLAGS", &flags);
    let words = Vec::from_iter(words.split(' ').map(|word| {
        word.replace("/usr/bin/keystead", &keystead().to_string_lossy())
            .replace("/run/keystead-xds", &directory.to_string_lossy())
            .replace("${XDS_HTTP}", "127.0.0.1:0")
    }));
    Process::start(
        &words[0],
        &Vec::from_iter(words[1..].iter().map(|it| &**it)),
    )
}

#[tokio::test]
async fn only_a_successful_start_of_the_unit_replaces_the_bootstrap() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("bootstrap.json");
    let bootstrap = || fs::read_to_string(&file).expect("the file exists");
    let start = |flags: &str| start_unit(directory.path(), flags);

    let address = free_address();
    let mut first = start(&format!("--listen={address}"));
    first.logs("serving xDS").await;
    let written = bootstrap();
    assert!(written.contains(&format!(r#""server_uri":"{address}""#)));

    for mistake in [
        format!("--listen={address} --advertise=other"),
        r#"--listen=127.0.0.1:0 --service-config={"unknown":1}"#.into(),
    ] {
        assert!(!start(&mistake).ended().await.success(), "{mistake}");
        assert_eq!(bootstrap(), written, "{mistake}");
    }

    first.stop(Signal::TERM);
    let second = start("--listen=127.0.0.1:0 --advertise=10.0.0.1:1");
    second.logs("serving xDS").await;
    assert!(bootstrap().contains(r#""server_uri":"10.0.0.1:1""#));
}

#[tokio::test]
async fn no_host_in_the_bootstrap_looks_like_a_scheme() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let address = free_address();
    let flags = format!("--listen={address} --advertise=xds,unix,dns:1,10.0.0.1,[fd00::1]:2");
    let command = start_unit(directory.path(), &flags);
    command.logs("serving xDS").await;

    let file = fs::read(directory.path().join("bootstrap.json")).expect("the file exists");
    let bootstrap: Value = serde_json::from_slice(&file).expect("it is JSON");
    let servers = bootstrap["xds_servers"].as_array().expect("a list");
    let targets = Vec::from_iter(servers.iter().filter_map(|it| it["server_uri"].as_str()));
    let expected = "dns:///xds:PORT dns:///unix:PORT dns:///dns:1 10.0.0.1:PORT [fd00::1]:2";
    let port = address.port().to_string();
    assert_eq!(targets.join(" "), expected.replace("PORT", &port));
}

#[tokio::test]
async fn the_bootstrap_replaces_only_a_regular_file() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let link = directory.path().join("bootstrap.json");
    std::os::unix::fs::symlink("elsewhere", &link).expect("a link");

    let mut command = start_unit(directory.path(), "--listen=127.0.0.1:0");
    assert!(!command.ended().await.success());
    assert!(command.log().contains("not a regular file") && link.is_symlink());
}
