//! Runs a mixed workload on a `keystead` binary, so that packaging/pgo can record its profile. The
//! compiler optimises code that never runs here for size, so whatever must be fast belongs in the
//! workload. It shares nothing with the benchmarks.

mod applications;
mod sandbox;

use std::fs::File;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use keystead_client::{Client, Compact, ConnectOptions, Endpoint};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use applications::{Scale, retry};
use sandbox::{Sandbox, with_members};

/// About 2,300 rounds on each deployment.
const FULL_SCALE: Scale = Scale {
    workers: 64,
    rounds: 32,
    watchers: 100,
};
/// Three for each of four members.
const PORTS: u16 = 12;
/// Ends a training that hangs.
const TIME_LIMIT: Duration = Duration::from_secs(600);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let binary = std::env::args_os().nth(1);
    let binary = binary.context("usage: keystead-training BINARY")?;
    let bind = |port| TcpListener::bind(("127.0.0.1", port)).ok();
    // A listener on the port before a block reserves it against concurrent trainings.
    let reserve = |port: u16| {
        let reservation = bind(port)?;
        let is_free = (1..=PORTS).all(|offset| bind(port + offset).is_some());
        is_free.then_some((reservation, port + 1))
    };
    // This range lies below the testbed's ports and the ephemeral ones, so neither can take a
    // member's port.
    let mut blocks = (10_000..11_000).step_by(usize::from(PORTS) + 1);
    let block = blocks.find_map(reserve);
    let (_reservation, first_port) = block.context("too few ports from 10000 on are free")?;
    train(binary.as_ref(), first_port, FULL_SCALE).await
}

async fn train(binary: &Path, first_port: u16, scale: Scale) -> Result<()> {
    let sandbox = Sandbox::new(binary)?;
    let training = async {
        single_member(&sandbox, first_port, scale).await?;
        secure_cluster(&sandbox, first_port + 3, scale).await
    };
    let trained = timeout(TIME_LIMIT, training).await;
    let trained = trained.unwrap_or_else(|elapsed| Err(elapsed.into()));
    trained.with_context(|| format!("the training failed; the output was:\n{}", sandbox.log()))
}

/// Runs the workload on one member without TLS or authentication.
async fn single_member(sandbox: &Sandbox, first_port: u16, scale: Scale) -> Result<()> {
    let [address, peer, dns] = [0, 1, 2].map(|offset| format!("127.0.0.1:{}", first_port + offset));
    let serve = format!(
        "serve --stop-with-stdin --data-dir single --initial-cluster default=http://{peer} \
         --listen-client-urls http://{address} --advertise-client-urls http://{address} \
         --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer}"
    );
    let options = ConnectOptions::new([&address]);
    let client = Client::lazy(options.clone())?;

    let load = async { Ok(applications::run(&options, scale).await?) };
    with_members(vec![sandbox.start(&serve)?], load).await?;

    let after_restart = async {
        maintain(sandbox, &client).await;
        let restore = "snapshot restore snapshot.db --data-dir restored";
        sandbox.run(restore).await?;
        let serve_dns = format!("--endpoints {address} dns --no-lookups --listen {dns}");
        let nameserver = sandbox.start(&serve_dns)?;
        query_dns(&client, &dns, scale).await?;
        nameserver.terminate().await
    };
    with_members(vec![sandbox.start(&serve)?], after_restart).await
}

/// Three members from `keystead init`, with mTLS and a restricted user.
async fn secure_cluster(sandbox: &Sandbox, first_port: u16, scale: Scale) -> Result<()> {
    // Each member has ports for clients, peers and metrics.
    let hosts = [0, 3, 6].map(|offset| format!("127.0.0.1:{}", first_port + offset));
    let init = format!("init cluster {}", hosts.join(" "));
    sandbox.run(&init).await?;
    let mut members = Vec::new();
    for number in 1..=hosts.len() {
        let file = format!("cluster/m{number}/keystead.yaml");
        let mut configuration = File::options().append(true).open(sandbox.path(&file))?;
        writeln!(configuration, "stop-with-stdin: true")?;
        members.push(sandbox.start(&format!("serve --config-file {file}"))?);
    }
    with_members(members, use_secure_cluster(sandbox, scale)).await
}

async fn use_secure_cluster(sandbox: &Sandbox, scale: Scale) -> Result<()> {
    let profile = |name| ConnectOptions::from_profile(sandbox.path(name));
    let admin = Client::lazy(profile("cluster/admin")?)?;
    retry("the cluster to serve", async || admin.get("ready").await).await;
    let add_user = "--profile cluster/admin cert user cluster app --prefix app/";
    retry("a user", async || sandbox.run(add_user).await).await;

    applications::run(&profile("cluster/app")?, scale).await?;
    maintain(sandbox, &admin).await;
    Ok(())
}

/// Saves a snapshot, compacts and defragments.
async fn maintain(sandbox: &Sandbox, client: &Client) {
    retry("maintenance", async || {
        let revision = client.put("maintenance", "").await?.header.revision;
        let snapshot = sandbox.path("snapshot.db");
        client.save_snapshot(snapshot, |_| {}).await?;
        client.hash(revision).await?;
        let physical = true;
        client.compact(Compact { revision, physical }).await?;
        client.defragment().await
    })
    .await;
}

/// Asks `keystead dns` for the A and SRV records of a service.
async fn query_dns(client: &Client, address: &str, scale: Scale) -> Result<()> {
    const HEADER_AND_NAME: &[u8] = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x03api\x08keystead\0";
    const TYPES_AND_CLASSES: [[u8; 4]; 2] = [[0, 1, 0, 1], [0, 33, 0, 1]];

    let register = async || {
        let service = Endpoint::new("10.0.0.1:80");
        client.register("services/api", service).await
    };
    let _registration = retry("a registration", register).await;
    let socket = UdpSocket::bind("127.0.0.1:0").await?;
    socket.connect(address).await?;
    let queries = TYPES_AND_CLASSES.map(|end| [HEADER_AND_NAME, &end].concat());
    let count = 8 * scale.workers * scale.rounds;
    for query in queries.iter().cycle().take(count) {
        retry("a DNS response", async || {
            socket.send(query).await?;
            anyhow::Ok(timeout(Duration::from_secs(1), socket.recv(&mut [0; 512])).await??)
        })
        .await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use keystead_testbed::{free_ports, keystead};

    use super::*;

    #[tokio::test]
    async fn the_workload_completes_and_every_process_exits_normally() -> Result<()> {
        let scale = Scale {
            workers: 2,
            rounds: 1,
            watchers: 2,
        };
        train(&keystead(), free_ports(PORTS), scale).await
    }
}
