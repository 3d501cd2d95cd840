//! The nine rules of a watch stream. etcd promises them, and has broken each at some time. Streams
//! are checked against the cluster's history:
//!
//! 1. A stream contains only events that match its keys and filters.
//! 2. Revisions never decrease.
//! 3. No event is repeated.
//! 4. The events of a revision arrive in one message or in the fragments of one.
//! 5. After a progress notification for revision R, no event up to R follows.
//! 6. A stream begins exactly at the requested revision.
//! 7. Only the event that creates a key has version 1.
//! 8. No event is missing up to the last reported revision.
//! 9. `prev_kv` is the key-value of the revision before.

use keystead_proto::etcdserverpb::watch_create_request::FilterType;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use keystead_proto::mvccpb::Event;
use keystead_proto::mvccpb::event::EventType;

use super::history::{History, covers};

/// The request of a stream with one watcher, and all messages that arrived.
#[derive(Clone, Debug)]
pub struct Stream {
    pub request: WatchCreateRequest,
    pub messages: Vec<WatchResponse>,
}

/// What a stream contained.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CheckedEvents {
    pub events: u64,
    pub progress: u64,
    pub fragments: u64,
    /// The stream reported all events up to this revision.
    pub up_to: i64,
}

/// Returns an error for the first message that breaks a rule.
pub fn check(stream: &Stream, history: &History) -> Result<CheckedEvents, String> {
    let mut checker = Checker::new(stream, history);
    for message in &stream.messages {
        checker
            .check_message(message)
            .map_err(|error| format!("{error}; in {message:?}"))?;
    }
    Ok(checker.checked)
}

struct Checker<'a> {
    request: &'a WatchCreateRequest,
    history: &'a History,
    /// The next revision whose events may arrive. 0 until the creation message says where the
    /// stream begins.
    next: i64,
    /// The fragments so far of an incomplete message.
    fragments: Vec<Event>,
    checked: CheckedEvents,
}

impl<'a> Checker<'a> {
    fn new(stream: &'a Stream, history: &'a History) -> Checker<'a> {
        Checker {
            request: &stream.request,
            history,
            next: stream.request.start_revision,
            fragments: Vec::new(),
            checked: CheckedEvents::default(),
        }
    }

    fn check_message(&mut self, message: &WatchResponse) -> Result<(), String> {
        let header = message.header.unwrap_or_default().revision;
        if message.created {
            if self.next == 0 {
                // A watch without a start revision begins after the revision in this header.
                self.next = header + 1;
            }
            self.checked.up_to = self.next - 1;
            return Ok(());
        }
        if message.canceled {
            // These tests never compact revisions that a stream still needs.
            return Err(format!("canceled at {} without a reason", self.next));
        }
        if message.events.is_empty() {
            self.checked.progress += 1;
            return self.check_progress(header);
        }
        self.fragments.extend_from_slice(&message.events);
        if message.fragment {
            self.checked.fragments += 1;
            return Ok(());
        }
        let events = std::mem::take(&mut self.fragments);
        let last = revision(events.last());
        if header < last {
            return Err(format!(
                "the header's revision is below the last event's, {last}"
            ));
        }
        for changes in events.chunk_by(|one, next| revision(Some(one)) == revision(Some(next))) {
            self.check_revision(changes)?;
        }
        Ok(())
    }

    /// A progress notification for `to` promises that all events up to `to` were sent.
    fn check_progress(&mut self, to: i64) -> Result<(), String> {
        if to > self.history.last() {
            return Err(format!(
                "progress past the last revision, {}",
                self.history.last()
            ));
        }
        self.check_none_missing_before(to + 1)?;
        self.next = self.next.max(to + 1);
        self.checked.up_to = self.checked.up_to.max(to);
        Ok(())
    }

    fn check_revision(&mut self, events: &[Event]) -> Result<(), String> {
        let revision = revision(events.first());
        if revision < self.next {
            return Err(format!(
                "revision {revision} after all events before {} were sent",
                self.next
            ));
        }
        if revision > self.history.last() {
            return Err(format!("revision {revision} is past the last one"));
        }
        self.check_none_missing_before(revision)?;
        let expected = self.expected(revision);
        if expected != events {
            return Err(format!(
                "revision {revision} has {events:?}, expected {expected:?}"
            ));
        }
        self.checked.events += events.len() as u64;
        self.next = revision + 1;
        self.checked.up_to = revision;
        Ok(())
    }

    fn check_none_missing_before(&self, end: i64) -> Result<(), String> {
        let from = self.next.max(self.history.base() + 1);
        let missed = (from..end).find(|revision| !self.expected(*revision).is_empty());
        match missed {
            Some(revision) => Err(format!(
                "revision {revision} is missing: {:?}",
                self.expected(revision)
            )),
            None => Ok(()),
        }
    }

    /// The events of a revision that this watcher must receive.
    fn expected(&self, revision: i64) -> Vec<Event> {
        let is_filtered = |event: &Event| {
            let filter = match event.r#type() {
                EventType::Put => FilterType::Noput,
                EventType::Delete => FilterType::Nodelete,
            };
            self.request.filters.contains(&filter.into())
        };
        let key = |event: &Event| {
            event
                .kv
                .as_ref()
                .map(|kv| kv.key.clone())
                .unwrap_or_default()
        };
        let changes = self.history.changes(revision).iter();
        let mut expected: Vec<Event> = changes
            .filter(|event| covers(&self.request.key, &self.request.range_end, &key(event)))
            .filter(|event| !is_filtered(event))
            .cloned()
            .collect();
        for event in &mut expected {
            let before = self.history.content(revision - 1).get(&key(event));
            event.prev_kv = before.filter(|_| self.request.prev_kv).cloned();
        }
        expected
    }
}

fn revision(event: Option<&Event>) -> i64 {
    event
        .and_then(|event| event.kv.as_ref())
        .map_or(0, |kv| kv.mod_revision)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use keystead_proto::etcdserverpb::ResponseHeader;

    use super::super::history::{Content, Op, Request, effect};
    use super::*;

    const BASE: i64 = 10;

    /// Revisions 11 to 14: puts of a, b and a, then one deletion of both.
    fn history() -> History {
        let put = |key: &str, value: &str| Op::Put {
            key: key.to_owned().into(),
            value: value.to_owned().into(),
            lease: 0,
        };
        let delete_all = Op::Delete {
            key: "a".into(),
            range_end: "\0".into(),
        };
        let ops = [put("a", "1"), put("b", "1"), put("a", "2"), delete_all];
        let (mut content, mut events) = (Content::new(), Vec::new());
        for (op, revision) in ops.into_iter().zip(BASE + 1..) {
            for event in effect(&Request::Single(op), &content, revision).events {
                let kv = event.kv.clone().expect("an event has a key");
                match event.r#type() {
                    EventType::Put => content.insert(kv.key.clone(), kv),
                    EventType::Delete => content.remove(&kv.key),
                };
                events.push(event);
            }
        }
        History::new(BASE, Content::new(), &events).expect("the history is valid")
    }

    fn stream(history: &History, request: WatchCreateRequest) -> Stream {
        let start = request.start_revision;
        let mut stream = Stream {
            request,
            messages: vec![WatchResponse {
                header: header(BASE),
                created: true,
                ..Default::default()
            }],
        };
        for revision in start.max(BASE + 1)..=history.last() {
            let events = Checker::new(&stream, history).expected(revision);
            if !events.is_empty() {
                stream.messages.push(message(revision, events));
            }
        }
        stream
    }

    fn header(revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            revision,
            ..Default::default()
        })
    }

    fn message(revision: i64, events: Vec<Event>) -> WatchResponse {
        WatchResponse {
            header: header(revision),
            events,
            ..Default::default()
        }
    }

    fn everything() -> WatchCreateRequest {
        WatchCreateRequest {
            key: "a".into(),
            range_end: "\0".into(),
            start_revision: BASE + 1,
            prev_kv: true,
            ..Default::default()
        }
    }

    /// Changes a correct stream and asserts that the checker refuses it.
    fn assert_refused(reason: &str, change: fn(&mut Vec<WatchResponse>)) {
        let history = history();
        let mut stream = stream(&history, everything());
        change(&mut stream.messages);
        let error = check(&stream, &history).expect_err("a rule is broken");
        assert!(error.contains(reason), "{error}");
    }

    #[test]
    fn correct_streams_are_accepted() {
        let history = history();
        let everything = everything();
        let no_puts = WatchCreateRequest {
            filters: vec![FilterType::Noput.into()],
            ..everything.clone()
        };
        let one_key = WatchCreateRequest {
            range_end: Bytes::new(),
            prev_kv: false,
            ..everything.clone()
        };
        let from_now = WatchCreateRequest {
            start_revision: 0,
            ..everything.clone()
        };
        let from_the_third = WatchCreateRequest {
            start_revision: BASE + 3,
            ..everything.clone()
        };
        for (request, events) in [
            (everything, 5),
            (no_puts, 2),
            (one_key, 3),
            (from_now, 5),
            (from_the_third, 3),
        ] {
            let mut stream = stream(&history, request);
            stream.messages.push(message(history.last(), vec![]));
            let checked = check(&stream, &history).expect("the stream is correct");
            assert_eq!((checked.events, checked.up_to), (events, history.last()));
        }
    }

    #[test]
    fn fragments_of_one_revision_and_several_revisions_in_a_message_are_accepted() {
        let history = history();
        let mut stream = stream(&history, everything());
        let mut last = stream.messages.pop().expect("a message");
        let second = last.events.pop().expect("two events");
        last.fragment = true;
        stream
            .messages
            .extend([last, message(BASE + 4, vec![second])]);
        let merged = stream.messages.remove(2).events;
        stream.messages[1].events.extend(merged);
        stream.messages[1].header = header(BASE + 2);
        let checked = check(&stream, &history).expect("the stream is correct");
        assert_eq!((checked.events, checked.fragments), (5, 1));
    }

    #[test]
    fn a_missing_revision_is_refused() {
        assert_refused("revision 12 is missing", |messages| {
            messages.remove(2);
        });
        assert_refused("revision 11 is missing", |messages| {
            messages.remove(1);
        });
    }

    #[test]
    fn events_out_of_order_or_repeated_are_refused() {
        assert_refused("revision 12 is missing", |messages| messages.swap(2, 3));
        assert_refused(
            "revision 12 after all events before 13 were sent",
            |messages| {
                messages.insert(3, messages[2].clone());
            },
        );
        assert_refused("expected", |messages| {
            let twin = messages[1].events[0].clone();
            messages[1].events.push(twin);
        });
    }

    #[test]
    fn a_revision_split_between_two_messages_is_refused() {
        assert_refused("expected", |messages| {
            let second = messages[4].events.pop().expect("two events");
            messages.push(message(BASE + 4, vec![second]));
        });
    }

    #[test]
    fn progress_before_its_events_is_refused() {
        assert_refused("revision 12 is missing", |messages| {
            messages.insert(2, message(BASE + 2, vec![]));
        });
        assert_refused("progress past the last revision", |messages| {
            messages.push(message(BASE + 5, vec![]));
        });
    }

    #[test]
    fn events_outside_the_range_or_filters_are_refused() {
        let history = history();
        let correct = stream(&history, everything());
        for request in [
            WatchCreateRequest {
                range_end: Bytes::new(),
                ..everything()
            },
            WatchCreateRequest {
                filters: vec![FilterType::Nodelete.into()],
                ..everything()
            },
        ] {
            let wrong = Stream {
                request,
                ..correct.clone()
            };
            check(&wrong, &history).expect_err("the stream has events that were not requested");
        }
    }

    #[test]
    fn wrong_versions_previous_values_and_headers_are_refused() {
        assert_refused("expected", |messages| {
            messages[3].events[0].kv.as_mut().expect("a key").version = 1;
        });
        assert_refused("expected", |messages| messages[3].events[0].prev_kv = None);
        assert_refused("expected", |messages| {
            messages[1].events[0].prev_kv = messages[1].events[0].kv.clone();
        });
        assert_refused("below the last event's", |messages| {
            messages[4].header = header(BASE + 3);
        });
    }

    #[test]
    fn a_stream_that_is_canceled_without_a_reason_is_refused() {
        assert_refused("canceled at 15 without a reason", |messages| {
            messages.push(WatchResponse {
                canceled: true,
                ..Default::default()
            });
        });
    }
}
