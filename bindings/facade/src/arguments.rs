//! The checks of arguments that are the same in every language. A binding calls them before it
//! prepares a call, so that nothing is sent with a wrong argument.

use std::num::NonZeroU32;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_client::bytes::Bytes;
use keystead_client::{
    Cron, Delete, Expected, KeyRange, OnGap, Order, Put, RawEndpoint as Endpoint, Resolve, Sort,
    SortBy, Tick, Watch,
};

use crate::job::JobSchedule;
use crate::refused::Refused;
use crate::session::Session;

type Result<T> = std::result::Result<T, Refused>;

/// An upper limit that catches typing errors; no machine profits from more threads.
const MAX_THREADS: usize = 1024;

/// A revision, a version, a limit or a lease's id.
pub fn natural(number: i64) -> Result<i64> {
    if number < 0 {
        return Err(Refused::Value(format!("{number} is negative")));
    }
    Ok(number)
}

/// The TTL of a lease. Servers count in whole seconds.
pub fn ttl(ttl: Duration) -> Result<Duration> {
    if ttl < Duration::from_secs(1) {
        return Err(Refused::Value("a TTL must be at least one second".into()));
    }
    Ok(ttl)
}

/// The schedule of a job. A lease measures a period, so it must be at least one second.
pub fn schedule(
    every: Option<Duration>,
    cron: Option<&str>,
    zone: Option<&str>,
) -> Result<JobSchedule> {
    match (every, cron) {
        (None, Some(cron)) => {
            let cron = Cron::new(cron, zone).map_err(|error| Refused::Value(error.message))?;
            Ok(JobSchedule::Cron(Box::new(cron)))
        }
        (Some(_), None) if zone.is_some() => {
            Err(Refused::Combination("only a cron schedule has a zone"))
        }
        (Some(every), None) => ttl(every)
            .map(JobSchedule::Every)
            .map_err(|_| Refused::Value("the period of a job must be at least one second".into())),
        _ => Err(Refused::Combination("a job needs either cron or every")),
    }
}

/// The time of a tick, from milliseconds since 1970.
pub fn tick_time(ms: i64) -> Result<SystemTime> {
    let since = u64::try_from(ms).ok().map(Duration::from_millis);
    let time = since.and_then(|since| UNIX_EPOCH.checked_add(since));
    time.ok_or_else(|| {
        Refused::Value("the time of a tick must be between the years 1970 and 9999".into())
    })
}

/// The tick of a job. Times are milliseconds since 1970. Without either time, it is the tick of the
/// host's clock.
pub fn tick(scheduled_ms: Option<i64>, fired_ms: Option<i64>, offset: Duration) -> Result<Tick> {
    match (scheduled_ms, fired_ms) {
        (None, None) => Ok(Tick::clock(offset)),
        (None, Some(fired)) => Ok(Tick::fired(tick_time(fired)?, offset)),
        (Some(scheduled), None) if offset.is_zero() => Ok(Tick::scheduled(tick_time(scheduled)?)),
        (Some(_), _) => Err(Refused::Value(
            "a tick with a scheduled time has neither an offset nor a time of firing".into(),
        )),
    }
}

/// The number of permits of a semaphore.
pub fn permits(permits: i64) -> Result<NonZeroU32> {
    let permits = u32::try_from(permits).ok().and_then(NonZeroU32::new);
    permits.ok_or_else(|| Refused::Value("a semaphore needs at least one permit".into()))
}

/// The most deliveries of a queue item.
pub fn attempts(attempts: i64) -> Result<NonZeroU32> {
    let attempts = u32::try_from(attempts).ok().and_then(NonZeroU32::new);
    attempts
        .ok_or_else(|| Refused::Value(format!("the maximum of attempts must be 1 to {}", u32::MAX)))
}

/// The number of I/O threads.
pub fn threads(threads: i64) -> Result<usize> {
    match usize::try_from(threads) {
        Ok(threads @ 1..=MAX_THREADS) => Ok(threads),
        _ => Err(Refused::Value(format!(
            "the number of I/O threads must be 1 to {MAX_THREADS}"
        ))),
    }
}

/// The number of notices that a batch may have.
pub fn batch_size(most: usize) -> Result<usize> {
    match most {
        0 => Err(Refused::Value("a batch size must be at least 1".into())),
        most => Ok(most),
    }
}

/// The keys of a call, which the caller must name in exactly one of the four ways.
pub fn keys(
    key: Option<Bytes>,
    end: Option<Bytes>,
    prefix: Option<Bytes>,
    from_key: Option<Bytes>,
) -> Result<KeyRange> {
    match (key, end, prefix, from_key) {
        (Some(key), None, None, None) => one_key(key).map(KeyRange::key),
        (Some(key), Some(end), None, None) if end <= key => {
            Err(Refused::Value("end must be greater than key".into()))
        }
        (Some(key), Some(end), None, None) => Ok(KeyRange::between(key, end)),
        (None, None, Some(prefix), None) => Ok(KeyRange::prefix(prefix)),
        (None, None, None, Some(first)) => Ok(KeyRange::from_key(first)),
        _ => Err(Refused::Combination(
            "name the keys in one way: key, key and end, prefix (an empty one for every key) or from_key",
        )),
    }
}

/// A single key.
pub fn one_key(key: Bytes) -> Result<Bytes> {
    if key.is_empty() {
        return Err(Refused::Value("a key must not be empty".into()));
    }
    Ok(key)
}

/// The name of a lock, an election, a queue or a service. With an empty one, the prefix of its keys
/// would contain every key.
pub fn name(name: Bytes) -> Result<Bytes> {
    if name.is_empty() {
        return Err(Refused::Value("a name must not be empty".into()));
    }
    Ok(name)
}

/// The condition of a write.
pub fn condition(
    if_mod_revision: Option<i64>,
    if_value: Option<Bytes>,
    if_missing: bool,
    if_present: bool,
) -> Result<Option<Expected>> {
    let given = [
        if_mod_revision.map(Expected::ModRevision),
        if_value.map(Expected::Value),
        if_missing.then_some(Expected::Missing),
        if_present.then_some(Expected::Present),
    ];
    let mut given = given.into_iter().flatten();
    let first = given.next();
    if given.next().is_some() {
        return Err(Refused::Combination(
            "a write takes one condition; use a transaction for several",
        ));
    }
    Ok(first)
}

/// A write of one key. `value` is `None` with `ignore_value`, and `lease` with `ignore_lease`.
pub fn put(
    key: Bytes,
    value: Option<Bytes>,
    lease: Option<i64>,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
) -> Result<Put> {
    if value.is_some() == ignore_value {
        return Err(Refused::Combination("give either a value or ignore_value"));
    }
    if lease.is_some() && ignore_lease {
        return Err(Refused::Combination("give either a lease or ignore_lease"));
    }
    Ok(Put {
        key: one_key(key)?,
        value: value.unwrap_or_default(),
        lease: lease.unwrap_or_default(),
        prev_kv,
        ignore_value,
        ignore_lease,
    })
}

/// A deletion, with a condition if it deletes one key.
pub fn delete(keys: KeyRange, prev_kv: bool, condition: Option<&Expected>) -> Result<Delete> {
    if condition.is_some() && !keys.is_single() {
        return Err(Refused::Combination("a condition needs a single key"));
    }
    Ok(Delete { keys, prev_kv })
}

/// The order of a result. Without a field, `descending` sorts by key.
pub fn sort(by: Option<SortBy>, descending: bool) -> Option<Sort> {
    let (by, order) = match (by, descending) {
        (None, false) => return None,
        (by, true) => (by.unwrap_or(SortBy::Key), Order::Descending),
        (Some(by), false) => (by, Order::Ascending),
    };
    Some(Sort { by, order })
}

/// A watch whose options go together.
pub fn watch(watch: Watch) -> Result<Watch> {
    if watch.state_first && watch.start_revision != 0 {
        return Err(Refused::Combination(
            "give either state_first or start_revision",
        ));
    }
    let sees_every_change = watch.state_first && !watch.no_put && !watch.no_delete;
    if matches!(watch.on_gap, OnGap::Diff { .. }) && !sees_every_change {
        return Err(Refused::Value(
            "on_gap='diff' needs state_first and no filter".into(),
        ));
    }
    Ok(watch)
}

/// The owner of a lock: a session, or the client's shared session with a TTL.
pub fn owner(
    session: Option<Session>,
    ttl: Option<Duration>,
) -> Result<(Option<Session>, Option<Duration>)> {
    if session.is_some() && ttl.is_some() {
        return Err(Refused::Combination("give either a session or a ttl"));
    }
    Ok((session, ttl))
}

/// An endpoint of a service. `metadata` is JSON.
pub fn endpoint(address: String, metadata: &str) -> Result<Endpoint> {
    if address.is_empty() {
        return Err(Refused::Value("an address must not be empty".into()));
    }
    let metadata = metadata.trim_ascii().to_owned();
    let endpoint = Endpoint { address, metadata };
    endpoint
        .parse()
        .map_err(|error| Refused::Value(error.message))?;
    Ok(endpoint)
}

/// Adds tags to the metadata of an endpoint.
pub fn tagged(endpoint: Endpoint, tags: Vec<String>) -> Result<Endpoint> {
    let tagged = endpoint.with_tags(tags);
    tagged.map_err(|error| Refused::Value(error.message))
}

/// The tags that a resolver asks for. An empty one comes from an unset variable, and would match
/// nothing.
pub fn tags(tags: Vec<String>) -> Result<Vec<String>> {
    match tags.iter().any(String::is_empty) {
        true => Err(Refused::Value("a tag must not be empty".into())),
        false => Ok(tags),
    }
}

/// What a resolver follows and prefers. Without `avoid_for` it avoids a reported address for the
/// client's default time.
pub fn resolve(
    service: Bytes,
    exact: bool,
    zone: Option<String>,
    avoid_for: Option<Duration>,
) -> Result<Resolve> {
    let resolve = Resolve::new(name(service)?);
    Ok(Resolve {
        exact,
        zone,
        avoid_for: avoid_for.unwrap_or(resolve.avoid_for),
        ..resolve
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(text: &'static str) -> Option<Bytes> {
        Some(Bytes::from_static(text.as_bytes()))
    }

    #[test]
    fn keys_are_named_in_one_way() {
        assert_eq!(keys(bytes("a"), None, None, None), Ok(KeyRange::key("a")));
        assert_eq!(
            keys(bytes("a"), bytes("b"), None, None),
            Ok(KeyRange::between("a", "b"))
        );
        assert_eq!(keys(None, None, bytes(""), None), Ok(KeyRange::prefix("")));
        let refused = [
            keys(None, None, None, None),
            keys(bytes("a"), None, bytes("a"), None),
            keys(None, bytes("b"), None, None),
        ];
        for keys in refused {
            assert!(matches!(keys, Err(Refused::Combination(_))), "{keys:?}");
        }
        for keys in [
            keys(bytes(""), None, None, None),
            keys(bytes("b"), bytes("a"), None, None),
        ] {
            assert!(matches!(keys, Err(Refused::Value(_))), "{keys:?}");
        }
    }

    #[test]
    fn a_write_has_one_condition_and_one_value() {
        assert_eq!(condition(None, None, false, false), Ok(None));
        assert_eq!(
            condition(Some(3), None, false, false),
            Ok(Some(Expected::ModRevision(3)))
        );
        assert!(condition(Some(3), None, true, false).is_err());
        let put = |value, ignore_value, lease, ignore_lease| {
            put(
                Bytes::from_static(b"k"),
                value,
                lease,
                false,
                ignore_value,
                ignore_lease,
            )
        };
        assert!(put(bytes(""), false, None, true).is_ok());
        assert!(put(None, false, None, false).is_err());
        assert!(put(bytes("v"), true, None, false).is_err());
        assert!(put(bytes("v"), false, Some(7), true).is_err());
    }

    #[test]
    fn a_gap_is_told_as_changes_only_to_a_watch_that_sees_all_of_them() {
        let diff = Watch {
            on_gap: OnGap::Diff { most_keys: 10 },
            ..Watch::new(KeyRange::key("k"))
        };
        assert!(watch(diff.clone()).is_err());
        let whole = Watch {
            state_first: true,
            ..diff
        };
        assert!(watch(whole.clone()).is_ok());
        assert!(
            watch(Watch {
                no_delete: true,
                ..whole
            })
            .is_err()
        );
    }
}
