//! A member in this process, whose snapshots and backups become seeds.

use std::time::Duration;

use keystead_client::{Client, Compact, ConnectOptions, Op, Put, Txn};
use keystead_server::config::ListenAddress;
use keystead_server::{Config, RunningMember};
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// Runs `work` with a client of a new member.
pub fn with_client<T>(work: impl AsyncFnOnce(Client) -> T) -> T {
    let dir = tempfile::tempdir().unwrap();
    let any_port = ListenAddress::Tcp(([127, 0, 0, 1], 0).into());
    let config = Config {
        data_dir: dir.path().join("data"),
        listen_client: vec![any_port.clone().into()],
        listen_peer: vec![any_port.into()],
        bcrypt_cost: 4,
        ..Config::default()
    };
    let member = RunningMember::start(config, watch::channel(false).1).unwrap();
    let [ListenAddress::Tcp(address)] = member.client_addresses() else {
        unreachable!("the member listens on one port");
    };
    let options = ConnectOptions::new([address.to_string()]);
    let working = async { work(Client::connect(options).await.unwrap()).await };
    let result = Runtime::new().unwrap().block_on(working);
    member.shutdown();
    result
}

/// Changes keys, leases, users and roles, and compacts the history.
pub async fn write_samples(client: &Client) {
    let revision = client.put("a", "1").await.unwrap().header.revision;
    let lease = client.grant(Duration::from_secs(600)).await.unwrap().lease;
    let puts = [
        Put::new("a", "2"),
        Put {
            lease,
            ..Put::new("b", "3")
        },
    ];
    client
        .txn(Txn::when([]).then(puts.map(Op::Put)))
        .await
        .unwrap();
    client.delete("a").await.unwrap();
    client
        .compact(Compact {
            revision,
            physical: true,
        })
        .await
        .unwrap();
    client.add_role("reader").await.unwrap();
    client.add_user("ann", "password").await.unwrap();
    client.grant_role("ann", "reader").await.unwrap();
}
