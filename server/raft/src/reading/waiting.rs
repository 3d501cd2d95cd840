//! The linearizable reads of a member, by what they wait for: the next round, the running one, or
//! the apply of the position that their round has confirmed.

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use keystead_state::Refusal;
use keystead_storage::Position;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A request for a round.
pub(super) enum ReadRequest {
    /// Wait until this member's applied state is current.
    Barrier(oneshot::Sender<Result<(), Refusal>>),
    /// Another member asks for the position that it must have applied. Only the leader can respond.
    Index(oneshot::Sender<Option<Position>>),
}

/// Waiting requests, each with the time of its arrival.
type Waiting = Vec<(Instant, ReadRequest)>;

pub(super) struct WaitingReads {
    next: Waiting,
    in_round: Waiting,
    /// Reads whose round succeeded, by the position that must be applied before their response.
    confirmed: BTreeMap<Position, Waiting>,
    /// Reads that wait longer are refused.
    deadline: Duration,
}

impl WaitingReads {
    pub(super) fn new(deadline: Duration) -> Self {
        Self {
            next: Vec::new(),
            in_round: Vec::new(),
            confirmed: BTreeMap::new(),
            deadline,
        }
    }

    /// A read must not join the running round, whose position may miss a write that was
    /// acknowledged before the read began.
    pub(super) fn push(&mut self, request: ReadRequest) {
        if !self.in_round.is_empty() && failpoint!(ReuseReadIndex) {
            return self.in_round.push((Instant::now(), request));
        }
        self.next.push((Instant::now(), request));
    }

    /// The number of reads that wait for the next round.
    pub(super) fn for_next_round(&self) -> usize {
        self.next.len()
    }

    pub(super) fn wait_for_apply(&self) -> bool {
        !self.confirmed.is_empty()
    }

    /// The number of reads that have waited for a round for more than `duration`.
    pub(super) fn unconfirmed_for(&self, duration: Duration, now: Instant) -> u64 {
        let unconfirmed = self.next.iter().chain(&self.in_round);
        let slow = unconfirmed.filter(|(since, _)| now.duration_since(*since) > duration);
        slow.count() as u64
    }

    /// Other members' requests take part only if this member `leads`.
    pub(super) fn begin_round(&mut self, leads: bool) {
        debug_assert!(self.in_round.is_empty(), "reads have outlived their round");
        self.in_round = take(&mut self.next);
        if !leads {
            self.in_round = respond_to_members(take(&mut self.in_round), None);
        }
    }

    pub(super) fn confirm_round(&mut self, position: Position) {
        let own = respond_to_members(take(&mut self.in_round), Some(position));
        self.confirmed.entry(position).or_default().extend(own);
    }

    /// This member's own reads take part in the next round, unless they are overdue.
    pub(super) fn fail_round(&mut self) {
        let mut own = respond_to_members(take(&mut self.in_round), None);
        own.append(&mut self.next);
        self.next = own;
        refuse_overdue(&mut self.next, Instant::now(), self.deadline);
    }

    /// Responds to the reads whose position is at most `applied`.
    pub(super) fn permit(&mut self, applied: Position) {
        while let Some(entry) = self.confirmed.first_entry()
            && *entry.key() <= applied
        {
            for (_, request) in entry.remove() {
                request.permit();
            }
        }
    }

    pub(super) fn refuse_overdue(&mut self, now: Instant) {
        let unconfirmed = [&mut self.next, &mut self.in_round];
        for waiting in self.confirmed.values_mut().chain(unconfirmed) {
            refuse_overdue(waiting, now, self.deadline);
        }
    }
}

/// Responds to the requests of other members and returns the rest.
fn respond_to_members(waiting: Waiting, position: Option<Position>) -> Waiting {
    let mut left = Vec::with_capacity(waiting.len());
    for (since, request) in waiting {
        match request {
            // The caller may have stopped waiting. The same holds for the responses below.
            ReadRequest::Index(response) => drop(response.send(position)),
            ReadRequest::Barrier(_) => left.push((since, request)),
        }
    }
    left
}

fn refuse_overdue(waiting: &mut Waiting, now: Instant, deadline: Duration) {
    let late = waiting.extract_if(.., |(since, request)| {
        request.is_given_up() || now.saturating_duration_since(*since) > deadline
    });
    for (_, request) in late {
        if let ReadRequest::Barrier(response) = request {
            response.send(Err(Refusal::Timeout)).ok();
        }
    }
}

impl ReadRequest {
    fn permit(self) {
        if let Self::Barrier(response) = self {
            response.send(Ok(())).ok();
        }
    }

    fn is_given_up(&self) -> bool {
        match self {
            Self::Barrier(response) => response.is_closed(),
            Self::Index(response) => response.is_closed(),
        }
    }
}
