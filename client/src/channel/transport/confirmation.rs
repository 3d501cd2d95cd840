//! Whether DNS has confirmed the address of a connection that was dialled with an old answer.
//!
//! Such an address may belong to another cluster by now. Reads and lease renewals use it at once,
//! but a write waits until the resolver has answered or counts as silent.

use std::sync::OnceLock;

use tokio::sync::watch;

/// Has a receiver for each name that is being looked up again. Its value is whether writes may
/// proceed without the answer, and it closes after an answer.
#[derive(Default)]
pub(crate) struct Confirmation(OnceLock<Vec<watch::Receiver<bool>>>);

impl Confirmation {
    /// Returns the senders for this many names. Call it once, before the connection is used.
    pub(crate) fn require(&self, names: usize) -> Vec<watch::Sender<bool>> {
        let (senders, receivers) = (0..names).map(|_| watch::channel(false)).unzip();
        let _ = self.0.set(receivers);
        senders
    }

    /// Whether an answer is missing.
    pub(crate) fn is_pending(&self) -> bool {
        self.names().any(|it| it.has_changed().is_ok())
    }

    /// Waits until DNS has answered, failed or stayed silent for too long. An answer without this
    /// address closes the connection, so the caller must check that before it writes.
    pub(crate) async fn wait(&self) {
        for mut name in self.names().cloned() {
            let _ = name.wait_for(|may_write| *may_write).await;
        }
    }

    fn names(&self) -> std::slice::Iter<'_, watch::Receiver<bool>> {
        self.0.get().map(|it| it.iter()).unwrap_or_default()
    }
}
