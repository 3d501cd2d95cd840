//! A server whose watch streams a test controls message by message. Range reads from a store that the test sets. Other
//! calls fail with UNIMPLEMENTED.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::{HeaderMap, Request, Response};
use keystead_client::{Client, ConnectOptions, KeyRange, Watch, Watcher};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    RangeRequest, RangeResponse, ResponseHeader, StatusResponse, WatchCreateRequest, WatchRequest,
    WatchResponse,
};
use keystead_proto::mvccpb::{Event, KeyValue};
use prost::Message;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use crate::fake::framed;

/// Time limit for each step of a test.
pub const LIMIT: Duration = Duration::from_secs(60);

/// The data that Range reads.
#[derive(Clone, Default)]
pub struct Store {
    pub cluster_id: u64,
    pub raft_term: u64,
    pub revision: i64,
    /// The oldest revision that can be read.
    pub compacted: i64,
    /// The keys and values, in key order.
    pub kvs: Vec<KeyValue>,
    /// The number of reads so far.
    pub reads: usize,
    /// The version in the answer to Status; without one, Status is an unknown method.
    pub version: &'static str,
    /// The delay before a read is answered.
    pub delay: Duration,
    /// Reads fail, as they do without a leader.
    pub leaderless: bool,
}

impl Store {
    pub fn header(&self) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: 1,
            revision: self.revision,
            raft_term: self.raft_term,
        }
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, (i32, &'static str)> {
        self.reads += 1;
        if self.leaderless {
            return Err((14, "etcdserver: no leader"));
        }
        if request.revision > 0 && request.revision < self.compacted {
            return Err((11, "etcdserver: mvcc: required revision has been compacted"));
        }
        let keys = KeyRange {
            key: request.key.clone(),
            end: request.range_end.clone(),
        };
        let mut kvs: Vec<KeyValue> = self.kvs.clone();
        kvs.retain(|kv| keys.contains(&kv.key));
        let count = kvs.len();
        kvs.truncate(request.limit as usize);
        Ok(RangeResponse {
            header: Some(self.header()),
            more: kvs.len() < count,
            kvs,
            count: count as i64,
        })
    }
}

/// A running server.
pub struct WatchServer {
    address: SocketAddr,
    store: Arc<Mutex<Store>>,
    streams: UnboundedReceiver<Stream>,
    listening: AbortHandle,
}

impl WatchServer {
    /// Starts a server at revision 10 of cluster 1 in term 2, without keys.
    pub async fn start() -> WatchServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let store = Arc::new(Mutex::new(Store {
            cluster_id: 1,
            raft_term: 2,
            revision: 10,
            ..Store::default()
        }));
        let (opened, streams) = unbounded_channel();
        let serving = store.clone();
        let listening = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                let (store, opened) = (serving.clone(), opened.clone());
                let (disconnect, disconnected) = unbounded_channel();
                connections.spawn(connection(socket, store, opened, disconnect, disconnected));
            }
        });
        WatchServer {
            address,
            store,
            streams,
            listening: listening.abort_handle(),
        }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn options(&self) -> ConnectOptions {
        ConnectOptions::new([self.url()])
    }

    /// Changes the store, and with it the headers of later messages.
    pub fn set(&self, change: impl FnOnce(&mut Store)) {
        change(
            &mut self
                .store
                .lock()
                .expect("no thread panicked while it held the lock"),
        );
    }

    pub fn reads(&self) -> usize {
        self.store
            .lock()
            .expect("no thread panicked while it held the lock")
            .reads
    }

    /// The next watch stream that a client opens.
    pub async fn stream(&mut self) -> Stream {
        timeout(LIMIT, self.streams.recv())
            .await
            .expect("a stream is opened")
            .expect("the server runs")
    }

    /// Whether a client has opened a stream that the test has not received yet.
    pub fn has_stream(&mut self) -> bool {
        !self.streams.is_empty()
    }
}

impl Drop for WatchServer {
    fn drop(&mut self) {
        self.listening.abort();
    }
}

/// A watch stream, controlled by the test.
pub struct Stream {
    store: Arc<Mutex<Store>>,
    requests: UnboundedReceiver<RequestUnion>,
    output: UnboundedSender<Output>,
    disconnect: UnboundedSender<()>,
}

enum Output {
    Message(Bytes),
    End(i32, &'static str),
    Reset,
}

impl Stream {
    /// The client's next request; `None` when it has closed the stream.
    pub async fn request(&mut self) -> Option<RequestUnion> {
        timeout(LIMIT, self.requests.recv())
            .await
            .expect("the client sends a request or closes the stream")
    }

    /// The next creation request. Progress requests before it are ignored.
    pub async fn create(&mut self) -> WatchCreateRequest {
        loop {
            match self.request().await {
                Some(RequestUnion::CreateRequest(request)) => return request,
                Some(RequestUnion::ProgressRequest(_)) => {}
                other => panic!("not a creation: {other:?}"),
            }
        }
    }

    /// The watch id in the next cancellation request.
    pub async fn cancellation(&mut self) -> i64 {
        loop {
            match self.request().await {
                Some(RequestUnion::CancelRequest(request)) => return request.watch_id,
                Some(RequestUnion::ProgressRequest(_)) => {}
                other => panic!("not a cancellation: {other:?}"),
            }
        }
    }

    /// Waits for a progress request.
    pub async fn progress_request(&mut self) {
        match self.request().await {
            Some(RequestUnion::ProgressRequest(_)) => {}
            other => panic!("not a request for progress: {other:?}"),
        }
    }

    /// Waits until the client closes the stream.
    pub async fn closed(&mut self) {
        while self.request().await.is_some() {}
    }

    /// Receives the next creation request and confirms it.
    pub async fn create_one(&mut self) -> WatchCreateRequest {
        let request = self.create().await;
        self.send(WatchResponse {
            watch_id: request.watch_id,
            created: true,
            ..Default::default()
        });
        request
    }

    /// Sends a message, with the store's header unless it has its own.
    pub fn send(&self, message: WatchResponse) {
        let header = self
            .store
            .lock()
            .expect("no thread panicked while it held the lock")
            .header();
        let message = WatchResponse {
            header: message.header.or(Some(header)),
            ..message
        };
        let _ = self.output.send(Output::Message(framed(&message)));
    }

    /// Sends puts as (key, revision), and advances the store to the newest revision.
    pub fn puts(&self, watch_id: i64, puts: &[(&'static str, i64)]) {
        self.events(watch_id, puts, false);
    }

    /// Like `puts`, in a fragment that another message must complete.
    pub fn fragment(&self, watch_id: i64, puts: &[(&'static str, i64)]) {
        self.events(watch_id, puts, true);
    }

    fn events(&self, watch_id: i64, puts: &[(&'static str, i64)], fragment: bool) {
        let newest = puts.iter().map(|&(_, revision)| revision).max();
        {
            let mut store = self
                .store
                .lock()
                .expect("no thread panicked while it held the lock");
            store.revision = store.revision.max(newest.unwrap_or(0));
        }
        self.send(WatchResponse {
            watch_id,
            fragment,
            events: puts
                .iter()
                .map(|&(key, revision)| put(key, revision))
                .collect(),
            ..Default::default()
        });
    }

    /// Confirms a cancellation.
    pub fn cancelled(&self, watch_id: i64) {
        self.send(WatchResponse {
            watch_id,
            canceled: true,
            ..Default::default()
        });
    }

    pub fn compacted(&self, watch_id: i64, compact_revision: i64) {
        self.send(WatchResponse {
            watch_id,
            canceled: true,
            compact_revision,
            ..Default::default()
        });
    }

    /// Answers a progress request.
    pub fn progress(&self) {
        self.send(WatchResponse {
            watch_id: -1,
            ..Default::default()
        });
    }

    /// Ends the stream with a status.
    pub fn end(&self, code: i32, text: &'static str) {
        let _ = self.output.send(Output::End(code, text));
    }

    pub fn reset(&self) {
        let _ = self.output.send(Output::Reset);
    }

    /// Closes the connection.
    pub fn disconnect(self) {
        let _ = self.disconnect.send(());
    }
}

/// Creates a watch and confirms it.
pub async fn begin(client: &Client, server: &mut WatchServer, watch: Watch) -> (Watcher, Stream) {
    let (watcher, (stream, _)) = tokio::join!(client.watch(watch), opened(server));
    (watcher.expect("it was created"), stream)
}

/// Receives the next stream and confirms its first watch.
pub async fn opened(server: &mut WatchServer) -> (Stream, WatchCreateRequest) {
    let mut stream = server.stream().await;
    let request = stream.create_one().await;
    (stream, request)
}

pub fn kv(key: &'static str, mod_revision: i64) -> KeyValue {
    KeyValue {
        key: Bytes::from_static(key.as_bytes()),
        mod_revision,
        ..Default::default()
    }
}

fn put(key: &'static str, revision: i64) -> Event {
    Event {
        kv: Some(kv(key, revision)),
        ..Default::default()
    }
}

async fn connection(
    socket: TcpStream,
    store: Arc<Mutex<Store>>,
    opened: UnboundedSender<Stream>,
    disconnect: UnboundedSender<()>,
    mut disconnected: UnboundedReceiver<()>,
) {
    let Ok(mut connection) = h2::server::handshake(socket).await else {
        return;
    };
    let mut calls = JoinSet::new();
    loop {
        let call = tokio::select! {
            call = connection.accept() => call,
            _ = disconnected.recv() => return,
        };
        let Some(Ok((request, respond))) = call else {
            return;
        };
        let (store, opened, disconnect) = (store.clone(), opened.clone(), disconnect.clone());
        calls.spawn(async move {
            match request.uri().path() {
                "/etcdserverpb.Watch/Watch" => {
                    watch(request, respond, store, opened, disconnect).await
                }
                "/etcdserverpb.KV/Range" => range(request, respond, store).await,
                "/etcdserverpb.Maintenance/Status" if !version(&store).is_empty() => {
                    let status = StatusResponse {
                        version: version(&store).to_owned(),
                        ..Default::default()
                    };
                    answer(respond, &status);
                }
                _ => refuse(respond, 12, "unknown method"),
            }
        });
    }
}

async fn watch(
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    store: Arc<Mutex<Store>>,
    opened: UnboundedSender<Stream>,
    disconnect: UnboundedSender<()>,
) {
    let (received, requests) = unbounded_channel();
    let (output, mut outputs) = unbounded_channel();
    let Ok(mut send) = respond.send_response(Response::new(()), false) else {
        return;
    };
    let stream = Stream {
        store,
        requests,
        output,
        disconnect,
    };
    let _ = opened.send(stream);
    let receive = async {
        let mut body = request.into_body();
        let mut held = BytesMut::new();
        while let Some(message) = message::<WatchRequest>(&mut body, &mut held).await {
            let _ = received.send(message.request_union.expect("a request asks for something"));
        }
    };
    let transmit = async {
        while let Some(what) = outputs.recv().await {
            match what {
                Output::Message(message) => drop(send.send_data(message, false)),
                Output::End(code, text) => drop(send.send_trailers(status(code, text))),
                Output::Reset => send.send_reset(Reason::INTERNAL_ERROR),
            }
        }
        // The test has dropped the stream and sends nothing more.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = receive => {}
        () = transmit => {}
    }
}

async fn range(
    request: Request<RecvStream>,
    respond: SendResponse<Bytes>,
    store: Arc<Mutex<Store>>,
) {
    let mut body = request.into_body();
    let Some(request) = message::<RangeRequest>(&mut body, &mut BytesMut::new()).await else {
        return;
    };
    let (read, slow) = {
        let mut store = store
            .lock()
            .expect("no thread panicked while it held the lock");
        (store.range(&request), store.delay)
    };
    sleep(slow).await;
    match read {
        Err((code, text)) => refuse(respond, code, text),
        Ok(read) => answer(respond, &read),
    }
}

fn version(store: &Mutex<Store>) -> &'static str {
    let store = store.lock();
    store
        .expect("no thread panicked while it held the lock")
        .version
}

fn answer(mut respond: SendResponse<Bytes>, message: &impl Message) {
    if let Ok(mut send) = respond.send_response(Response::new(()), false) {
        let _ = send.send_data(framed(message), false);
        let _ = send.send_trailers(status(0, ""));
    }
}

fn refuse(mut respond: SendResponse<Bytes>, code: i32, text: &'static str) {
    let mut response = Response::new(());
    *response.headers_mut() = status(code, text);
    let _ = respond.send_response(response, true);
}

fn status(code: i32, text: &'static str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("grpc-status", code.into());
    headers.insert("grpc-message", http::HeaderValue::from_static(text));
    headers
}

/// The next message of a call; `None` after the last one. `held` buffers the data that follows it.
async fn message<M: Message + Default>(body: &mut RecvStream, held: &mut BytesMut) -> Option<M> {
    loop {
        if held.len() >= 5 {
            let length = u32::from_be_bytes(held[1..5].try_into().expect("four bytes")) as usize;
            if held.len() >= 5 + length {
                held.advance(5);
                return Some(M::decode(held.split_to(length)).expect("the client sends messages"));
            }
        }
        let chunk = body.data().await?.ok()?;
        let _ = body.flow_control().release_capacity(chunk.len());
        held.extend_from_slice(&chunk);
    }
}
