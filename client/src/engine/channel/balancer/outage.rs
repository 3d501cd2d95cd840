//! Decides whether the cluster is unavailable. It does no I/O.
//!
//! A *setback* is a failed dial or an ejection. One proves little, because an address may lead to
//! several members. A *streak* of them is an outage once it includes every endpoint, and is long or
//! has a timeout. It ends when a member serves the kind of request that has failed.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::config::settings::DialTimeout;
use crate::engine::channel::policy::{Endpoints, Fault};

/// The length of a long streak, which takes about 0.6 s on a closed port. A load balancer picks the
/// dead one of three members this often for one client in 700.
const LONG_STREAK: usize = 6;
/// The same for a client that does not wait for servers, which takes about 0.1 s.
const IMPATIENT_STREAK: usize = 4;
/// An outage is logged after this time, which an election or a restart does not need.
const LASTING: Duration = Duration::from_secs(5);
/// Setbacks are closer than this while anything uses the client. After a longer gap, the cluster
/// may be back.
const MAX_GAP: Duration = Duration::from_secs(5);

/// How an endpoint has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setback {
    /// Nothing listens there.
    ClosedPort,
    DialFailed,
    DialTimedOut,
    /// One side does not accept the identity of the other.
    Untrusted,
    /// DNS has had its turn, but may still respond.
    SlowLookup,
    Ejected(Fault),
}

/// What has succeeded. Each proves more than the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Success {
    #[default]
    Dial,
    Call,
    CallWithLeader,
}

impl Setback {
    pub(super) fn of_dial(error: &io::Error) -> Setback {
        match error.kind() {
            io::ErrorKind::TimedOut => Setback::DialTimedOut,
            // From the operating system, it means a firewall or the mode of a socket file.
            io::ErrorKind::PermissionDenied if error.raw_os_error().is_none() => Setback::Untrusted,
            _ => Setback::DialFailed,
        }
    }

    fn disproved_by(self) -> Success {
        match self {
            Setback::Ejected(Fault::NoLeader | Fault::WrongCluster) => Success::CallWithLeader,
            Setback::Ejected(Fault::Failed | Fault::Silent) => Success::Call,
            _ => Success::Dial,
        }
    }
}

/// The setbacks since the cluster last served the client.
#[derive(Default)]
pub(super) struct Streak {
    pub since: Option<SystemTime>,
    /// That of the latest setback.
    pub cause: String,
    /// The setback that `cause` describes.
    pub setback: Option<Setback>,
    /// No dial has succeeded since one failed.
    pub lacks_connection: bool,
    pub is_outage: bool,
    pub has_offline_start: bool,
    /// The causes that were logged.
    pub reported: Vec<String>,
    began: Option<Instant>,
    pub latest: Option<Instant>,
    length: usize,
    /// How many of the latest setbacks were closed ports.
    closed_ports: usize,
    has_dial_timeout: bool,
    endpoints: BTreeSet<String>,
    ended_by: Success,
}

impl Streak {
    pub(super) fn add(&mut self, endpoint: &str, setback: Setback, endpoints: &Endpoints) {
        let has_connected = self.ended_by == Success::Dial && !self.lacks_connection;
        if has_connected && !self.is_current() {
            *self = Streak::default();
        }
        if !self.is_outage && !self.is_current() {
            (self.since, self.began) = (Some(SystemTime::now()), Some(Instant::now()));
        }
        self.latest = Some(Instant::now());
        self.length += usize::from(setback != Setback::SlowLookup);
        self.closed_ports = match setback {
            Setback::ClosedPort => self.closed_ports + 1,
            _ => 0,
        };
        self.has_dial_timeout |= setback == Setback::DialTimedOut;
        self.lacks_connection = setback.disproved_by() == Success::Dial;
        self.ended_by = self.ended_by.max(setback.disproved_by());

        self.endpoints.insert(endpoint.to_owned());
        self.endpoints
            .retain(|name| endpoints.names().any(|it| it == name));
        let includes_all = self.endpoints.len() == endpoints.names().count();
        let is_enough = self.length >= endpoints.addresses().len()
            && (self.length >= LONG_STREAK || self.has_dial_timeout);
        self.is_outage |= includes_all && (is_enough || setback == Setback::SlowLookup);
    }

    /// A dial is not enough, because it may have reached a proxy, or a member without a leader.
    pub(super) fn is_ended_by(&self, success: Success) -> bool {
        // A stream that lives on does not show that new calls get a connection.
        success >= self.ended_by && success > Success::Dial && !self.lacks_connection
    }

    /// Whether it is an outage that no new connection has put in doubt.
    pub(super) fn blocks_calls(&self) -> bool {
        self.is_outage && (self.lacks_connection || self.ended_by > Success::Dial)
    }

    pub(super) fn is_current(&self) -> bool {
        self.latest.is_some_and(|it| it.elapsed() < MAX_GAP)
    }

    pub(super) fn is_lasting_outage(&self) -> bool {
        self.is_outage && self.began.is_some_and(|it| it.elapsed() >= LASTING)
    }

    /// Whether an explicit connect has tried enough. By default a timeout is not, because the next
    /// dial may reach another member.
    pub(super) fn ends_connect(&self, waits_for_server: bool, timeout: DialTimeout) -> bool {
        match (waits_for_server, timeout) {
            (true, DialTimeout::Default) => self.length >= LONG_STREAK,
            (true, DialTimeout::Chosen(_)) => self.length >= LONG_STREAK || self.has_dial_timeout,
            (false, _) => self.length >= IMPATIENT_STREAK || self.has_dial_timeout,
        }
    }

    pub(super) fn has_only_closed_ports(&self, endpoints: &Endpoints) -> bool {
        self.closed_ports >= IMPATIENT_STREAK.max(endpoints.addresses().len())
    }
}
