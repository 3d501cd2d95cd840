//! Verifies certificates by the rules of Go's `crypto/x509`, which etcd uses. It must never accept
//! what Go refuses; `tests/handshakes/etcd_rules.rs` compares the two.
//!
//! x509-parser and der decode, and rustls's algorithms verify signatures. webpki cannot build the
//! chains: it checks nothing about a trusted certificate, and refuses kinds that etcd's users have,
//! such as version 1.

mod certificate;
pub(crate) mod chain;
mod element;
mod extensions;
mod hosts;
mod key;
mod name_constraints;
mod names;
mod refusal;

pub(crate) use certificate::Certificate;
pub(crate) use extensions::Purpose;
pub(crate) use refusal::{Cause, Refusal, list};
