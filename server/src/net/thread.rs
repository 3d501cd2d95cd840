//! The threads of the network layer, each with a runtime of its own.

use std::io;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

/// The stack of a thread. The gateway needs up to 2 MiB for the deepest transaction in a build that
/// is not optimised. Only the pages that are used take memory.
const STACK_BYTES: usize = 8 << 20;
/// An idle reader thread ends after this time, and its heap is trimmed. Reads go to the threads in
/// turn, so with a longer time occasional lists would keep the heaps of all threads large.
const IDLE_READER: Duration = Duration::from_secs(1);

/// Starts a thread with its own runtime. The runtime never leaves the thread, so it can run local
/// tasks without a `LocalSet`, which would add a second scheduler.
pub(super) fn spawn(
    name: String,
    run: impl FnOnce(LocalRuntime) + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let (built, outcome) = std::sync::mpsc::channel();
    let thread = thread::Builder::new().name(name).stack_size(STACK_BYTES);
    let thread = thread.spawn(move || {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .thread_stack_size(STACK_BYTES)
            .thread_keep_alive(IDLE_READER)
            .on_thread_stop(keystead_platform::trim_heap_of_thread)
            .build_local(LocalOptions::default());
        match runtime {
            // This send fails only if the starting thread has ended.
            Ok(runtime) if built.send(Ok(())).is_ok() => run(runtime),
            Ok(_) => {}
            Err(error) => drop(built.send(Err(error))),
        }
    })?;
    let started = outcome.recv().map_err(io::Error::other)?;
    started.map(|()| thread)
}
