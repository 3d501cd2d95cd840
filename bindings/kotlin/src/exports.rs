//! The functions with which the JVM makes calls. Each takes its block of requests back, and lends a
//! block of replies, which the caller must free. uniffi generates their Kotlin side.

use crate::arguments::Arguments;
use crate::blocks;
use crate::calls;
use crate::dispatch;
use crate::reply::Reply;

/// Starts the calls of some packed requests. Their replies come from `wait_for_replies`.
#[uniffi::export]
fn submit_requests(requests: i64) {
    calls::submit(&blocks::take(requests), dispatch::prepare);
}

/// Blocks until there are replies and returns all of them.
#[uniffi::export]
fn wait_for_replies() -> i64 {
    blocks::lend(calls::wait())
}

/// Runs a method that needs no I/O thread, and returns its reply.
#[uniffi::export]
fn run_method(request: i64) -> i64 {
    let request = blocks::take(request);
    let mut request = Arguments::new(&request);
    let mut replies = Vec::new();
    Reply::write(&mut replies, 0, |reply| dispatch::run(&mut request, reply));
    blocks::lend(replies)
}
