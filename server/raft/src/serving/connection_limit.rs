//! Limits the connections from other members. A new connection is never refused; when a limit is
//! reached, the oldest connection of the same kind is closed.
//! A connection without a completed handshake can only displace others without one, and a member's
//! connection is displaced by its next one for the same purpose. So neither silent clients nor dead
//! connections keep a member out.

use std::collections::VecDeque;
use std::sync::Arc;

use keystead_proto::peer::ConnectionPurpose;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Connections without a completed handshake. A member sends its handshake in the first packet.
const MAX_ANONYMOUS: usize = 256;
/// Connections of members after the handshake; each member needs a few.
const MAX_MEMBER_CONNECTIONS: usize = 256;
/// Connections of one member for hashes, or for snapshots. They are short-lived.
const MAX_SHORT_LIVED: usize = 8;

/// Counts the open connections.
#[derive(Default)]
pub(super) struct ConnectionLimit(Mutex<Slots>);

#[derive(Default)]
struct Slots {
    last_number: u64,
    /// Connections without a handshake in the order of their arrival, those of members in the order
    /// of their handshake.
    slots: VecDeque<Slot>,
}

struct Slot {
    number: u64,
    /// The member and the purpose; `None` before the handshake.
    owner: Option<(u64, ConnectionPurpose)>,
    displace: Arc<Notify>,
}

/// Permission for one connection. Dropping it frees the slot.
pub(super) struct ConnectionPermit {
    connection_limit: Arc<ConnectionLimit>,
    number: u64,
    displace: Arc<Notify>,
}

impl ConnectionLimit {
    /// Admits a new connection.
    pub(super) fn admit(self: &Arc<Self>) -> ConnectionPermit {
        let displace = Arc::new(Notify::new());
        let mut slots = self.0.lock();
        slots.last_number += 1;
        let number = slots.last_number;
        slots.slots.push_back(Slot {
            number,
            owner: None,
            displace: displace.clone(),
        });
        slots.close_excess(MAX_ANONYMOUS, |slot| slot.owner.is_none());
        ConnectionPermit {
            connection_limit: self.clone(),
            number,
            displace,
        }
    }
}

impl Slots {
    /// Closes the oldest connections that match, until at most `max` are left.
    fn close_excess(&mut self, max: usize, matches: impl Fn(&Slot) -> bool) {
        let count = self.slots.iter().filter(|slot| matches(slot)).count();
        let mut excess = count.saturating_sub(max);
        self.slots.retain(|slot| {
            let is_displaced = excess > 0 && matches(slot);
            if is_displaced {
                excess -= 1;
                slot.displace.notify_one();
            }
            !is_displaced
        });
    }
}

impl ConnectionPermit {
    /// Counts the connection as the member's from now on.
    pub(super) fn identify(&self, from: u64, purpose: ConnectionPurpose) {
        let mut slots = self.connection_limit.0.lock();
        let mut open = slots.slots.iter();
        let found = open.position(|slot| slot.number == self.number);
        // The connection was told to close before its handshake was complete.
        let Some(mut slot) = found.and_then(|found| slots.slots.remove(found)) else {
            return;
        };
        let owner = Some((from, purpose));
        slot.owner = owner;
        slots.slots.push_back(slot);
        let max = match purpose {
            ConnectionPurpose::Calls | ConnectionPurpose::Log => 1,
            _ => MAX_SHORT_LIVED,
        };
        slots.close_excess(max, |slot| slot.owner == owner);
        slots.close_excess(MAX_MEMBER_CONNECTIONS, |slot| slot.owner.is_some());
    }

    /// Returns when a newer connection takes this one's place.
    pub(super) async fn displaced(&self) {
        self.displace.notified().await;
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut slots = self.connection_limit.0.lock();
        slots.slots.retain(|slot| slot.number != self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    fn is_displaced(permit: &ConnectionPermit) -> bool {
        permit.displaced().now_or_never().is_some()
    }

    #[test]
    fn silent_connections_are_displaced_by_new_ones_but_never_displace_members() {
        let connection_limit = Arc::new(ConnectionLimit::default());
        let member = connection_limit.admit();
        member.identify(1, ConnectionPurpose::Calls);
        let anonymous: Vec<_> = (0..MAX_ANONYMOUS)
            .map(|_| connection_limit.admit())
            .collect();
        assert!(!anonymous.iter().any(is_displaced));
        let late = connection_limit.admit();
        assert!(is_displaced(&anonymous[0]));
        assert!(!is_displaced(&anonymous[1]));
        // It was displaced before its handshake.
        anonymous[0].identify(2, ConnectionPurpose::Calls);
        late.identify(2, ConnectionPurpose::Calls);
        let next = connection_limit.admit();
        assert!(
            ![&member, &late, &next, &anonymous[1]]
                .into_iter()
                .any(is_displaced)
        );
        drop(anonymous);
        assert_eq!(connection_limit.0.lock().slots.len(), 3);
    }

    #[test]
    fn a_members_connection_is_displaced_by_its_next_one_for_the_same_purpose() {
        let connection_limit = Arc::new(ConnectionLimit::default());
        let identified = |from, purpose| {
            let permit = connection_limit.admit();
            permit.identify(from, purpose);
            permit
        };
        let before = identified(1, ConnectionPurpose::Log);
        let others = [
            identified(2, ConnectionPurpose::Log),
            identified(1, ConnectionPurpose::Calls),
            identified(1, ConnectionPurpose::Snapshot),
        ];
        let again = identified(1, ConnectionPurpose::Log);
        assert!(is_displaced(&before));
        drop(before);
        let short_lived: Vec<_> = (0..MAX_SHORT_LIVED)
            .map(|_| identified(1, ConnectionPurpose::Hash))
            .collect();
        assert!(
            !others
                .iter()
                .chain([&again])
                .chain(&short_lived)
                .any(is_displaced)
        );
        let _one_more = identified(1, ConnectionPurpose::Hash);
        assert!(is_displaced(&short_lived[0]));
    }

    #[test]
    fn members_never_have_more_connections_than_the_limit() {
        let connection_limit = Arc::new(ConnectionLimit::default());
        let all: Vec<_> = (0..2 * MAX_MEMBER_CONNECTIONS as u64)
            .map(|from| {
                let permit = connection_limit.admit();
                permit.identify(from, ConnectionPurpose::Calls);
                permit
            })
            .collect();
        assert_eq!(
            connection_limit.0.lock().slots.len(),
            MAX_MEMBER_CONNECTIONS
        );
        assert_eq!(
            all.iter().filter(|permit| is_displaced(permit)).count(),
            MAX_MEMBER_CONNECTIONS
        );
    }
}
