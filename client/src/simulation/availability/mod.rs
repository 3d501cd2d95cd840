//! Checks how clients fare when members, proxies and networks fail.
//!
//! `deployment.rs` is the model, which `network.rs` and `wire.rs` connect to real clients.
//! `generated` draws situations for it. The other tests each describe a situation by hand.

mod application;
mod calls;
mod costs;
mod deployment;
mod dial_order;
mod events;
mod generated;
mod margins;
mod moves;
mod network;
mod overload;
mod renewals;
mod routine;
mod spares;
mod wire;

use std::time::Duration;

/// The members of one site. The first site has the lowest numbers.
const SITE_SIZE: usize = 3;
/// The round trip to another region.
const WAN: Duration = Duration::from_millis(60);
