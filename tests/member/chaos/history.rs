//! The recorded operations of clients, a model of etcd's semantics, and the cluster's history as a
//! watch reports it afterwards. `clients` and `watchers` record; `linearizability`, `lease_rules`
//! and `watch_rules` check.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;

use bytes::Bytes;
use keystead_proto::mvccpb::event::EventType;
use keystead_proto::mvccpb::{Event, KeyValue};

/// Everything stored at one revision.
pub type Content = BTreeMap<Bytes, KeyValue>;

/// An operation on keys. `range_end` means the same as in etcd; an empty one selects only `key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Lease 0 means no lease.
    Put {
        key: Bytes,
        value: Bytes,
        lease: i64,
    },
    Delete {
        key: Bytes,
        range_end: Bytes,
    },
    Get {
        key: Bytes,
        range_end: Bytes,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Single(Op),
    /// A read that a member responds from its own store, which may be behind.
    Serializable(Op),
    /// A linearizable read through RangeStream.
    Streamed(Op),
    Revoke(i64),
    /// Runs `then` if the key's mod revision is `expected` (0: the key does not exist), else
    /// `otherwise`.
    Txn {
        key: Bytes,
        expected: i64,
        then: Vec<Op>,
        otherwise: Vec<Op>,
    },
}

/// The result of one [`Op`]: the previous key-values for a put or delete, the key-values read for a
/// get.
pub type Found = Vec<KeyValue>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub revision: i64,
    pub succeeded: bool,
    pub found: Vec<Found>,
}

/// What a client knows about its operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    CallResult(Response),
    /// The error guarantees that nothing was written.
    Refused,
    /// The operation may have taken effect, or may still do so.
    Unknown,
}

/// One operation of one client. Times are nanoseconds on a clock that all clients share. The checks
/// ignore `returned` if the outcome is unknown.
#[derive(Clone)]
pub struct Operation {
    pub client: usize,
    pub member: usize,
    pub called: u64,
    pub returned: u64,
    pub request: Request,
    pub outcome: Outcome,
}

impl fmt::Debug for Operation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = |nanos: u64| nanos as f64 / 1e6;
        write!(
            out,
            "client {} at member {} from {:.3} to {:.3} ms: {:?} => {:?}",
            self.client,
            self.member,
            millis(self.called),
            millis(self.returned),
            self.request,
            self.outcome
        )
    }
}

/// What a request does to the store, by etcd's rules.
#[derive(Debug, PartialEq, Eq)]
pub struct Effect {
    pub succeeded: bool,
    pub found: Vec<Found>,
    pub events: Vec<Event>,
}

/// The effect of a request on `content`. If the request writes, its revision is `revision`.
pub fn effect(request: &Request, content: &Content, revision: i64) -> Effect {
    let mut content = content.clone();
    let (succeeded, ops) = match request {
        Request::Revoke(lease) => {
            return Effect {
                succeeded: true,
                found: vec![],
                events: lease_deletions(*lease, &content, revision),
            };
        }
        Request::Single(op) | Request::Serializable(op) | Request::Streamed(op) => {
            (true, std::slice::from_ref(op))
        }
        Request::Txn {
            key,
            expected,
            then,
            otherwise,
        } => {
            let is_expected = content.get(key).map_or(0, |kv| kv.mod_revision) == *expected;
            (
                is_expected,
                if is_expected {
                    &then[..]
                } else {
                    &otherwise[..]
                },
            )
        }
    };
    let mut events = Vec::new();
    let found = ops
        .iter()
        .map(|op| run(op, &mut content, revision, &mut events))
        .collect();
    Effect {
        succeeded,
        found,
        events,
    }
}

/// The deletions that revoking or expiring `lease` causes at `revision`.
pub fn lease_deletions(lease: i64, content: &Content, revision: i64) -> Vec<Event> {
    let attached = content.values().filter(|kv| kv.lease == lease);
    attached.map(|kv| deletion(&kv.key, revision)).collect()
}

fn deletion(key: &Bytes, revision: i64) -> Event {
    let tombstone = KeyValue {
        key: key.clone(),
        mod_revision: revision,
        ..Default::default()
    };
    event(EventType::Delete, tombstone)
}

fn run(op: &Op, content: &mut Content, revision: i64, events: &mut Vec<Event>) -> Found {
    match op {
        Op::Put { key, value, lease } => {
            let before = content.get(key).cloned();
            let kv = KeyValue {
                key: key.clone(),
                value: value.clone(),
                create_revision: before.as_ref().map_or(revision, |kv| kv.create_revision),
                mod_revision: revision,
                version: before.as_ref().map_or(0, |kv| kv.version) + 1,
                lease: *lease,
            };
            content.insert(key.clone(), kv.clone());
            events.push(event(EventType::Put, kv));
            before.into_iter().collect()
        }
        Op::Delete { key, range_end } => {
            let deleted = within(content, key, range_end);
            for kv in &deleted {
                content.remove(&kv.key);
                events.push(deletion(&kv.key, revision));
            }
            deleted
        }
        Op::Get { key, range_end } => within(content, key, range_end),
    }
}

fn event(kind: EventType, kv: KeyValue) -> Event {
    Event {
        r#type: kind.into(),
        kv: Some(kv),
        prev_kv: None,
    }
}

/// Whether the range `[key, range_end)`, as etcd defines it, contains `candidate`.
pub fn covers(key: &Bytes, range_end: &Bytes, candidate: &Bytes) -> bool {
    match &range_end[..] {
        [] => candidate == key,
        [0] => candidate >= key,
        _ => candidate >= key && candidate < range_end,
    }
}

fn within(content: &Content, key: &Bytes, range_end: &Bytes) -> Found {
    let from = (Bound::Included(key.clone()), Bound::Unbounded);
    let candidates = content.range(from);
    candidates
        .filter(|(candidate, _)| covers(key, range_end, candidate))
        .map(|(_, kv)| kv.clone())
        .collect()
}

/// All changes after the revision `base`, as a watch of all keys reported them after the faults had
/// ended.
pub struct History {
    /// The store's content at each revision, starting with `base`.
    contents: Vec<Content>,
    changes: Vec<Vec<Event>>,
    base: i64,
}

impl History {
    /// Fails if the events can't be a history: a revision is missing, changes a key twice, deletes
    /// a key that does not exist, or has a create revision or version that does not follow from the
    /// revision before.
    pub fn new(base: i64, content: Content, events: &[Event]) -> Result<History, String> {
        let mut history = History {
            contents: vec![content],
            changes: Vec::new(),
            base,
        };
        let revision_of = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        for change in events.chunk_by(|one, next| revision_of(one) == revision_of(next)) {
            history.add(revision_of(&change[0]), change)?;
        }
        Ok(history)
    }

    fn add(&mut self, revision: i64, change: &[Event]) -> Result<(), String> {
        let next = self.last() + 1;
        if revision != next {
            return Err(format!("revision {revision} follows {}", self.last()));
        }
        let before = self.content(self.last());
        let mut after = before.clone();
        let mut changed = Vec::new();
        for event in change {
            let kv = event.kv.clone().unwrap_or_default();
            if changed.contains(&kv.key) {
                return Err(format!("revision {revision} changes {:?} twice", kv.key));
            }
            let op = if event.r#type() == EventType::Put {
                Op::Put {
                    key: kv.key.clone(),
                    value: kv.value.clone(),
                    lease: kv.lease,
                }
            } else {
                Op::Delete {
                    key: kv.key.clone(),
                    range_end: Bytes::new(),
                }
            };
            let expected = effect(&Request::Single(op.clone()), before, revision).events;
            let actual = Event {
                prev_kv: None,
                ..event.clone()
            };
            if expected != [actual] {
                return Err(format!(
                    "revision {revision} is {event:?}, expected {expected:?}"
                ));
            }
            run(&op, &mut after, revision, &mut Vec::new());
            changed.push(kv.key);
        }
        self.contents.push(after);
        self.changes.push(change.to_vec());
        Ok(())
    }

    pub fn base(&self) -> i64 {
        self.base
    }

    pub fn last(&self) -> i64 {
        self.base + self.changes.len() as i64
    }

    /// The store's content at a revision from `base` to `last`.
    pub fn content(&self, revision: i64) -> &Content {
        &self.contents[(revision - self.base) as usize]
    }

    /// The events of a revision after `base`, in the order of the transaction.
    pub fn changes(&self, revision: i64) -> &[Event] {
        &self.changes[(revision - self.base - 1) as usize]
    }
}
