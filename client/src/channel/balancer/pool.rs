//! The connections to the current endpoint, and which of them a call or a stream gets.
//!
//! The I/O thread drives the main connection, so a runtime that is blocked or has ended delays no
//! other. `second.rs` adds a connection for the unary calls of a busy runtime.
//!
//! Servers and proxies limit the concurrent streams of a connection, often to 100, and a watch
//! occupies its stream for as long as it runs. Watches therefore get only half of the main
//! connection, and then overflow connections.

use std::sync::Arc;

use tokio::runtime::{Handle, Id};
use tonic::Code;

use crate::channel::grpc::failure::Failure;
use crate::channel::transport::connection::{Connection, StreamSlot};

/// Enough for 25,000 caches behind a proxy that allows 100 streams, and well below the usual limit
/// of open files.
const MAX_OVERFLOW_CONNECTIONS: usize = 256;

/// The runtime that drives a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DrivenBy(pub(super) Id);

impl DrivenBy {
    pub(crate) fn current_runtime() -> DrivenBy {
        DrivenBy(Handle::current().id())
    }
}

/// The connections that new calls use. Running calls and streams keep theirs open after it has left
/// the pool.
#[derive(Default)]
pub(super) struct Pool {
    /// One, or for a client without an I/O thread one for each runtime. It ends with its runtime.
    main: Vec<(DrivenBy, Arc<Connection>)>,
    overflow: Vec<(DrivenBy, Arc<Connection>)>,
    second: Vec<(DrivenBy, Arc<Connection>)>,
}

impl Pool {
    /// Adds a connection, and removes those to other endpoints.
    pub(super) fn add(&mut self, connection: Arc<Connection>, driven_by: DrivenBy) {
        self.retain(|it| it.address().is_same_endpoint(connection.address()));
        self.second
            .retain(|(_, it)| it.address() == connection.address());
        let list = match self.main(driven_by) {
            Some(_) => &mut self.overflow,
            None => &mut self.main,
        };
        list.push((driven_by, connection));
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Arc<Connection>) -> bool) {
        self.main.retain(|(_, it)| keep(it));
        self.overflow.retain(|(_, it)| keep(it));
        self.second.retain(|(_, it)| keep(it));
    }

    /// The connection for unary calls.
    pub(super) fn main(&self, driven_by: DrivenBy) -> Option<&Arc<Connection>> {
        let (_, main) = self.main.iter().find(|(by, _)| *by == driven_by)?;
        Some(main)
    }

    /// What drives `connection`, if it is a main one.
    pub(super) fn driver_of_main(&self, connection: &Arc<Connection>) -> Option<DrivenBy> {
        let (by, _) = self
            .main
            .iter()
            .find(|(_, it)| Arc::ptr_eq(it, connection))?;
        Some(*by)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Connection>> {
        let all = self.main.iter().chain(&self.overflow).chain(&self.second);
        all.map(|(_, it)| it)
    }

    pub(super) fn contains(&self, connection: &Arc<Connection>) -> bool {
        self.iter().any(|it| Arc::ptr_eq(it, connection))
    }

    pub(super) fn second(&self, driven_by: DrivenBy) -> Option<&Arc<Connection>> {
        let (_, second) = self.second.iter().find(|(by, _)| *by == driven_by)?;
        Some(second)
    }

    pub(super) fn is_second(&self, connection: &Arc<Connection>) -> bool {
        self.second
            .iter()
            .any(|(_, it)| Arc::ptr_eq(it, connection))
    }

    pub(super) fn add_second(&mut self, connection: Arc<Connection>, driven_by: DrivenBy) {
        self.second.push((driven_by, connection));
    }

    pub(super) fn remove_second(&mut self, driven_by: DrivenBy) {
        self.second.retain(|(by, _)| *by != driven_by);
    }

    /// Reserves a stream. `None` if that needs another connection.
    ///
    /// # Errors
    /// All connections are full, and there may be no more.
    pub(super) fn reserve(
        &self,
        driven_by: DrivenBy,
        is_keepalive: bool,
    ) -> Result<Option<StreamSlot>, Failure> {
        let Some(main) = self.main(driven_by) else {
            return Ok(None);
        };
        let limit = main.max_streams();
        let share = match is_keepalive {
            true => limit.saturating_sub(1),
            false => limit / 2,
        };
        let mut overflow = self.overflow.iter().filter(|(by, _)| *by == driven_by);
        let slot = main.reserve(share);
        let slot =
            slot.or_else(|| overflow.find_map(|(_, it)| it.reserve(it.max_streams().max(1))));
        if slot.is_none() && self.overflow.len() >= MAX_OVERFLOW_CONNECTIONS {
            return Err(Failure::Status {
                code: Code::ResourceExhausted,
                message: format!(
                    "too many requests: {} allows {limit} streams per connection, and the client's \
                     {MAX_OVERFLOW_CONNECTIONS} additional connections are full",
                    main.name()
                ),
            });
        }
        Ok(slot)
    }
}
