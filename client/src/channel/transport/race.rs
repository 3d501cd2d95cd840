//! Waits for the first of several futures.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// Removes the first future that completes, and returns its output. Never returns if there is none.
pub(super) async fn first_of<F: Future + Unpin>(futures: &mut Vec<F>) -> F::Output {
    poll_fn(|context| {
        for index in 0..futures.len() {
            if let Poll::Ready(output) = Pin::new(&mut futures[index]).poll(context) {
                futures.remove(index);
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    })
    .await
}
