//! Streaming calls, for tests that send and receive several messages.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use h2::{RecvStream, SendStream};
use http::HeaderMap;
use keystead_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse,
    LeaseGrantRequest, LeaseGrantResponse, PutRequest, PutResponse,
};
use prost::Message;

use super::Running;
use crate::net::grpc;
use crate::testing::{self, GRPC, TIMEOUT, request};

/// Runs `test` with a new member that has two shards.
pub(super) fn with_member(test: impl AsyncFnOnce(Client)) {
    let running = Running::start_with(|config| {
        config.watch_progress_interval = Duration::from_millis(100);
        config.shards = 2;
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let ran = runtime.block_on(async {
        let test = async { test(Client::of(&running).await).await };
        tokio::time::timeout(TIMEOUT, test).await
    });
    drop(running);
    ran.expect("the test ends in time");
}

/// A connection and the address of its member.
#[derive(Clone)]
pub(super) struct Client(testing::Client, SocketAddr);

impl Client {
    pub(super) async fn of(running: &Running) -> Client {
        Client(running.client().await, running.address())
    }

    /// Opens a second connection, which the member assigns to its other shard.
    pub(super) async fn another(&self) -> Client {
        Client(testing::Client::connect(self.1).await, self.1)
    }

    pub(super) async fn open(&self, path: &str) -> Call {
        let (response, send) = self.0.open(request(path, &[GRPC])).await;
        Call {
            response: Some(response),
            body: None,
            send,
            arrived: BytesMut::new(),
            ended: None,
        }
    }

    pub(super) async fn unary<A: Message + Default>(
        &self,
        path: &str,
        request: &impl Message,
    ) -> Result<A, Ended> {
        self.0.unary(path, request).await
    }

    pub(super) async fn put(&self, key: &'static str, value: &'static str, lease: i64) -> i64 {
        let request = PutRequest {
            key: key.into(),
            value: value.into(),
            lease,
            ..PutRequest::default()
        };
        let response: PutResponse = self
            .unary("/etcdserverpb.KV/Put", &request)
            .await
            .expect("a put");
        response.header.expect("a header").revision
    }

    pub(super) async fn delete(&self, key: &'static str) -> i64 {
        let request = DeleteRangeRequest {
            key: key.into(),
            ..DeleteRangeRequest::default()
        };
        let response: DeleteRangeResponse = self
            .unary("/etcdserverpb.KV/DeleteRange", &request)
            .await
            .expect("a delete");
        response.header.expect("a header").revision
    }

    pub(super) async fn compact(&self, revision: i64) {
        let request = CompactionRequest {
            revision,
            physical: true,
        };
        let _: CompactionResponse = self
            .unary("/etcdserverpb.KV/Compact", &request)
            .await
            .expect("a compaction");
    }

    pub(super) async fn grant(&self, ttl: i64) -> i64 {
        let request = LeaseGrantRequest { ttl, id: 0 };
        let response: LeaseGrantResponse = self
            .unary("/etcdserverpb.Lease/LeaseGrant", &request)
            .await
            .expect("a lease");
        response.id
    }
}

/// The status code and text that ended a call.
pub(super) type Ended = (i32, String);

/// A call that sends and receives any number of messages.
pub(super) struct Call {
    response: Option<h2::client::ResponseFuture>,
    body: Option<RecvStream>,
    send: SendStream<Bytes>,
    arrived: BytesMut,
    pub(super) ended: Option<Ended>,
}

impl Call {
    pub(super) fn send_message(&mut self, message: &impl Message) {
        self.send
            .send_data(grpc::framed(message), false)
            .expect("an open stream");
    }

    pub(super) fn half_close(&mut self) {
        self.send
            .send_data(Bytes::new(), true)
            .expect("an open stream");
    }

    pub(super) fn cancel(mut self) {
        self.send.send_reset(h2::Reason::CANCEL);
    }

    /// Returns the next message, or None when the call has ended.
    pub(super) async fn next_message<M: Message + Default>(&mut self) -> Option<M> {
        if let Some(response) = &mut self.response {
            let response = response.await.expect("a response");
            self.response = None;
            if response.headers().contains_key("grpc-status") {
                self.ended = Some(ended(response.headers()));
                return None;
            }
            self.body = Some(response.into_body());
        }
        let body = self.body.as_mut()?;
        loop {
            if self.arrived.len() >= 5 {
                let len = (&self.arrived[1..5]).get_u32() as usize;
                if self.arrived.len() >= 5 + len {
                    self.arrived.advance(5);
                    return Some(M::decode(self.arrived.split_to(len)).expect("a message"));
                }
            }
            match body.data().await {
                Some(chunk) => {
                    let chunk = chunk.expect("data");
                    body.flow_control()
                        .release_capacity(chunk.len())
                        .expect("capacity");
                    self.arrived.extend_from_slice(&chunk);
                }
                None => {
                    let trailers = body.trailers().await.expect("trailers").unwrap_or_default();
                    self.ended = Some(ended(&trailers));
                    return None;
                }
            }
        }
    }

    /// Returns the next message. Panics if the call has ended.
    pub(super) async fn expect_message<M: Message + Default>(&mut self) -> M {
        match self.next_message().await {
            Some(message) => message,
            None => panic!("the call ended with {:?}", self.ended),
        }
    }

    /// Whether no message arrives for a while.
    pub(super) async fn gets_no_message<M: Message + Default>(&mut self) -> bool {
        tokio::time::timeout(Duration::from_millis(50), self.next_message::<M>())
            .await
            .is_err()
    }
}

fn ended(headers: &HeaderMap) -> Ended {
    let text = |name| {
        headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
            .to_owned()
    };
    (
        text("grpc-status").parse().unwrap_or(-1),
        text("grpc-message"),
    )
}
