//! A store that is not in the system's cache. Its file is on `lossyfs`, where the tests decide when
//! a read gets a response, so none of them measures time.

mod neighbours;
mod read_ahead;
mod read_errors;

use std::time::Duration;

use keystead_lossyfs::HeldReads;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use keystead_tests::{Random, Unary, keep_alive};
use tonic::Streaming;
use tonic::transport::Channel;

use crate::conformance::requests::{grant, op, put, txn};
use crate::power::disk::OnLossyDisk;

const KEYS: usize = 1000;
const LEASE: i64 = 7;
const TIMEOUT: Duration = Duration::from_secs(60);
/// All connections share one thread, and the flusher reads nothing by itself.
const FLAGS: [&str; 4] = ["--shards", "1", "--flush-interval", "1h"];

/// A member with [`KEYS`] keys and a lease.
struct ColdMember(OnLossyDisk);

impl ColdMember {
    /// Writes the keys so that neighbours are far apart in the file. `None` without FUSE.
    async fn load() -> Option<Self> {
        let mut member = Self(OnLossyDisk::prepare(&FLAGS)?);
        member.0.server.restart().await;
        let numbers: Vec<_> = (0..KEYS).map(|at| at * 37 % KEYS).collect();
        for numbers in numbers.chunks(100) {
            let puts = numbers.iter().map(|&it| op(put(&key(it), &value(it))));
            let request = txn(vec![], puts.collect(), vec![]);
            request.send(member.channel()).await.expect("written");
        }
        let granted = grant(LEASE, 3600).send(member.channel()).await;
        granted.expect("granted");
        Some(member)
    }

    fn channel(&self) -> Channel {
        self.0.server.channel()
    }

    /// Restarts the member, which empties the cache of the store's file: FUSE does that whenever a
    /// file is opened.
    async fn cool(&mut self) {
        self.0.server.terminate();
        self.0.server.restart().await;
        // The first renewal after a restart may wait for the log, which clears the lease's
        // checkpoint.
        keep_alive(self.channel(), LEASE).await.expect("a renewal");
    }

    /// Keeps the reads of the store's file waiting.
    fn hold_reads(&self) -> HeldReads {
        self.0.directory.hold_store_reads()
    }
}

fn key(number: usize) -> String {
    format!("k{number:04}")
}

/// A value of 6,000 letters that do not repeat, so that it has a page to itself.
fn value(number: usize) -> String {
    let mut random = Random::new(number as u64);
    let letter = |_| char::from(b' ' + random.below(95) as u8);
    (0..6000).map(letter).collect()
}

/// Opens a stream with one watcher, and waits until it is created.
async fn open_watch(channel: Channel, request: WatchCreateRequest) -> Streaming<WatchResponse> {
    let request = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(request)),
    };
    let mut client = WatchClient::new(channel);
    let opened = client.watch(futures::stream::iter([request])).await;
    let mut stream = opened.expect("opened").into_inner();
    assert!(next_message(&mut stream).await.created);
    stream
}

async fn next_message(stream: &mut Streaming<WatchResponse>) -> WatchResponse {
    let message = stream.message().await.expect("no error");
    message.expect("the stream goes on")
}
