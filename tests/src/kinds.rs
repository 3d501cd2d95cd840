//! Selects the servers for a test that expects the same results from Keystead and etcd.

use keystead_harness::{is_long, uses_oracle};

use crate::Kind;

/// Keystead, and in the long run also etcd, which verifies the test's expectations.
///
/// A test that compares the responses of both servers, or covers code that only runs against etcd, uses [`both_kinds`].
pub fn kinds() -> impl Iterator<Item = Kind> {
    std::iter::once(Kind::Keystead).chain((is_long() && uses_oracle()).then_some(Kind::Etcd))
}

/// etcd and Keystead. Plain `cargo test` leaves out etcd.
pub fn both_kinds() -> impl Iterator<Item = Kind> {
    uses_oracle()
        .then_some(Kind::Etcd)
        .into_iter()
        .chain([Kind::Keystead])
}
