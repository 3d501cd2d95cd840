//! Ports, members, clusters and network faults for tests. Suites in other languages use this
//! library through the binary `keystead-testbed`. Processes are killed when they are dropped, or
//! when the test's process dies. Failures panic.

mod cgroup;
mod cluster;
mod deployment;
mod dialer;
mod lossy_directory;
mod network;
mod ports;
mod process;
mod program;
mod relay;
mod server;

pub use cgroup::MemoryCgroup;
pub use cluster::Cluster;
pub use deployment::Deployment;
pub use keystead_harness::eventually;
pub use lossy_directory::LossyDirectory;
pub use network::Network;
pub use ports::{MAX_CONSECUTIVE_PORTS, free_address, free_addresses, free_ports};
pub use process::Process;
pub use program::output_of;
pub use relay::Relay;
pub use relay::route::{Link, Trap};
pub use server::{Kind, Server, keystead, resolving_by};
