//! Tracks the connections on which other members send their calls and their log to this one. When a
//! member's process exits, its operating system closes them all. When a member returns, it opens
//! one at once.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// The connections, by member.
#[derive(Default)]
pub(crate) struct Inbound(watch::Sender<BTreeMap<u64, Connections>>);

#[derive(Clone, Copy, Default)]
struct Connections {
    open: usize,
    /// How many connections for calls have delivered their first request.
    arrivals: u64,
    last_closed_was_dial_back: bool,
}

/// One connection, which counts until it is dropped.
pub(crate) struct InboundConnection<'a> {
    inbound: &'a Inbound,
    member: u64,
    is_dial_back: bool,
}

impl Inbound {
    /// Counts a connection. It `is_dial_back` if this member has dialled it at the other one's
    /// request.
    pub(crate) fn open(&self, member: u64, is_dial_back: bool) -> InboundConnection<'_> {
        self.change(member, |it| it.open += 1);
        InboundConnection {
            inbound: self,
            member,
            is_dial_back,
        }
    }

    /// Notes the first request on a connection for calls.
    pub(crate) fn arrived(&self, member: u64) {
        self.change(member, |it| it.arrivals += 1);
    }

    /// A number that grows whenever `member` connects anew. Earlier failures to reach it are then
    /// outdated.
    pub(crate) fn arrivals(&self, member: u64) -> u64 {
        of(&self.0.borrow(), member).arrivals
    }

    /// Waits until `member` connects anew.
    pub(crate) async fn next_arrival(&self, member: u64) {
        let before = self.arrivals(member);
        self.until(member, |it| it.arrivals > before).await;
    }

    /// Waits until `member` has a connection.
    pub(crate) async fn any_open(&self, member: u64) {
        self.until(member, |it| it.open > 0).await;
    }

    /// Waits until `member` has no connection.
    pub(crate) async fn all_closed(&self, member: u64) {
        self.until(member, |it| it.open == 0).await;
    }

    /// Whether the last connection that was closed went to the peer port of `member`.
    pub(crate) fn last_closed_was_dial_back(&self, member: u64) -> bool {
        of(&self.0.borrow(), member).last_closed_was_dial_back
    }

    fn change(&self, member: u64, change: impl FnOnce(&mut Connections)) {
        self.0
            .send_modify(|all| change(all.entry(member).or_default()));
    }

    async fn until(&self, member: u64, holds: impl Fn(Connections) -> bool) {
        // It cannot fail, because this value holds the sender.
        self.0
            .subscribe()
            .wait_for(|all| holds(of(all, member)))
            .await
            .ok();
    }
}

fn of(all: &BTreeMap<u64, Connections>, member: u64) -> Connections {
    all.get(&member).copied().unwrap_or_default()
}

impl Drop for InboundConnection<'_> {
    fn drop(&mut self) {
        self.inbound.change(self.member, |it| {
            it.open -= 1;
            it.last_closed_was_dial_back = self.is_dial_back;
        });
    }
}
