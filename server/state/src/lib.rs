//! The replicated state machine: keys, transactions, leases, alarms, members, users and roles.
//!
//! [`State`] applies the entries of the Raft log; services read through [`Reader`]. The same log must give the same
//! state and the same answers on every member, so nothing here uses a clock, random numbers or I/O other than the
//! store. [`check`] contains the checks that services run before they propose a request.

// Known bugs, which only builds for tests contain: see tests/failpoints.
#[cfg(feature = "failpoints")]
#[macro_use]
extern crate keystead_failpoints;
#[cfg(not(feature = "failpoints"))]
macro_rules! failpoint {
    ($bug:ident) => {
        false
    };
}

mod alarm;
mod allowance;
mod apply;
mod auth;
pub mod check;
mod compaction;
mod compare;
mod copy;
mod cost_estimate;
mod delete_range;
mod error;
mod format;
mod header;
mod known_fields;
mod lease;
mod lineage;
pub mod load;
pub mod loggable;
mod member;
pub mod nesting;
mod put;
pub mod quota;
pub mod range;
mod reader;
mod refusal;
pub mod rehearsal;
mod reply;
mod request;
mod role;
mod rollback;
mod snapshot_tables;
mod stored_rows;
mod succession;
mod table;
pub mod timeline;
pub mod txn;

pub use alarm::AlarmChange;
pub use allowance::Allowance;
pub use apply::{Applied, State};
pub use auth::{Auth, AuthChange, Caller};
pub use error::{Fatal, OpenError};
pub use format::{Format, NewerFormat};
pub use known_fields::keep_known_fields;
pub use lease::{LeaseChange, LeaseInfo};
pub use quota::Limits;
pub use range::RangeAnswer;
pub use reader::Reader;
pub use refusal::{Conflict, Refusal};
pub use reply::{Outcome, Reply};
pub use request::Requests;
pub use role::RoleState;
pub use snapshot_tables::SnapshotTables;
pub use stored_rows::stored_rows;
pub use table::MalformedEntry;
