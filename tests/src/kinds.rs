//! Selects the servers for a test that expects the same results from Keystead and etcd.

use keystead_harness::is_long;

use crate::Kind;

/// Keystead, and in the long run also etcd, which verifies the test's expectations.
///
/// A test that compares the responses of both servers, or covers code that only runs against etcd, lists both itself.
pub fn kinds() -> impl Iterator<Item = Kind> {
    std::iter::once(Kind::Keystead).chain(is_long().then_some(Kind::Etcd))
}
