//! The operations whose cost is counted, and the client that performs them.

use std::net::SocketAddr;

use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    PutRequest, PutResponse, RangeRequest, RangeResponse, WatchCreateRequest, WatchRequest,
    WatchResponse,
};

use crate::grpc::{Connection, Stream};

pub const RENEWAL: LeaseKeepAliveRequest = LeaseKeepAliveRequest { id: 1 };

#[derive(Clone, Copy, Debug)]
pub enum Operation {
    /// A request is one write only if it fits into an HTTP/2 frame of 16 KiB.
    Put { value_bytes: usize },
    /// A linearizable read of one key.
    Read { value_bytes: usize },
    /// One renewal on an open stream.
    KeepAlive,
    /// A put of 256 bytes, and its event for every watcher.
    WatchedPut {
        streams: usize,
        watchers_each: usize,
    },
}

/// Performs one operation repeatedly.
pub struct Client {
    operation: Operation,
    connection: Connection,
    put: PutRequest,
    /// The stream of keepalives, or those of the watchers.
    streams: Vec<Stream>,
}

impl Client {
    /// Connects, and creates the key, lease or watchers that the operation needs. `key` must have
    /// no other watchers.
    pub async fn prepare(address: SocketAddr, operation: Operation, key: String) -> Self {
        let value_bytes = match operation {
            Operation::Put { value_bytes } | Operation::Read { value_bytes } => value_bytes,
            Operation::KeepAlive | Operation::WatchedPut { .. } => 256,
        };
        let mut client = Self {
            operation,
            connection: Connection::open(address).await,
            put: PutRequest {
                key: key.into(),
                value: vec![b'v'; value_bytes].into(),
                ..PutRequest::default()
            },
            streams: Vec::new(),
        };
        client.put().await;
        match operation {
            Operation::Put { .. } | Operation::Read { .. } => {}
            Operation::KeepAlive => client.open_keepalives().await,
            Operation::WatchedPut {
                streams,
                watchers_each,
            } => {
                // On the puts' connection, timing would decide whether a response and an event
                // share a write.
                let connection = Connection::open(address).await;
                for _ in 0..streams {
                    client.open_watch(&connection, watchers_each).await;
                }
            }
        }
        client
    }

    /// Performs the operation, and waits for all its results.
    pub async fn perform(&mut self) {
        match self.operation {
            Operation::Put { .. } => self.put().await,
            Operation::Read { .. } => {
                let read = RangeRequest {
                    key: self.put.key.clone(),
                    ..RangeRequest::default()
                };
                let response: RangeResponse = self.connection.call("KV/Range", &read).await;
                assert_eq!(response.kvs[0].value, self.put.value);
            }
            Operation::KeepAlive => {
                self.streams[0].send(&RENEWAL);
                let response: LeaseKeepAliveResponse = self.streams[0].receive().await;
                assert!(response.ttl > 0);
            }
            Operation::WatchedPut { watchers_each, .. } => {
                self.put().await;
                for stream in &mut self.streams {
                    for _ in 0..watchers_each {
                        assert_eq!(stream.receive::<WatchResponse>().await.events.len(), 1);
                    }
                }
            }
        }
    }

    async fn put(&self) {
        let _: PutResponse = self.connection.call("KV/Put", &self.put).await;
    }

    async fn open_keepalives(&mut self) {
        let connection = &self.connection;
        let grant = LeaseGrantRequest {
            id: RENEWAL.id,
            ttl: 3600,
        };
        let _: LeaseGrantResponse = connection.call("Lease/LeaseGrant", &grant).await;
        let stream = self.keepalive_stream().await;
        self.streams.push(stream);
    }

    /// Opens a stream for the lease of [`Operation::KeepAlive`].
    pub async fn keepalive_stream(&self) -> Stream {
        let mut stream = self
            .connection
            .stream("Lease/LeaseKeepAlive", &RENEWAL)
            .await;
        stream.receive::<LeaseKeepAliveResponse>().await;
        stream
    }

    async fn open_watch(&mut self, connection: &Connection, watchers: usize) {
        let create = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
                key: self.put.key.clone(),
                ..WatchCreateRequest::default()
            })),
        };
        let mut stream = connection.stream("Watch/Watch", &create).await;
        for _ in 1..watchers {
            stream.send(&create);
        }
        for _ in 0..watchers {
            assert!(stream.receive::<WatchResponse>().await.created);
        }
        self.streams.push(stream);
    }
}
