//! Ports, members, clusters and network faults for tests. Suites in other languages use this library through the binary
//! `keystead-testbed`. Processes are killed when they are dropped, or when the test's process dies. Failures panic.

mod cgroup;
mod cluster;
mod dialer;
mod network;
mod program;
mod server;
mod waiting;

pub use cgroup::MemoryCgroup;
pub use cluster::Cluster;
pub use network::{Link, Network};
pub use program::output_of;
pub use server::{Kind, Server, free_address, keystead, resolving_by};
pub use waiting::eventually;
