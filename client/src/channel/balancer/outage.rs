//! Decides whether the cluster is unavailable. It does no I/O.
//!
//! A *setback* is a failed dial or an ejection. One proves little, because an address may lead to
//! several members. A *streak* of them is an outage once it includes every endpoint, and is long or
//! has a timeout. It ends when a member serves the kind of request that has failed.

use std::io;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::channel::policy::{Endpoints, Fault};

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
    CallFailed,
    /// It has no leader, or is not the primary.
    Refused,
}

/// What has succeeded. Each proves more than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Success {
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

    pub(super) fn of_fault(fault: Fault) -> Setback {
        match fault {
            Fault::NoLeader | Fault::WrongCluster => Setback::Refused,
            Fault::Failed | Fault::Silent => Setback::CallFailed,
        }
    }

    fn disproved_by(self) -> Success {
        match self {
            Setback::Refused => Success::CallWithLeader,
            Setback::CallFailed => Success::Call,
            _ => Success::Dial,
        }
    }
}

/// The setbacks since the cluster last served the client.
pub(super) struct Streak {
    pub since: SystemTime,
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
    began: Instant,
    pub latest: Instant,
    length: usize,
    /// How many of the latest setbacks were closed ports.
    closed_ports: usize,
    has_dial_timeout: bool,
    endpoints: Vec<String>,
    ended_by: Success,
}

impl Streak {
    pub(super) fn new() -> Streak {
        Streak {
            since: SystemTime::now(),
            cause: String::new(),
            setback: None,
            lacks_connection: false,
            is_outage: false,
            has_offline_start: false,
            reported: Vec::new(),
            began: Instant::now(),
            latest: Instant::now(),
            length: 0,
            closed_ports: 0,
            has_dial_timeout: false,
            endpoints: Vec::new(),
            ended_by: Success::Dial,
        }
    }

    pub(super) fn add(&mut self, endpoint: &str, setback: Setback, endpoints: &Endpoints) {
        let has_connected = self.ended_by == Success::Dial && !self.lacks_connection;
        if has_connected && !self.is_current() {
            *self = Streak::new();
        }
        if !self.is_outage && !self.is_current() {
            (self.since, self.began) = (SystemTime::now(), Instant::now());
        }
        self.latest = Instant::now();
        self.length += usize::from(setback != Setback::SlowLookup);
        self.closed_ports = match setback {
            Setback::ClosedPort => self.closed_ports + 1,
            _ => 0,
        };
        self.has_dial_timeout |= setback == Setback::DialTimedOut;
        self.lacks_connection = setback.disproved_by() == Success::Dial;
        self.ended_by = self.ended_by.max(setback.disproved_by());

        let has_failed =
            |name: &&str| *name == endpoint || self.endpoints.iter().any(|it| it == name);
        self.endpoints = endpoints
            .names()
            .filter(has_failed)
            .map(str::to_owned)
            .collect();
        let includes_all = self.endpoints.len() == endpoints.names().count();
        let is_enough =
            self.length >= endpoints.addresses().len() && (self.is_long() || self.has_dial_timeout);
        self.is_outage |= includes_all && (is_enough || setback == Setback::SlowLookup);
    }

    /// A dial is not enough, because it may have reached a proxy, or a member without a leader.
    pub(super) fn is_ended_by(&self, success: Success) -> bool {
        success >= self.ended_by && success > Success::Dial
    }

    /// Whether it is an outage that no new connection has put in doubt.
    pub(super) fn blocks_calls(&self) -> bool {
        self.is_outage && (self.lacks_connection || self.ended_by > Success::Dial)
    }

    pub(super) fn is_current(&self) -> bool {
        self.latest.elapsed() < MAX_GAP
    }

    pub(super) fn is_lasting_outage(&self) -> bool {
        self.is_outage && self.began.elapsed() >= LASTING
    }

    pub(super) fn is_long(&self) -> bool {
        self.length >= LONG_STREAK
    }

    pub(super) fn is_long_for_a_command(&self) -> bool {
        self.length >= IMPATIENT_STREAK
    }

    pub(super) fn has_dial_timeout(&self) -> bool {
        self.has_dial_timeout
    }

    pub(super) fn has_only_closed_ports(&self, endpoints: &Endpoints) -> bool {
        self.closed_ports >= IMPATIENT_STREAK.max(endpoints.addresses().len())
    }
}
