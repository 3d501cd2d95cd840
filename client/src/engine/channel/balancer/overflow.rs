//! Finds room for a stream.
//!
//! Servers and proxies limit the concurrent streams of a connection, often to 100, and a watch
//! occupies its stream for as long as it runs. Watches therefore get only half of the active
//! connection, and then *overflow connections* to the same address.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tonic::Code;

use super::{Balancer, Connection, Failure};
use crate::engine::channel::policy::{Fault, Id, Need};
use crate::engine::channel::transport::activity::Counted;

/// Room for one streaming call on a connection, until it is dropped.
type Slot = (Arc<Connection>, Counted);

/// Enough for 25,000 caches behind a proxy that allows 100 streams, and well below the usual limit
/// of open files.
const MAX_OVERFLOW_CONNECTIONS: usize = 256;
/// Limits the dial of an overflow connection. The member has just served, so it is probably only busy.
const OVERFLOW_DIAL_TIMEOUT: Duration = Duration::from_secs(14);
/// The pause after such a dial has failed.
const OVERFLOW_RETRY_DELAY: Duration = Duration::from_millis(250);

impl Balancer {
    /// Like [`Balancer::connection`], with room for a stream.
    ///
    /// # Errors
    /// Also if all connections are full, and there may be no more.
    pub(crate) async fn stream_slot(self: &Arc<Self>, need: Need) -> Result<Slot, Failure> {
        loop {
            let changed = self.changed.notified();
            let active = self.connection(need, &[]).await?;
            let share = match need {
                Need::Renewal => active.max_streams().saturating_sub(1),
                _ => active.max_streams() / 2,
            };
            let slot = reserve(&active, share).map(Ok);
            match slot.or_else(|| self.overflow(active)) {
                Some(reserved) => return reserved,
                None => changed.await,
            }
        }
    }

    /// `None` while another connection is being dialled.
    fn overflow(self: &Arc<Self>, active: Arc<Connection>) -> Option<Result<Slot, Failure>> {
        let mut state = self.state.lock();
        state.overflow.retain(|it| it.is_open());
        let reserve = |it: &Arc<Connection>| reserve(it, it.max_streams().max(1));
        if let Some(slot) = state.overflow.iter().find_map(reserve) {
            return Some(Ok(slot));
        }
        if state.overflow.len() >= MAX_OVERFLOW_CONNECTIONS {
            let (endpoint, limit) = (active.name(), active.max_streams());
            let message = format!(
                "too many requests: {endpoint} allows {limit} streams per connection, and the \
                 client's {MAX_OVERFLOW_CONNECTIONS} additional connections are full"
            );
            return Some(Err(Failure::Status(Code::ResourceExhausted, message)));
        }
        if state.overflow_dial.is_none() && state.uses(&active) {
            state.overflow_dial = Some(self.spawn(dial(Arc::downgrade(self), active)));
        }
        None
    }
}

/// Reserves a stream, unless `limit` are reserved already.
fn reserve(connection: &Arc<Connection>, limit: usize) -> Option<Slot> {
    let (counted, reserved) = connection.activity.count(|it| &mut it.reserved);
    (reserved <= limit).then(|| (connection.clone(), counted))
}

async fn dial(balancer: Weak<Balancer>, active: Arc<Connection>) -> Option<()> {
    let dialler = balancer.upgrade()?.dialler.clone();
    let dialled = timeout(
        OVERFLOW_DIAL_TIMEOUT,
        dialler.dial(Id::NONE, &active.address, || ()),
    )
    .await;
    let dialled = dialled.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let balancer = balancer.upgrade()?;
    if let Err(error) = &dialled {
        // Another member may have room.
        balancer.eject(&active, Fault::Failed, &error.to_string());
        sleep(OVERFLOW_RETRY_DELAY).await;
    }

    let mut state = balancer.state.lock();
    if state.uses(&active) {
        state.overflow.extend(dialled);
        state.overflow_dial = None;
    }
    drop(state);
    balancer.changed.notify_waiters();
    Some(())
}
