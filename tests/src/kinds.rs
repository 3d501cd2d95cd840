//! Selects and starts the servers for a test that expects the same results from Keystead and etcd.

use futures::future::{LocalBoxFuture, join_all};
use keystead_harness::{is_long, uses_oracle};

use crate::{Kind, Server};

/// Keystead, and in the long run also etcd, which verifies the test's expectations.
///
/// A test that compares the responses of both servers, or covers code that only runs against etcd,
/// uses [`both_kinds`].
pub fn kinds() -> impl Iterator<Item = Kind> {
    std::iter::once(Kind::Keystead).chain((is_long() && uses_oracle()).then_some(Kind::Etcd))
}

/// Keystead, and etcd if this run [uses it](uses_oracle).
pub fn both_kinds() -> impl Iterator<Item = Kind> {
    uses_oracle()
        .then_some(Kind::Etcd)
        .into_iter()
        .chain([Kind::Keystead])
}

/// Runs a test on a new server of each of the [`kinds`], at the same time.
pub async fn on_each_with(arguments: &[&str], test: impl AsyncFn(&mut Server)) {
    let run = async |mut server: Server| test(&mut server).await;
    start_and_run(arguments, &|server| Box::pin(run(server))).await;
}

/// Not generic, so that it is compiled once instead of for each test.
async fn start_and_run<'a>(arguments: &[&str], test: &dyn Fn(Server) -> LocalBoxFuture<'a, ()>) {
    let run = async |kind| {
        if let Some(server) = Server::start(kind, arguments, &[]).await {
            test(server).await;
        }
    };
    join_all(kinds().map(run)).await;
}
