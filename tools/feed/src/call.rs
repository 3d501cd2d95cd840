//! Sends a read-only call that bypasses the client's namespace.

use keystead_client::relay::Relay;
use keystead_client::{Code, Error, Kind, Outcome};
use prost::Message;

pub(crate) async fn read<A: Message + Default>(
    relay: &Relay,
    path: &'static str,
    request: impl Message,
) -> Result<A, Error> {
    let response = relay.read(path, &request.encode_to_vec()).await?;
    A::decode(response).map_err(|error| Error {
        kind: Kind::Internal,
        code: Code::Internal,
        message: format!("the response to {path} is malformed: {error}"),
        outcome: Outcome::NotApplied,
        retryable: false,
        endpoint: String::new(),
    })
}
