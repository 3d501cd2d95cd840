//! Tickets let a source reject a request of a switchover that the network has delayed.
//!
//! A standby gets a ticket from the source, and sends it back with its request to stop or to
//! continue. So a request of an aborted promotion cannot stop the source later, and an abort cannot
//! restart it after a forced promotion, which first waits until all tickets of the abort have
//! expired.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use keystead_proto::replication::Ticket;
use keystead_state::Lineage;

/// How long a ticket is valid. It covers a round trip between two sites and a commit at each of
/// them.
pub(crate) const VALIDITY: Duration = Duration::from_secs(3);

/// The random number of this process, and the start of its clock.
static PROCESS: LazyLock<(u64, Instant)> =
    LazyLock::new(|| (RandomState::new().hash_one(()), Instant::now()));

pub(crate) fn issue(lineage: &Lineage) -> Ticket {
    let (process, start) = *PROCESS;
    Ticket {
        process,
        issued_ms: u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX),
        successor: lineage.successor.as_ref().map_or(0, |it| it.id),
    }
}

pub(crate) fn is_valid(ticket: &Ticket, lineage: &Lineage) -> bool {
    let now = issue(lineage);
    let age = Duration::from_millis(now.issued_ms.saturating_sub(ticket.issued_ms));
    (ticket.process, ticket.successor) == (now.process, now.successor) && age < VALIDITY
}
