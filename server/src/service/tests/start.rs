//! Tests of starting a member on an existing data directory.

use keystead_proto::etcdserverpb::RangeResponse;

use super::{Running, config, do_put, get, start};
use crate::{BootstrapError, Config, StartError};

#[tokio::test]
async fn an_acknowledged_put_survives_a_restart() {
    let mut member = Running::start();
    do_put(&member.client().await, "k", "v").await;
    member.restart();
    let client = member.client().await;
    let read: RangeResponse = client
        .unary("/etcdserverpb.KV/Range", &get("k"))
        .await
        .expect("read");
    assert_eq!(
        (read.header.expect("a header").revision, &*read.kvs[0].value),
        (2, &b"v"[..])
    );
    assert_eq!(
        do_put(&client, "k", "w")
            .await
            .header
            .expect("a header")
            .revision,
        3
    );
}

#[tokio::test]
async fn a_data_directory_in_use_is_refused_with_a_clear_error() {
    let member = Running::start();
    let refused = start(config(&member.dir))
        .map(|_| ())
        .expect_err("the directory is in use")
        .to_string();
    assert!(
        refused.contains("is in use by another process"),
        "{refused}"
    );
}

#[tokio::test]
async fn the_initial_cluster_flags_matter_only_for_a_new_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let joining = || Config {
        cluster_state: crate::config::ClusterState::Existing,
        ..config(&dir)
    };
    let refused = start(joining()).err().expect("there is no cluster to join");
    assert!(matches!(
        refused,
        StartError::Bootstrap(BootstrapError::NoResponse)
    ));
    for config in [config(&dir), joining()] {
        let member = start(config).expect("the member creates a cluster, then restarts in it");
        std::thread::spawn(|| member.shutdown())
            .join()
            .expect("the member stops without a panic");
    }
}
