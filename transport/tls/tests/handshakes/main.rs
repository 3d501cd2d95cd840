//! Real handshakes.

mod etcd_rules;
mod impostors;
mod peer_address;
mod revocation;
