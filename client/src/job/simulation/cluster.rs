//! A cluster in memory and in tokio's virtual time, with outages, lost requests and lost responses.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tonic::Code;

use crate::job::record::Record;
use crate::job::run::JobRun;
use crate::job::store::Store;
use crate::lease::grant::Granted;
use crate::lease::time_to_live::TimeToLive;
use crate::process::Process;
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Outcome, Result};
use crate::types::header::Header;

/// A session is lost in an outage of this length.
const LOST_AFTER: Duration = Duration::from_secs(6);

const FOREVER: Duration = Duration::from_secs(2 * 365 * 86_400);

pub(super) struct Cluster {
    /// The same moment on both clocks.
    origin: (Instant, SystemTime),
    /// In the order of time, and apart from each other.
    outages: Vec<Range<Instant>>,
    records: RefCell<BTreeMap<Bytes, (i64, Record)>>,
    /// The leases of sessions, and when they expire.
    leases: RefCell<BTreeMap<i64, Instant>>,
    /// The last revision or lease id.
    counter: Cell<i64>,
    /// The number of writes and ended sessions so far.
    changes: Cell<u64>,
    /// Tokio's `watch` would wake the hosts in a random order, so a seed would not repeat its run.
    changed: Notify,
    /// When an outage begins or ends, or a lease expires.
    events: RefCell<BTreeSet<Instant>>,
}

impl Cluster {
    pub(super) fn new(origin: (Instant, SystemTime), outages: Vec<Range<Instant>>) -> Cluster {
        let events = outages.iter().flat_map(|outage| [outage.start, outage.end]);
        Cluster {
            origin,
            events: RefCell::new(events.collect()),
            outages,
            records: RefCell::default(),
            leases: RefCell::default(),
            counter: Cell::new(0),
            changes: Cell::new(0),
            changed: Notify::new(),
        }
    }

    /// A host whose clock is `ahead`.
    pub(super) fn host(&self, ahead: Duration) -> Host<'_> {
        Host {
            cluster: self,
            ahead,
            seen: Cell::new((Instant::now(), self.changes.get())),
            has_claimed: Cell::new(false),
        }
    }

    pub(super) fn record(&self, key: &Bytes) -> Option<Record> {
        Some(self.records.borrow().get(key)?.1.clone())
    }

    fn record_change(&self) {
        self.changes.update(|count| count + 1);
        self.changed.notify_waiters();
    }

    /// The outages that end after `time`.
    pub(super) fn outages_after(&self, time: Instant) -> &[Range<Instant>] {
        &self.outages[self.outages.partition_point(|outage| outage.end <= time)..]
    }

    fn current_outage(&self) -> Option<&Range<Instant>> {
        let now = Instant::now();
        let next = self.outages_after(now).first();
        next.filter(|outage| outage.contains(&now))
    }

    /// Carries a request or a response.
    async fn transmit(&self, outcome: Outcome) -> Result<()> {
        sleep(Duration::from_millis(fastrand::u64(1..20))).await;
        if self.current_outage().is_none() && fastrand::u8(..50) > 0 {
            return Ok(());
        }
        let error = Error::local(Kind::Unavailable, Code::Unavailable, "no connection");
        Err(Error { outcome, ..error })
    }

    fn next_id(&self) -> i64 {
        self.counter.replace(self.counter.get() + 1) + 1
    }

    fn expire(&self, lease: i64, time: Instant) {
        let mut leases = self.leases.borrow_mut();
        let expiry = leases.entry(lease).or_insert(time);
        *expiry = time.min(*expiry);
        self.events.borrow_mut().insert(time);
    }
}

/// One process.
pub(super) struct Host<'a> {
    cluster: &'a Cluster,
    ahead: Duration,
    /// When the host last began to read, and the cluster's number of changes at that time.
    seen: Cell<(Instant, u64)>,
    /// Whether the cluster has applied a claim of this process.
    pub has_claimed: Cell<bool>,
}

pub(super) struct Session<'a> {
    cluster: &'a Cluster,
    pub lease: i64,
    pub lost_at: Instant,
}

/// As when its process is killed, the lease is left to expire. A restarted cluster starts its TTL
/// again.
impl Drop for Session<'_> {
    fn drop(&mut self) {
        let outage = self.cluster.current_outage();
        let from = outage.map_or(Instant::now(), |outage| outage.end);
        self.cluster.expire(self.lease, from + JobRun::TTL);
        self.cluster.record_change();
    }
}

impl<'a> Store for Host<'a> {
    type Session = Session<'a>;

    fn now(&self) -> SystemTime {
        let (instant, time) = self.cluster.origin;
        time + instant.elapsed() + self.ahead
    }

    fn is_untrusted(&self) -> bool {
        false
    }

    fn process(&self) -> Process {
        Process {
            host: String::new(),
            program: String::new(),
            pid: 0,
            since: self.now(),
        }
    }

    async fn read(&self, key: &Bytes) -> Result<(i64, Option<Record>)> {
        self.seen.set((Instant::now(), self.cluster.changes.get()));
        self.send().await?;
        let stored = self.cluster.records.borrow().get(key).cloned();
        Ok(stored.map_or((0, None), |(revision, record)| (revision, Some(record))))
    }

    async fn replace(&self, key: &Bytes, revision: i64, record: &Record) -> Result<bool> {
        self.transmit(Outcome::Unknown).await?;
        let stored = self.cluster.records.borrow().get(key).cloned();
        let succeeds = stored.as_ref().map_or(0, |(revision, _)| *revision) == revision;
        if succeeds {
            if stored.is_none_or(|(_, stored)| stored.alive != record.alive) {
                self.has_claimed.set(true);
            }
            let stored = (self.cluster.next_id(), record.clone());
            self.cluster
                .records
                .borrow_mut()
                .insert(key.clone(), stored);
            self.cluster.record_change();
        }
        self.transmit(Outcome::Unknown).await?;
        Ok(succeeds)
    }

    async fn grant(&self, ttl: Duration) -> Result<Granted> {
        self.send().await?;
        let (header, lease) = (Header::default(), self.cluster.next_id());
        Ok(Granted { header, lease, ttl })
    }

    async fn revoke(&self, _: i64) -> Result<()> {
        self.send().await
    }

    async fn time_to_live(&self, lease: i64) -> Result<TimeToLive> {
        self.send().await?;
        let expiry = self.cluster.leases.borrow().get(&lease).copied();
        let remaining = expiry.map(|expiry| expiry - Instant::now());
        Ok(TimeToLive {
            remaining: remaining.filter(|remaining| !remaining.is_zero()),
            ..TimeToLive::default()
        })
    }

    async fn open_session(&self, ttl: Duration) -> Result<Session<'a>> {
        self.send().await?;
        let (cluster, now) = (self.cluster, Instant::now());
        let mut outages = cluster.outages_after(now).iter().cloned();
        let fatal = outages.find(|outage| outage.end - outage.start > LOST_AFTER);
        let fatal = fatal.unwrap_or(now + FOREVER..now + FOREVER);
        let lease = cluster.next_id();
        cluster.expire(lease, fatal.end + ttl);
        Ok(Session {
            cluster,
            lease,
            lost_at: fatal.start + LOST_AFTER,
        })
    }

    fn lease(session: &Session<'a>) -> Option<i64> {
        (Instant::now() < session.lost_at).then_some(session.lease)
    }

    async fn close_session(session: Session<'a>) {
        if session.cluster.transmit(Outcome::Unknown).await.is_ok() {
            session.cluster.expire(session.lease, Instant::now());
        }
    }

    /// Leaves out the polls that would see what the last one saw.
    async fn pause(&self, polls: u32, limit: Instant) {
        let (since, changes) = self.seen.get();
        let event = self.cluster.events.borrow().range(since..).next().copied();
        let until = event.map_or(limit, |event| event.min(limit));
        let changed = self.cluster.changed.notified();
        let is_idle =
            changes == self.cluster.changes.get() && timeout_at(until, changed).await.is_err();
        let polls = if is_idle || since.elapsed().as_secs() > 2 {
            u32::MAX
        } else {
            polls
        };
        sleep_until(limit.min(Instant::now() + ATTEMPTS.after(polls))).await;
    }
}

impl Host<'_> {
    async fn send(&self) -> Result<()> {
        self.transmit(Outcome::NotApplied).await
    }

    async fn transmit(&self, outcome: Outcome) -> Result<()> {
        let transmitted = self.cluster.transmit(outcome).await;
        if transmitted.is_err() && self.cluster.current_outage().is_none() {
            // The next poll will not see the same.
            self.cluster.events.borrow_mut().insert(Instant::now());
        }
        transmitted
    }
}
