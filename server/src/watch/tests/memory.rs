//! Large revisions within the memory budget.

use bytes::Bytes;
use keystead_proto::etcdserverpb::WatchResponse;

use super::model::{Fixture, Model, create, decode, drain, poll, put, take};
use crate::budget::Pool;
use crate::watch::{Create, Limits, Stream};

const KEYS: u8 = 50;
const VALUE_BYTES: usize = 100_000;
const DELETED_BYTES: usize = KEYS as usize * VALUE_BYTES;

fn filled(limits: Limits, pool: &Pool) -> Fixture {
    let member = Fixture::within(limits, pool);
    for key in 1..=KEYS {
        member.put(&[(key, Some(Bytes::from(vec![key; VALUE_BYTES])))]);
    }
    member
}

fn watch(member: &Fixture, prev_kv: bool) -> Stream<Model> {
    let stream = member.hub.open();
    let all = Create {
        range_end: b"\0",
        prev_kv,
        ..Create::default()
    };
    create(&stream, all);
    drain(&stream);
    stream
}

fn delete_all(member: &Fixture) {
    member.put(&(1..=KEYS).map(|key| (key, None)).collect::<Vec<_>>());
}

#[track_caller]
fn assert_is_the_deletion(messages: &[WatchResponse]) {
    assert_eq!(messages.len(), 1);
    let previous = messages[0].events.iter().flat_map(|event| &event.prev_kv);
    let expected = (1..=KEYS).map(|key| vec![key; VALUE_BYTES]);
    assert!(previous.map(|kv| kv.value.to_vec()).eq(expected));
}

#[test]
fn the_watchers_of_a_large_revision_share_one_copy() {
    let pool = Pool::new(32 << 20);
    let member = filled(Limits::new(0), &pool);
    let streams: Vec<_> = (0..20).map(|_| watch(&member, true)).collect();
    delete_all(&member);
    let unsent: Vec<_> = streams.iter().map(take).collect();
    assert!((DELETED_BYTES..DELETED_BYTES + VALUE_BYTES).contains(&pool.used_bytes()));
    for messages in unsent {
        assert_is_the_deletion(&decode(messages));
    }
    assert_eq!(pool.used_bytes(), 0);
}

#[test]
fn a_large_revision_waits_for_memory_and_small_ones_of_other_streams_do_not() {
    let pool = Pool::new(32 << 20);
    let member = filled(Limits::new(0), &pool);
    let (large, small) = (watch(&member, true), watch(&member, false));
    let taken = pool.charge(pool.limit_bytes());
    delete_all(&member);
    assert!(drain(&large).is_empty() && pool.is_short());
    assert_eq!(poll(&small)[0].events.len(), usize::from(KEYS));
    drop(taken);
    assert_is_the_deletion(&drain(&large));
}

#[test]
fn a_watcher_whose_previous_values_can_never_fit_is_cancelled_alone() {
    let limits = Limits {
        previous_bytes: DELETED_BYTES / 4,
        ..Limits::new(0)
    };
    let member = filled(limits, &Pool::new(32 << 20));
    let (large, small) = (watch(&member, true), watch(&member, false));
    delete_all(&member);
    member.put(&[put(1, "a")]);
    let messages = drain(&large);
    assert!(messages.len() == 1 && messages[0].canceled);
    assert!(
        messages[0]
            .cancel_reason
            .contains("without previous values")
    );
    assert_eq!(drain(&small).len(), 2);
}

#[test]
fn an_oversized_revision_is_encoded_once_and_waits_for_the_memory_that_it_lacks() {
    let limits = Limits {
        revision_bytes: 10,
        ..Limits::new(0)
    };
    let pool = Pool::new(32 << 20);
    let member = filled(limits, &pool);
    let streams = [watch(&member, true), watch(&member, true)];
    let catch_up = |stream| {
        assert!(drain(stream).is_empty());
        assert!(member.model.finish_read());
    };
    // The first attempt reserves 4 MiB, and the events take 5 MB.
    let taken = pool.charge(pool.limit_bytes() - (9 << 19));
    delete_all(&member);
    catch_up(&streams[0]);
    assert!(drain(&streams[0]).is_empty() && pool.is_short());

    drop(taken);
    streams.iter().for_each(catch_up);
    let unsent = streams.each_ref().map(take);
    assert!((DELETED_BYTES..DELETED_BYTES + VALUE_BYTES).contains(&pool.used_bytes()));
    for messages in unsent {
        assert_is_the_deletion(&decode(messages));
    }
}

#[test]
fn a_long_batch_for_many_streams_overfills_each_only_by_a_few_events() {
    let limits = Limits {
        shard_bytes: 1 << 20,
        send_buffer_floor_bytes: 1 << 10,
        ..Limits::new(0)
    };
    let pool = Pool::new(1 << 30);
    let member = Fixture::within(limits, &pool);
    let streams: Vec<_> = (0..4096).map(|_| watch(&member, false)).collect();
    let change = [(1, Some(Bytes::from(vec![1; 100])))];
    member.publish((0..256).flat_map(|_| member.model.write(&change)).collect());
    member.hub.drain();
    assert!((1 << 20..16 << 20).contains(&pool.used_bytes()));
    let messages = drain(&streams[0]);
    assert_eq!(messages.iter().flat_map(|it| &it.events).count(), 256);
}
