//! Watchers that change members, resume after the last event and record every message.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use futures::channel::mpsc::{UnboundedSender, unbounded};
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_create_request::FilterType;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use keystead_proto::mvccpb::Event;
use keystead_tests::Random;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::observations::Observations;
use super::watch_rules::Stream;

const WATCHERS: usize = 9;
/// The longest time before a watcher replaces its stream.
const MAX_STREAM_MILLIS: u64 = 4000;
/// The interval of progress requests.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(150);
/// After the faults have ended, every watcher must catch up within this time.
const LIMIT: Duration = Duration::from_secs(90);

/// All watchers of an epoch.
pub struct Watchers {
    end: Arc<AtomicI64>,
    tasks: Vec<JoinHandle<Vec<Stream>>>,
}

impl Watchers {
    /// Starts watchers of the revisions after `base`.
    pub fn start(
        channels: &[Channel],
        base: i64,
        random: &mut Random,
        observations: &Arc<Observations>,
    ) -> Watchers {
        let end = Arc::new(AtomicI64::new(i64::MAX));
        let watcher = |number: usize| {
            let watcher = Watcher {
                channels: channels.to_vec(),
                next_request: create_request(number, base, random),
                require_leader: random.one_in(2),
                random: Random::new(random.bits()),
                end: end.clone(),
                observations: observations.clone(),
            };
            tokio::spawn(watcher.watch())
        };
        let tasks = (0..WATCHERS).map(watcher).collect();
        Watchers { end, tasks }
    }

    /// Waits until every watcher has received all events up to `end`. Returns all streams.
    pub async fn finish(self, end: i64) -> Vec<Stream> {
        self.end.store(end, Relaxed);
        let mut all = Vec::new();
        for (number, task) in self.tasks.into_iter().enumerate() {
            let streams = timeout(LIMIT, task).await;
            let streams = streams
                .unwrap_or_else(|_| panic!("watcher {number} does not reach revision {end}"));
            all.extend(streams.expect("a watcher does not panic"));
        }
        all
    }
}

/// Watches all keys or some, from `base` or from now.
fn create_request(number: usize, base: i64, random: &mut Random) -> WatchCreateRequest {
    let filters = match number {
        0..6 => vec![],
        6 | 7 => vec![FilterType::Noput.into()],
        _ => vec![FilterType::Nodelete.into()],
    };
    let (key, range_end) = match number {
        0 | 3 | 6 => ("k/1", ""),
        // The keys with leases.
        4 => ("l/", "l0"),
        _ => ("k/", "k0"),
    };
    WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: if random.one_in(3) { 0 } else { base + 1 },
        progress_notify: random.one_in(2),
        fragment: random.one_in(2),
        prev_kv: random.one_in(2),
        filters,
        ..Default::default()
    }
}

struct Watcher {
    channels: Vec<Channel>,
    /// The request for the next stream. Its start revision follows the received events.
    next_request: WatchCreateRequest,
    require_leader: bool,
    random: Random,
    end: Arc<AtomicI64>,
    observations: Arc<Observations>,
}

impl Watcher {
    async fn watch(mut self) -> Vec<Stream> {
        let mut streams = Vec::new();
        while self.next_request.start_revision <= self.end.load(Relaxed) {
            let member = self.random.below(self.channels.len() as u64) as usize;
            let duration = Duration::from_millis(100 + self.random.below(MAX_STREAM_MILLIS));
            let mut stream = Stream {
                request: self.next_request.clone(),
                messages: Vec::new(),
            };
            let channel = self.channels[member].clone();
            tokio::select! {
                ended = self.listen(channel, &mut stream.messages) => {
                    let no_leader = ended.is_err_and(|status| status.message() == "etcdserver: no leader");
                    self.observations.record_stream_end(no_leader);
                    sleep(Duration::from_millis(20)).await;
                }
                () = sleep(duration) => {}
            }
            streams.push(stream);
        }
        streams
    }

    /// Records messages until the stream ends or has delivered everything up to `end`.
    async fn listen(
        &mut self,
        channel: Channel,
        messages: &mut Vec<WatchResponse>,
    ) -> Result<(), Status> {
        let (requests, outgoing) = unbounded();
        send(
            &requests,
            RequestUnion::CreateRequest(self.next_request.clone()),
        );
        let mut request = Request::new(outgoing);
        if self.require_leader {
            let value = "true".parse().expect("it is ASCII");
            request.metadata_mut().insert("hasleader", value);
        }
        let mut responses = WatchClient::new(channel).watch(request).await?.into_inner();
        let mut next_progress = Instant::now() + PROGRESS_INTERVAL;
        while self.next_request.start_revision <= self.end.load(Relaxed) {
            let message = tokio::select! {
                message = responses.message() => message?,
                () = sleep_until(next_progress) => {
                    next_progress = Instant::now() + PROGRESS_INTERVAL;
                    send(&requests, RequestUnion::ProgressRequest(WatchProgressRequest {}));
                    continue;
                }
            };
            let Some(message) = message else {
                return Ok(());
            };
            self.advance(&message);
            messages.push(message);
        }
        Ok(())
    }

    /// Makes the next stream begin after what this message delivers.
    fn advance(&mut self, message: &WatchResponse) {
        let header = message.header.unwrap_or_default().revision;
        let delivered = match message.events.last() {
            // More events of the revision may follow.
            Some(_) if message.fragment => return,
            Some(event) => revision(event),
            // The creation message's revision matters only to a watch that starts now.
            None if message.created && self.next_request.start_revision > 0 => return,
            None => header,
        };
        self.next_request.start_revision = self.next_request.start_revision.max(delivered + 1);
    }
}

fn send(requests: &UnboundedSender<WatchRequest>, request: RequestUnion) {
    // If the stream has ended, the next read reports it.
    let _ = requests.unbounded_send(WatchRequest {
        request_union: Some(request),
    });
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

/// All events after `base` up to `end`, as a member reports them to a watch of all keys.
pub async fn history(channel: Channel, base: i64, end: i64) -> Vec<Event> {
    let (requests, outgoing) = unbounded();
    let everything = WatchCreateRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: base + 1,
        ..Default::default()
    };
    send(&requests, RequestUnion::CreateRequest(everything));
    let reading = async {
        let mut responses = WatchClient::new(channel)
            .watch(outgoing)
            .await?
            .into_inner();
        let mut events: Vec<Event> = Vec::new();
        while events.last().map_or(base, revision) < end {
            match responses.message().await? {
                Some(message) if !message.canceled => events.extend(message.events),
                other => panic!("the watch of the whole history ended: {other:?}"),
            }
        }
        events.retain(|event| revision(event) <= end);
        Ok::<_, Status>(events)
    };
    let read = timeout(LIMIT, reading).await;
    read.expect("a healthy member delivers its history in time")
        .expect("a healthy member delivers its history")
}
