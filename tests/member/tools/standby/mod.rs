//! Standbys that follow Keystead and etcd, and take over from them.

mod faults;
mod kubernetes;
mod mistakes;
mod moves;
mod proxy;
mod restores;
mod site;
mod succession;
mod takeover;
mod workload;
