//! Standbys that follow Keystead and etcd, and take over from them.

mod clients;
mod delays;
mod faults;
mod kubernetes;
mod mistakes;
mod moves;
mod restores;
mod signals;
mod site;
mod succession;
mod takeover;
mod workload;
