//! Reads a backup: `target` chooses a span, `replayer` replays it, and `restore` and `verify` are
//! the two commands. `state` serves `keystead undo`.

mod removals;
mod replayer;
mod restore;
mod state;
mod target;
mod verify;

use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

pub use restore::{Request, Restored, restore};
pub use state::{Archive, PastState};
pub use target::Target;
pub use verify::{Verified, verify};

/// Runs work that alternates between the storage and a blocking replay, on a thread of its own.
async fn on_thread<T, F>(work: impl FnOnce() -> F + Send + 'static) -> T
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    let runtime = Handle::current();
    let done = spawn_blocking(move || runtime.block_on(work())).await;
    done.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}
