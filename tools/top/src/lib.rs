//! `keystead top`: collects from all members which clients cause load and which keys use storage,
//! and disconnects clients.
//!
//! [`Members`] connects to each member, [`load`] adds up their counters to a [`Sample`], and
//! [`add_space`] completes it. A member that does not respond is reported as missing, and is no
//! error.

mod aggregate;
mod error;
mod members;
mod sample;

use std::mem;

use futures::future::join_all;
use keystead_client::bytes::Bytes;
use keystead_proto::top::{
    DisconnectRequest, DisconnectResponse, LoadRequest, SpaceRequest, SpaceResponse,
};

pub use aggregate::Order;
pub use error::Error;
use members::Responses;
pub use members::{Member, Members};
pub use sample::{ClientRates, PathRates, Sample, Space};

const LOAD: &str = "/keystead.top.Top/Load";
const SPACE: &str = "/keystead.top.Top/Space";
const DISCONNECT: &str = "/keystead.top.Top/Disconnect";

/// Returns a sample without the space, and the member that is to measure it.
///
/// # Errors
/// No member has responded.
pub async fn load(
    members: &[Member],
    by_connection: bool,
    order: Order,
) -> Result<(Sample, Option<&Member>), Error> {
    let request = LoadRequest { by_connection };
    let loads = join_all(members.iter().map(|member| member.read(LOAD, &request)));
    let Responses { responded, missing } = Responses::of(members, loads.await)?;
    let named = responded.iter().map(|(it, load)| (it.name.as_str(), load));
    let mut sample = aggregate::aggregate(&Vec::from_iter(named), order);
    sample.missing = missing;
    // All members have the same keys and history, but a learner may not have received them yet.
    let candidates = responded.iter().map(|(member, _)| *member);
    Ok((sample, candidates.min_by_key(|member| member.is_learner)))
}

/// Adds the storage usage under `prefix` to the sample, or why it is missing. With `until_done`, it
/// waits for a measurement in progress, and `notify` gets a message about that.
pub async fn add_space(
    sample: &mut Sample,
    member: &Member,
    prefix: Bytes,
    until_done: bool,
    notify: fn(&str),
) {
    match measure(member, prefix.clone(), until_done, notify).await {
        Ok(measured) => sample.space = Some(Space { prefix, measured }),
        Err(cause) => sample.missing.push(cause),
    }
}

/// Asks a member for the space below a prefix, and with `until_done` repeats that while it
/// measures.
async fn measure(
    member: &Member,
    prefix: Bytes,
    until_done: bool,
    notify: fn(&str),
) -> Result<SpaceResponse, String> {
    let (request, mut was_reported) = (SpaceRequest { prefix }, false);
    loop {
        let space = member.read::<SpaceResponse>(SPACE, &request).await;
        let space = space.map_err(|error| {
            format!(
                "{} cannot measure the store: {}",
                member.name, error.message
            )
        })?;
        if space.done || !until_done {
            return Ok(space);
        }
        if !mem::replace(&mut was_reported, true) {
            notify(&format!("{} is measuring the store", member.name));
        }
    }
}

/// Closes the matching connections on all members. Returns their number, and a message for each
/// member that failed.
///
/// # Errors
/// No member has responded.
pub async fn disconnect(
    members: &[Member],
    request: &DisconnectRequest,
) -> Result<(u64, Vec<String>), Error> {
    let calls = members
        .iter()
        .map(|member| member.read::<DisconnectResponse>(DISCONNECT, request));
    let Responses { responded, missing } = Responses::of(members, join_all(calls).await)?;
    let closed = responded.iter().map(|(_, it)| it.connections).sum();
    Ok((closed, missing))
}
