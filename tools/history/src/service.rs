//! The calls of Keystead's History service.

use bytes::Bytes;
use jiff::Timestamp;
use keystead_client::relay::Relay;
use keystead_client::{CallOptions, Client, Kind};
use keystead_proto::history::{
    ChangesRequest, ChangesResponse, EnableRequest, EnableResponse, RevisionAtRequest,
    RevisionAtResponse,
};
use prost::Message;

use crate::error::Error;

const CHANGES: &str = "/keystead.history.History/Changes";
const REVISION_AT: &str = "/keystead.history.History/RevisionAt";
const ENABLE: &str = "/keystead.history.History/Enable";

/// The last revision that was made at `time` or before. With `serializable`, a member responds even
/// without a quorum.
///
/// # Errors
/// [`Error::Unsupported`], [`Error::Disabled`], [`Error::TooEarly`] and [`Error::Cluster`].
pub async fn revision_at(
    client: &Client,
    time: Timestamp,
    serializable: bool,
) -> Result<i64, Error> {
    let request = RevisionAtRequest {
        time_ms: time.as_millisecond(),
        serializable,
    };
    let client = for_reads(client, serializable);
    let response: RevisionAtResponse = read(&client, REVISION_AT, &request).await?;
    match (response.revision, response.known_from_ms) {
        (1.., _) => Ok(response.revision),
        _ if !response.enabled => Err(Error::Disabled),
        (_, 0) => Err(Error::TooEarly(None)),
        (_, known) => Err(Error::TooEarly(Timestamp::from_millisecond(known).ok())),
    }
}

/// Makes an upgraded cluster store times and authors. Builds of 0.1.0 before format 5 cannot run it
/// afterwards.
///
/// # Errors
/// [`Error::Unsupported`], and [`Error::Cluster`], which identifies a member that is too old.
pub async fn enable(client: &Client) -> Result<(), Error> {
    let (relay, request) = (Relay::new(client, None), EnableRequest {}.encode_to_vec());
    decode::<EnableResponse>(relay.write(ENABLE, &request).await).map(drop)
}

/// The client for reads of this consistency. By default, a member without a leader refuses every
/// call.
pub(crate) fn for_reads(client: &Client, serializable: bool) -> Client {
    let options = client.call_options();
    client.with_options(CallOptions {
        requires_leader: options.requires_leader && !serializable,
        ..options
    })
}

pub(crate) async fn changes(
    client: &Client,
    request: &ChangesRequest,
) -> Result<ChangesResponse, Error> {
    read(client, CHANGES, request).await
}

async fn read<A: Message + Default>(
    client: &Client,
    method: &'static str,
    request: &impl Message,
) -> Result<A, Error> {
    let (relay, request) = (Relay::new(client, None), request.encode_to_vec());
    decode(relay.read(method, &request).await)
}

fn decode<A: Message + Default>(response: keystead_client::Result<Bytes>) -> Result<A, Error> {
    match response {
        Err(error) if error.kind == Kind::Unimplemented => Err(Error::Unsupported),
        response => Ok(A::decode(response?)?),
    }
}
