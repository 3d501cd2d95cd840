//! Random programs of writers, slow and fast clients, cancels, compactions, lost batches and a
//! slow disk. The checker then examines what each stream was sent.

use bytes::Bytes;
use keystead_harness::times;
use keystead_mvcc::Row;
use keystead_proto::etcdserverpb::WatchResponse;
use proptest::prelude::*;

use super::checker::{Spec, check};
use super::model::{Change, Fixture, Model, create, drain, now, poll};
use crate::watch::{History, Limits, Stream};

#[derive(Clone, Debug)]
enum Step {
    /// Writes a revision. The hub gets it with a later `Publish`.
    Write(Vec<Change>),
    /// Writes this many revisions of one key.
    Burst(u8, u16),
    /// Sends the written revisions to the hub, in batches of this many revisions.
    Publish(usize),
    /// The written revisions never reach the hub, as when its queue overflows.
    Lose,
    Open,
    Create(usize, Spec),
    Cancel(usize, i64),
    Progress(usize),
    Tick(usize),
    /// Polls a stream once.
    Take(usize),
    Compact(u8),
    Close(usize),
    /// Lets the hub pause if it has no watchers.
    Pause,
    /// Sets whether reads of history have to wait for the disk.
    Cold(bool),
    /// The disk serves one read.
    FinishRead,
}

fn specs() -> impl Strategy<Value = Spec> {
    let end = prop_oneof![
        Just(vec![]),
        Just(vec![0]),
        (3u8..9).prop_map(|end| vec![end])
    ];
    let flags = any::<(bool, bool, bool, bool, bool)>();
    (1u8..6, end, prop_oneof![Just(0i64), 1i64..40], flags).prop_map(
        |(key, end, start_revision, flags)| {
            let (no_put, no_delete, filtered, prev_kv, fragment) = flags;
            let range_end = if end.first().is_some_and(|end| *end != 0 && *end <= key) {
                vec![]
            } else {
                end
            };
            let (no_put, no_delete) = (filtered && no_put, filtered && no_delete);
            Spec {
                key: vec![key],
                range_end,
                start_revision,
                no_put,
                no_delete,
                prev_kv,
                fragment,
            }
        },
    )
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let value = proptest::option::weighted(
        0.7,
        (0usize..120).prop_map(|len| Bytes::from(vec![b'v'; len])),
    );
    proptest::collection::vec((1u8..7, value), 1..5)
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => changes().prop_map(Step::Write),
        1 => (1u8..7, 1u16..1500).prop_map(|(key, count)| Step::Burst(key, count)),
        6 => (1usize..6).prop_map(Step::Publish),
        1 => Just(Step::Lose),
        2 => Just(Step::Open),
        6 => (0usize..4, specs()).prop_map(|(stream, specs)| Step::Create(stream, specs)),
        2 => (0usize..4, 0i64..6).prop_map(|(stream, id)| Step::Cancel(stream, id)),
        3 => (0usize..4).prop_map(Step::Progress),
        2 => (0usize..4).prop_map(Step::Tick),
        6 => (0usize..4).prop_map(Step::Take),
        1 => any::<u8>().prop_map(Step::Compact),
        1 => (0usize..4).prop_map(Step::Close),
        3 => Just(Step::Pause),
        3 => any::<bool>().prop_map(Step::Cold),
        4 => Just(Step::FinishRead),
    ]
}

struct Client {
    stream: Stream<Model>,
    specs: Vec<Spec>,
    messages: Vec<WatchResponse>,
}

struct Program {
    member: Fixture,
    written: Vec<Vec<Row>>,
    clients: Vec<Client>,
    closed: Vec<(Vec<Spec>, Vec<WatchResponse>)>,
}

impl Program {
    fn new(limits: Limits) -> Self {
        Program {
            member: Fixture::new(limits),
            written: Vec::new(),
            clients: Vec::new(),
            closed: Vec::new(),
        }
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Write(changes) => self.write(&changes),
            Step::Burst(key, count) => {
                (0..count).for_each(|_| self.write(&[(key, Some(Bytes::from_static(b"burst")))]));
            }
            Step::Publish(revisions) => self.publish(revisions),
            Step::Lose => self.written.clear(),
            Step::Open => {
                let stream = self.member.hub.open();
                self.clients.push(Client {
                    stream,
                    specs: Vec::new(),
                    messages: Vec::new(),
                });
            }
            Step::Create(client, specs) => {
                if self.wait_until_current(client) {
                    let client = &mut self.clients[client];
                    create(&client.stream, specs.create());
                    client.specs.push(specs);
                }
            }
            Step::Cancel(client, id) => {
                if self.wait_until_current(client) {
                    now(self.clients[client].stream.cancel(id));
                }
            }
            Step::Progress(client) => {
                if self.wait_until_current(client) {
                    now(self.clients[client].stream.progress());
                }
            }
            Step::Tick(client) => {
                if let Some(client) = self.clients.get(client) {
                    client.stream.tick();
                }
            }
            Step::Take(client) => {
                if let Some(client) = self.clients.get_mut(client) {
                    client.messages.extend(poll(&client.stream));
                }
            }
            Step::Compact(share) => {
                let model = &self.member.model;
                let revision = model.revision() * i64::from(share) / 255;
                if revision > model.compacted() {
                    model.compact(revision);
                }
            }
            Step::Close(client) => {
                if client < self.clients.len() {
                    let client = self.clients.remove(client);
                    self.closed.push((client.specs, client.messages));
                }
            }
            Step::Pause => self.member.hub.pause(),
            Step::Cold(is_cold) => self.member.model.set_cold(is_cold),
            Step::FinishRead => drop(self.member.model.finish_read()),
        }
    }

    fn write(&mut self, changes: &[Change]) {
        let rows = self.member.model.write(changes);
        if !rows.is_empty() {
            self.written.push(rows);
        }
    }

    fn publish(&mut self, revisions: usize) {
        for batch in std::mem::take(&mut self.written).chunks(revisions) {
            self.member.publish(batch.concat());
        }
        self.member.hub.drain();
    }

    /// Brings the hub up to date, so that the next request gets a response at once. Returns false
    /// if the client does not exist or its send buffer is full.
    fn wait_until_current(&mut self, client: usize) -> bool {
        if client >= self.clients.len() || !self.clients[client].stream.has_room() {
            return false;
        }
        self.publish(1);
        // The hub notices lost batches only when the next one arrives.
        self.write(&[(0, Some(Bytes::new()))]);
        self.publish(1);
        true
    }

    fn check_streams(mut self) {
        self.write(&[(0, Some(Bytes::new()))]);
        self.publish(1);
        for client in &mut self.clients {
            client.messages.extend(drain(&client.stream));
            while self.member.model.finish_read() {
                client.messages.extend(drain(&client.stream));
            }
        }
        for client in &self.clients {
            check(&self.member.model, &client.specs, &client.messages, true);
        }
        for (specs, messages) in &self.closed {
            check(&self.member.model, specs, messages, false);
        }
        self.clients.clear();
        assert_eq!(
            self.member.hub.counts(),
            crate::watch::hub::Counts::default()
        );
    }
}

fn tiny() -> Limits {
    Limits {
        send_buffer_bytes: 600,
        send_buffer_floor_bytes: 100,
        shard_bytes: 1000,
        message_bytes: 200,
        fragment_bytes: 150,
        shared_bytes: 120,
        revision_bytes: 150,
        ..Limits::new(0)
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(times("KEYSTEAD_WATCH_PROGRAMS", 80, 400) as u32))]

    #[test]
    fn every_stream_of_a_random_program_keeps_the_rules(
        steps in proptest::collection::vec(step(), 1..80),
        small in any::<bool>(),
    ) {
        let mut program = Program::new(if small { tiny() } else { Limits::new(1 << 20) });
        program.run(Step::Open);
        steps.into_iter().for_each(|step| program.run(step));
        program.check_streams();
    }
}
