//! Counts the connections on which other members send their calls and their log to this one. When a member's process
//! exits, its operating system closes them all.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// The number of open connections, by member. A member without one has no entry.
#[derive(Default)]
pub(crate) struct Inbound(watch::Sender<BTreeMap<u64, usize>>);

/// One connection, which counts until it is dropped.
pub(crate) struct InboundConnection<'a> {
    inbound: &'a Inbound,
    member: u64,
}

impl Inbound {
    pub(crate) fn open(&self, member: u64) -> InboundConnection<'_> {
        self.0
            .send_modify(|open| *open.entry(member).or_default() += 1);
        InboundConnection {
            inbound: self,
            member,
        }
    }

    /// Waits until `member` has a connection.
    pub(crate) async fn any_open(&self, member: u64) {
        self.until(|open| open.contains_key(&member)).await;
    }

    /// Waits until `member` has no connection.
    pub(crate) async fn all_closed(&self, member: u64) {
        self.until(|open| !open.contains_key(&member)).await;
    }

    async fn until(&self, holds: impl FnMut(&BTreeMap<u64, usize>) -> bool) {
        // It cannot fail, because this value holds the sender.
        self.0.subscribe().wait_for(holds).await.ok();
    }
}

impl Drop for InboundConnection<'_> {
    fn drop(&mut self) {
        self.inbound.0.send_modify(|open| {
            open.entry(self.member).and_modify(|count| *count -= 1);
            open.retain(|_, count| *count > 0);
        });
    }
}
