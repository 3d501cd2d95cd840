//! The replicated state machine: keys, transactions, leases, alarms, members, users and roles.
//!
//! [`State`] applies the entries of the Raft log; services read through [`Reader`]. The same log
//! must give the same state and the same responses on every member, so nothing here uses a clock,
//! random numbers or I/O other than the store. [`check`] contains the checks that services run
//! before they propose a request.

// Known bugs, which only builds for tests contain: see tests/checkers/failpoints.
#[macro_use]
extern crate keystead_failpoints;

mod alarm;
mod apply;
mod auth;
mod costs;
mod error;
mod format;
mod header;
pub mod history;
mod kv;
mod lease;
pub mod load;
mod member;
pub mod nesting;
mod reader;
mod refusal;
mod reply;
mod requests;
mod response_budget;
mod snapshot_tables;
mod stamp;
mod standby;
mod table;

pub use alarm::AlarmChange;
pub use apply::{Applied, State};
pub use auth::{Auth, AuthChange, Caller};
pub use costs::deletions;
pub use costs::dry_run;
pub use costs::quota;
pub use costs::quota::Limits;
pub use costs::stored_rows::stored_rows;
pub use error::{Fatal, OpenError};
pub use format::{Format, NewerFormat};
pub use kv::range;
pub use kv::range::RangeResult;
pub use kv::txn;
pub use lease::{LeaseChange, LeaseInfo};
pub use reader::Reader;
pub use refusal::{Conflict, Refusal};
pub use reply::{Outcome, Reply};
pub use requests::check;
pub use requests::known_fields::keep_known_fields;
pub use requests::loggable;
pub use requests::request::Requests;
pub use response_budget::ResponseBudget;
pub use snapshot_tables::SnapshotTables;
pub use standby::cluster_role::RoleState;
pub use standby::lineage::Lineage;
pub use standby::timeline;
pub use table::MalformedEntry;
