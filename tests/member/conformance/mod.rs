//! Runs the same steps on real etcd and on Keystead and compares responses, error codes and texts.
//! There is one file per service. `programs` generates random steps to find differences that no
//! written test covers.

mod auth;
mod cluster;
mod compaction;
mod deployments;
mod election;
mod gateway_json;
mod gateway_permissions;
mod gateway_websocket;
mod go_client;
mod headers;
mod health;
mod http;
mod lease;
mod limits;
mod lock;
mod maintenance;
mod metrics;
mod open_streams;
pub mod programs;
mod put_delete;
mod range;
mod range_stream;
pub mod requests;
mod start;
mod tokens;
mod traces;
mod txn;
pub(crate) mod users;
mod watch;
mod wire;
