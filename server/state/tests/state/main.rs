//! Tests the responses of the replicated state: scripts of records with expected responses, and
//! random programs that run on a model too.

mod alarm;
mod auth;
mod auth_records;
mod check;
mod compaction;
mod determinism;
mod history;
mod kv;
mod lease;
mod load;
mod machine;
mod member;
mod model;
mod permissions;
mod random_programs;
mod range;
mod records;
mod requests;
mod response_budget;
mod restore;
mod standby;
mod standby_records;
mod stored_rows;
mod succession;
mod txn;
