//! Real handshakes.

mod etcd_rules;
mod peer_address;
mod revocation;
