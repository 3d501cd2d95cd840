//! The native half of the Kotlin and Java client. The public API is written in Kotlin, in
//! `src/main/kotlin`.
//!
//! A crossing from the JVM to native code costs more than most calls, so requests and replies cross
//! packed, many at a time:
//!
//! ```text
//!   coroutines ─► requests ─► submit ─► facade
//!   coroutines ◄─ one thread ◄─ wait ◄─ replies
//! ```
//!
//! A request names its method, such as `Kv.put`, which is in `forwarded.rs` or in the file of its
//! subject. Both sides spell each name out, so that the build can compare them
//! (`bindgen/src/names.rs`). `arguments.rs` reads what `Request.kt` writes, and `Reply.kt` reads
//! what `reply.rs` and `records.rs` write.

mod arguments;
mod blocks;
mod cache;
mod calls;
mod check;
mod client;
mod dispatch;
mod election;
mod exports;
mod forwarded;
mod guard;
mod job;
mod kv;
mod method;
mod named;
mod objects;
mod queue;
mod records;
mod registry;
mod reply;
mod server;
mod session;
mod stm;
mod threads;
mod txn;
mod update;
mod watch;

uniffi::setup_scaffolding!();
