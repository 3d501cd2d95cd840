//! Tests of the services on a whole member, through its client port.

mod calls;
mod discovery;
mod election;
mod kv;
mod lease;
mod lock;
mod maintenance;
mod port;
mod promotions;
mod required_auth;
mod standby;
mod start;
mod watch;

use std::net::SocketAddr;

use keystead_proto::etcdserverpb::{
    PutRequest, PutResponse, RangeRequest, RequestOp, ResponseHeader, request_op::Request,
};
use tempfile::TempDir;

use crate::config::ListenAddress;
use crate::testing::Client;
use crate::{Config, RunningMember, StartError};

const MEMBER: u64 = 0x8e9e_05c5_2164_694d;
const CLUSTER: u64 = 0xcdf8_1819_4e3a_8c32;

/// A running member with its own data directory.
struct Running {
    member: Option<RunningMember>,
    dir: TempDir,
}

impl Running {
    fn start() -> Self {
        Self::start_with(|_| {})
    }

    fn start_with(change: impl FnOnce(&mut Config)) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut config = config(&dir);
        change(&mut config);
        Self {
            member: Some(start(config).expect("the member starts")),
            dir,
        }
    }

    fn address(&self) -> SocketAddr {
        let member = self.member.as_ref().expect("the member runs");
        let ListenAddress::Tcp(address) = member.client_addresses()[0] else {
            panic!("the member listens on a port")
        };
        address
    }

    async fn client(&self) -> Client {
        Client::connect(self.address()).await
    }

    fn restart(&mut self) {
        self.stop();
        self.member = Some(start(config(&self.dir)).expect("the member starts again"));
    }

    fn stop(&mut self) {
        if let Some(member) = self.member.take() {
            std::thread::spawn(|| member.shutdown())
                .join()
                .expect("the member stops without a panic");
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Starts a member on another thread, because starting blocks and these tests run on a runtime.
fn start(config: Config) -> Result<RunningMember, StartError> {
    std::thread::spawn(|| RunningMember::start(config, tokio::sync::watch::channel(false).1))
        .join()
        .expect("the member starts without a panic")
}

fn config(dir: &TempDir) -> Config {
    Config {
        data_dir: dir.path().join("data"),
        listen_client: vec![ListenAddress::Tcp(([127, 0, 0, 1], 0).into()).into()],
        listen_peer: vec![ListenAddress::Tcp(([127, 0, 0, 1], 0).into()).into()],
        shards: 2,
        consensus: keystead_raft::Config {
            wal_segment_bytes: 4 << 20,
            unflushed_limit_bytes: 4 << 20,
            ..Config::default().consensus
        },
        ..Config::default()
    }
}

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..PutRequest::default()
    }
}

fn get(key: &str) -> RangeRequest {
    RangeRequest {
        key: key.to_owned().into(),
        ..RangeRequest::default()
    }
}

fn everything() -> RangeRequest {
    RangeRequest {
        range_end: "\0".into(),
        ..get("\0")
    }
}

fn put_op(key: String) -> RequestOp {
    RequestOp {
        request: Some(Request::RequestPut(put(&key, ""))),
    }
}

async fn do_put(client: &Client, key: &str, value: &str) -> PutResponse {
    client
        .unary("/etcdserverpb.KV/Put", &put(key, value))
        .await
        .expect("the put succeeds")
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        cluster_id: CLUSTER,
        member_id: MEMBER,
        revision,
        raft_term: 1,
    })
}
