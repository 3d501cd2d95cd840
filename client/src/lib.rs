//! The Rust client for Keystead and for etcd 3.4 and later.
//!
//! A [`Client`] connects to one of the endpoints and switches to another when it fails. Clones
//! share its connections. Its methods take and return plain structs.
//!
//! ```
//! # #[tokio::main] async fn main() -> keystead_client::Result<()> {
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! use keystead_client::*;
//!
//! let client = ClientBuilder::from_env()?.connect().await?;
//! // This client sees only keys with this prefix.
//! let client = client.namespace("tour/");
//! client.kv().put("greeting", "hello").await?;
//! client.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Keys and values
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/keys/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! client.kv().put("greeting", "hello").await?;
//! let greeting = client.kv().get("greeting").await?.expect("it was just written");
//! let page = client.range(Range { limit: 10, ..Range::new(KeyRange::prefix("gree")) }).await?;
//! assert_eq!(page.kvs, [greeting.clone()]);
//!
//! // Reads any number of keys page by page, all at one revision.
//! let mut all = client.scan(Scan::new(KeyRange::all()));
//! while let Some(kv) = all.next().await? {
//!     println!("{:?} = {:?}", kv.key, kv.value);
//! }
//!
//! // Writes only if the key has not changed since it was read.
//! let swapped = client.compare_and_swap(Swap {
//!     key: "greeting".into(),
//!     expected: Expected::ModRevision(greeting.mod_revision),
//!     change: Change::Put("good morning".into()),
//! }).await?;
//! assert!(swapped.succeeded);
//!
//! // Retries until no other client has written in between.
//! client.update("visits", |now| {
//!     let visits = now.and_then(|kv| String::from_utf8_lossy(&kv.value).parse::<u64>().ok());
//!     Change::Put((visits.unwrap_or(0) + 1).to_string().into())
//! }).await?;
//!
//! // Runs all operations of a branch atomically.
//! let moved = client.txn(
//!     Txn::when([Compare::present("greeting"), Compare::missing("farewell")])
//!         .then([Op::Delete(Delete::new(KeyRange::key("greeting"))), Op::Put(Put::new("farewell", "bye"))])
//!         .otherwise([Op::Range(Range::new(KeyRange::key("farewell")))]),
//! ).await?;
//! assert!(moved.succeeded);
//! # Ok(())
//! # }
//! ```
//!
//! # Watches
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/watch/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! // Reports every change from now on, and reconnects by itself.
//! let watcher = client.watch(Watch::new(KeyRange::prefix("gree"))).await?;
//! client.kv().put("greeting", "good night").await?;
//! let notice = watcher.next().await?.expect("the watch was not cancelled");
//! assert!(matches!(notice, Notice::Events { .. }));
//! # Ok(())
//! # }
//! ```
//!
//! # Sessions
//!
//! A session is a lease that the client keeps alive. Keys attached to it are deleted when the
//! process exits.
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/sessions/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! use std::time::Duration;
//!
//! let session = client.session(Duration::from_secs(10)).await?;
//! session.put_ephemeral("workers/7", "here").await?;
//! assert_eq!(session.state(), SessionState::Active);
//! // `session.lost().await` returns the reason of a loss before the server expires the lease.
//! session.close().await?;
//! assert_eq!(client.kv().get("workers/7").await?, None);
//! # Ok(())
//! # }
//! ```
//!
//! # Locks
//!
//! Waiting clients get the lock in the order of their requests, together with users of Go's
//! `concurrency.Mutex`. Writes through the guard succeed only while the lock is held.
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/locks/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! let lock = client.lock("locks/report");
//! let guard = lock.lock().await?;
//! guard.put("report", "written by the lock holder").await?;
//! println!("fencing token for writes to other systems: {}", guard.fencing_token());
//! guard.unlock().await?;
//!
//! // There are also read-write locks, semaphores, barriers and queues.
//! let reader = client.rwlock("locks/config").read().await?;
//! assert!(client.rwlock("locks/config").try_write().await?.is_none());
//! reader.unlock().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Elections
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/elections/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! let election = client.election("elections/scheduler");
//! let mut observer = election.observe();
//! assert_eq!(observer.next().await?, LeaderEvent::NoLeader);
//!
//! let leadership = election.campaign("10.0.0.1:8080").await?;
//! leadership.put("plan", "written by the leader").await?;
//! assert!(matches!(observer.next().await?, LeaderEvent::Leader(kv) if kv.value == "10.0.0.1:8080"));
//! leadership.resign().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Service registry
//!
//! Services registered here are also found by Go's gRPC resolver, and the other way around. A
//! registration is renewed after its session was lost. With a [`Check`], an endpoint is registered
//! only while it is healthy: see [`Client::register_checked`].
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/registry/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! let registration = client.register("services/api", Endpoint::new("10.0.0.1:80")).await?;
//! let api = client.resolve("services/api").await?;
//! let next = api.pick(Pick::RoundRobin)?.expect("one is registered");
//! assert_eq!(next.address, "10.0.0.1:80");
//! registration.withdraw().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Caches
//!
//! A cache keeps keys in memory and in step with the store. Reads need no call to the server; after
//! a `sync` they include every earlier write.
//!
//! ```
//! # use keystead_client::*;
//! # #[tokio::main] async fn main() -> Result<()> {
//! # // Runs only with a server, which examples/run starts.
//! # if std::env::var_os("ETCDCTL_ENDPOINTS").is_none() { return Ok(()); }
//! # let client = ClientBuilder::from_env()?.connect().await?.namespace("tour/caches/");
//! # client.delete_with(Delete::new(KeyRange::all())).await?;
//! let config = client.cache(KeyRange::prefix("config/")).await?;
//! client.kv().put("config/color", "red").await?;
//! config.sync().await?;
//! let color = config.get("config/color")?.expect("it was written before the sync");
//! assert_eq!(color.value, "red");
//! # Ok(())
//! # }
//! ```
//!
//! # When a call fails
//!
//! An [`Error`] has a kind, the server's message and an [`Outcome`], which matters after a failed
//! write: `NotApplied` or `Unknown`. The client retries a call until the deadline, but only if it
//! certainly was not applied. A write with the outcome `Unknown` is never sent again.
//!
//! Use [`Client::once`] for a transaction that must run exactly once. It is retried after every
//! failure and cannot be applied twice.
//!
//! # When a watch is interrupted
//!
//! A [`Watcher`] reports the interruption ([`Notice::Disconnected`]), reconnects and continues
//! after the last change that it delivered. If the history in between was compacted, or the cluster
//! was restored from a snapshot, it reports the current state ([`Notice::Reset`]) or the
//! differences ([`Notice::Diff`]). [`Watcher::lag`] says how far it is behind.
//!
//! # Threads and runtimes
//!
//! A client has one connection, on the thread `keystead-io`, which all clients of a process share.
//! A runtime that makes 64 calls within a second gets a second connection while it stays busy, so
//! that its calls wake no other thread.
//!
//! Sessions, locks, registrations, watches and caches run on `keystead-io` too. They continue while
//! the application's runtime is blocked, and after it has ended. A process that hangs therefore
//! keeps its locks; only a [`Check`] notices that. A forked child must create its own clients.
//!
//! [`Client::shutdown`] releases everything. So does a normal exit of the process, within a second,
//! as in the other languages. Other threads still run during the exit, so first stop those that
//! work under a lock. To leave the leases to expire instead, call [`Client::close`].
//!
//! Logs of `keystead-io` reach only the global `tracing` subscriber, not one from `set_default`.
//! [`Telemetry`] is called on that thread too: it must not block, and should spawn tasks through a
//! `Handle` of the application's runtime.
//!
//! That thread ignores `tokio::time::pause`, which makes timeouts and [`Watcher::lag`] unreliable.
//! A test that pauses time calls `keystead_client::background::use_runtime_of_this_thread()` before
//! it creates its client.
//!
//! # Cargo features
//!
//! | feature | default | provides |
//! |---|---|---|
//! | `tls` | yes | `https://` endpoints, with rustls and AWS-LC, which needs a C compiler |
//! | `srv` | yes | `srv://` endpoints |
//! | `cron` | yes | `Cron` and `Client::cron_job` |
//! | `serde` | no | `Serialize` and `Deserialize` for [`ConnectOptions`] |
//! | `testing` | no | `testing::TestServer` |
//!
//! An application that enables both `tls` and rustls's feature `ring` must call
//! `CryptoProvider::install_default` for its own connections.
//!
//! # Metrics and logs
//!
//! [`Client::ready_within`] is a readiness probe. [`Client::connection_status`] reports the last
//! known state, and counts calls and failures.
//!
//! For metrics, [`Telemetry`] receives every call, attempt and connection, and the state changes of
//! watches and sessions. For logs, the client uses the crate `tracing`. Each call runs in a span
//! `call` at level debug with the field `rpc`, such as `/etcdserverpb.KV/Put`. Events of
//! connections, streams and sessions have the field `endpoint` or `error`. Their level is debug, or
//! info when an endpoint is ejected. It is warn when a server does not respond to a ping, a cluster
//! was restored, a cache stopped, an endpoint left the service registry without being withdrawn, or
//! TLS files cannot be used, and once for an outage that lasts 5 s.
//!
//! # Memory
//!
//! Keys and values are [`bytes::Bytes`] that share the memory of the response in which they
//! arrived. Copy values that you keep for long.

#![warn(missing_debug_implementations)]
// An exhaustive struct can never get a field. Those that expect this lint were released that way.
#![warn(clippy::exhaustive_structs)]

// Known bugs, which only builds for tests contain: see tests/checkers/failpoints.
#[macro_use]
extern crate keystead_failpoints;

/// Logs a warning that needs a change to the application or its configuration. Python, C and C++
/// print these records to stderr if the application has not configured logging, so a routine
/// failure must never be one.
macro_rules! mistake {
    ($($record:tt)+) => {
        tracing::warn!(target: concat!(module_path!(), "::mistake"), $($record)+)
    };
}

/// Implements `Debug` with the fields that identify a handle. Values and credentials are left out.
macro_rules! debug_fields {
    ($type:ident, |$it:ident| $($name:ident: $value:expr),+) => {
        impl std::fmt::Debug for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let $it = self;
                f.debug_struct(stringify!($type))
                    $(.field(stringify!($name), &$value))+
                    .finish_non_exhaustive()
            }
        }
    };
}

// The order of the groups is that of the client's methods in rustdoc.
mod connect;
mod kv;
mod offline_start;
mod txn;
mod watch;

mod cache;
mod election;
mod lease;
mod live_config;
mod lock;
mod registry;
mod shutdown;

mod client;
mod job;
mod recipes;

mod auth;
mod cluster;
mod maintenance;

mod config;
mod denial;
mod engine;
mod event_stream;
mod platform;
mod process;
#[cfg(all(test, unix))]
mod simulation;
#[cfg(feature = "testing")]
pub mod testing;
mod time_limit;
mod types;

// For the bindings and the command line.
#[doc(hidden)]
pub mod background;
#[doc(hidden)]
pub mod relay;
#[doc(hidden)]
pub use config::profile;
#[doc(hidden)]
pub use types::mutex;

pub use auth::roles::{Access, Permission, Role, Roles};
pub use auth::status::AuthStatus;
pub use auth::users::{User, Users};
pub use bytes;
pub use cache::subscription::{CacheNotice, Subscription};
pub use cache::{Cache, CacheOptions, CacheView};
pub use client::Client;
pub use cluster::members::{AddedMember, Member, Members};
#[doc(hidden)]
pub use config::endpoints::split_endpoints;
pub use config::options::{CallOptions, ConnectOptions, Credentials, Identity, Tls};
pub use config::telemetry::{
    Attempt, Call, ConnectionChange, ConnectionEvent, Failed, SessionChange, Telemetry,
    TelemetrySink, WatchChange, WatchEvent,
};
pub use connect::ClientBuilder;
pub use election::observe::{LeaderEvent, Observer};
#[doc(hidden)]
pub use election::retry::{CampaignFailure, RetryPolicy};
pub use election::{Election, Leadership};
pub use engine::channel::srv::look_up_endpoints;
pub use engine::watch::notice::{Event, EventKind, Lag, Notice, ResetCause};
pub use engine::watch::{OnGap, Watch};
pub use event_stream::EventStream;
pub use job::Job;
#[cfg(feature = "cron")]
pub use job::cron::Cron;
pub use job::record::JobResult;
pub use job::run::JobRun;
pub use job::status::{JobState, JobStatus, TickResult};
pub use job::tick::Tick;
pub use keystead_proto::mvccpb::KeyValue;
#[doc(hidden)]
pub use keystead_tls::{fork_gate, text_file};
pub use kv::borrowed::Kv;
pub use kv::compact::Compact;
pub use kv::delete::{Delete, DeleteResult};
pub use kv::put::{Put, PutResult};
pub use kv::range::{Order, Range, RangeResult, Sort, SortBy};
pub use kv::scan::{Scan, Scanner};
pub use lease::grant::{Grant, Granted};
pub use lease::keep_alive::KeptAlive;
pub use lease::list::Leases;
pub use lease::session::Session;
pub use lease::time_to_live::TimeToLive;
pub use live_config::{LiveConfig, LiveConfigBuilder};
pub use lock::guard::Guard;
pub use lock::handover::Handover;
pub use lock::list::{LockClient, LockQueue};
pub use lock::{Lock, LockGuard};
pub use maintenance::alarms::{Alarm, AlarmKind, Alarms};
pub use maintenance::downgrade::{ClusterVersion, DowngradeStep};
pub use maintenance::hash::Hash;
pub use maintenance::snapshot::{SavedSnapshot, Snapshot, SnapshotProgress};
pub use maintenance::status::{Downgrade, Status};
#[doc(hidden)]
pub use platform::process as host_process;
#[doc(hidden)]
pub use platform::public::*;
pub use process::Process;
pub use recipes::barrier::Barrier;
pub use recipes::queue::Queue;
pub use recipes::queue::inspection::{ItemClaim, QueueStatus};
pub use recipes::queue::item::{ClaimedItem, Delivery};
pub use recipes::rwlock::RwLock;
pub use recipes::semaphore::Semaphore;
pub use registry::check::{Check, Probe};
pub use registry::dial_target::DialTarget;
pub use registry::endpoint::Endpoint;
pub use registry::entry::{CheckFailure, RegistryEntry};
#[doc(hidden)]
pub use registry::fallback::Fallback;
#[doc(hidden)]
pub use registry::host_name;
pub use registry::location::{BadAddress, Host, Location};
pub use registry::maintenance::mark::{MaintenanceMark, MaintenanceTarget};
pub use registry::maintenance::operator::{MaintenanceEnded, MaintenanceStarted};
pub use registry::picker::Pick;
pub use registry::raw_endpoint::RawEndpoint;
pub use registry::registration::{Register, Registration};
pub use registry::resolver::{Resolve, Resolver};
pub use registry::services::Service;
#[doc(hidden)]
pub use registry::skipped::SkippedKeys;
pub use registry::state::RegistrationState;
pub use serde_json;
pub use txn::compare::{Compare, Operand, Relation};
pub use txn::once::{Once, OnceResult};
pub use txn::stm::{Isolation, Stm, StmRuns};
pub use txn::swap::{Change, Expected, Swap, Swapped};
pub use txn::update::Updater;
pub use txn::{Op, OpResult, Txn, TxnResult};
pub use types::connection_status::ConnectionStatus;
pub use types::error::{Code, Error, Kind, Outcome, Result};
pub use types::header::Header;
pub use types::key_range::KeyRange;
/// The earlier name of [`mutex`].
#[doc(hidden)]
pub use types::mutex as locks;
pub use types::session_state::{Loss, SessionState};
pub use watch::Watcher;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
