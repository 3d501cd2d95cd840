//! The part that the bindings of all languages share. A binding converts its values to the plain
//! structs used here, gets a [`Call`] from a [`Client`] or another object, runs it, and converts
//! the result.
//!
//! ```text
//!   a thread of the language                     the I/O thread
//!   client.put(..) ─► Call ─┬─ wait ────► inbox ─► resident task ─► client
//!                           └─ submit ──►                │
//!   waiter, or Completions: one wake for many ◄── result ┘
//! ```
//!
//! A thread that waits for a single request usually runs it itself, without the I/O thread
//! (`blocking.rs`).
//!
//! [`runtime`] holds the process's one runtime, [`fork`] keeps forked children away from it, and
//! [`logs`] holds the client's log records. [`platform`] has what differs between operating
//! systems.
//! Each other file covers one subject, such as locks; each method creates a call. `forwarded.rs` is
//! generated: it has the methods that add nothing to the client's, and `adapted.rs` those that add
//! little. This crate never touches an interpreter, a callback or a lock of a language.

#![allow(unsafe_code, reason = "system calls and the language boundaries")]

// Known bugs, which only builds for tests contain: see tests/checkers/failpoints.
#[macro_use]
extern crate keystead_failpoints;

mod adapted;
pub mod arguments;
mod blocking;
mod cache;
mod call;
mod candidate;
mod check;
mod client;
mod completions;
mod connect;
mod election;
pub mod enum_names;
mod error;
pub mod fork;
mod forwarded;
mod job;
mod kv;
mod lock;
pub mod logs;
mod mistakes;
mod notifier;
pub mod platform;
mod prefetch;
mod recipes;
mod refused;
mod registry;
pub mod runtime;
mod server;
mod session;
mod stm;
mod task;
mod txn;
mod untyped_call;
mod update;
mod view;
mod wait_limit;
mod watch;

pub use cache::{Cache, CacheSubscription};
pub use call::Call;
pub use candidate::campaign_failure;
pub use check::{Check, CheckOptions, CheckRunner};
pub use client::Client;
pub use completions::Completions;
pub use connect::{Connect, call_options};
pub use election::{Election, LeaderObserver};
pub use error::{Error, Result};
pub use job::{JobRun, JobSchedule, StartJob};
pub use keystead_client::RetryPolicy;
pub use keystead_client::bytes::Bytes;
pub use keystead_client::{
    Access, AddedMember, Alarm, AlarmKind, Alarms, AuthStatus, CacheNotice, CacheOptions,
    CacheView, CallOptions, Change, CheckFailure, Compact, Compare, ConnectOptions,
    ConnectionStatus, Credentials, Delete, DeleteResult, Downgrade, Event, EventKind, Expected,
    Hash, Header, Identity, Isolation, JobResult, JobState, JobStatus, KeyRange, KeyValue,
    Kind as ErrorKind, Lag, LeaderEvent, LockClient, LockQueue, Loss, Member, Members, Notice,
    OnGap, OnceResult, Op as TxnOp, OpResult, Operand, Order, Outcome, Permission, Pick, Process,
    Put, PutResult, Range, RangeResult, RegistrationState, RegistryEntry, Relation, ResetCause,
    Resolve, Role, Roles, SavedSnapshot, Scan, Service, SessionState, Sort, SortBy, Status,
    TimeToLive, Tls, Txn, TxnResult, User, Users, Watch,
};
pub use keystead_client::{DialTarget, Granted, RawEndpoint as Endpoint, Tick, mutex, serde_json};
pub use lock::{Guard, Lock};
pub use prefetch::Reservation;
pub use recipes::{Barrier, Delivery, Queue, RwLock, Semaphore};
pub use refused::Refused;
pub use registry::{Register, Registration, Resolver, ResolverUpdate};
pub use server::{NoProgram, Server, ServerOptions, StartError};
pub use session::Session;
pub use stm::{Stm, StmRun};
pub use task::Op;
pub use update::Update;
pub use watch::{Scanner, Watcher};
