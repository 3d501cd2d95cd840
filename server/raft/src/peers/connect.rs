//! Gets a connection to a member, with its handshake done: by dialling it, or by asking it to dial
//! back.

use std::io;
use std::pin::pin;

use keystead_proto::peer::{ConnectionPurpose, Hello, Welcome};
use keystead_state::Format;
use tokio::time::{sleep, timeout};

use super::Shared;
use super::handshake::{HandshakeError, OTHER_CLUSTER, accepted, exchange, hello};
use super::histories::Conflict;
use super::socket::OpenConnection;

/// Connects to `target`. If the dial fails or takes long, also asks `target` to dial back.
pub(crate) async fn connect(
    shared: &Shared,
    target: u64,
    purpose: ConnectionPurpose,
) -> Result<OpenConnection, HandshakeError> {
    let mut direct = pin!(directly(shared, target, purpose));
    match timeout(shared.timing.election / 4, &mut direct).await {
        // Invalid data is a refused certificate or another protocol, which the operator must
        // correct.
        Ok(Err(HandshakeError::Io(error))) if error.kind() != io::ErrorKind::InvalidData => {
            tokio::select! {
                biased;
                connection = by_dial_back(shared, target, purpose) => connection.ok_or(error.into()),
                // The fault may also have lost the request for a dial back. Once it ends, a direct
                // dial succeeds sooner.
                connection = redial(shared, target, purpose) => Ok(connection),
            }
        }
        Ok(dialled) => dialled,
        Err(_) => tokio::select! {
            dialled = direct => dialled,
            connection = until_dialled_back(shared, target, purpose) => Ok(connection),
        },
    }
}

/// Connects to the first peer URL of `target` at which that member responds.
pub(crate) async fn directly(
    shared: &Shared,
    target: u64,
    purpose: ConnectionPurpose,
) -> Result<OpenConnection, HandshakeError> {
    let mut failed = io::Error::other("the member's peer URLs are not known").into();
    for url in shared.member_state.addresses.of(target) {
        let dialling = async {
            let socket = shared.dialler.connect(&url).await?;
            greet(shared, target, purpose, OpenConnection::over(socket)).await
        };
        match dialling.await {
            Ok(connection) => return Ok(connection),
            Err(error) => failed = error,
        }
    }
    Err(failed)
}

/// Dials `target` until it responds.
async fn redial(shared: &Shared, target: u64, purpose: ConnectionPurpose) -> OpenConnection {
    loop {
        sleep(shared.timing.election / 4).await;
        if let Ok(connection) = directly(shared, target, purpose).await {
            return connection;
        }
    }
}

/// Whether every peer URL of `target` refuses connections. Sends no handshake, which would displace
/// a connection in use.
pub(crate) async fn is_refused(shared: &Shared, target: u64) -> bool {
    let urls = shared.member_state.addresses.of(target);
    for url in &urls {
        let dialled = shared.dialler.connect(url).await;
        if !dialled.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            return false;
        }
    }
    !urls.is_empty()
}

/// Asks for a dial back now, and again whenever `target` connects: the hanging dial may go to the
/// address of its former host.
async fn until_dialled_back(
    shared: &Shared,
    target: u64,
    purpose: ConnectionPurpose,
) -> OpenConnection {
    loop {
        if let Some(connection) = by_dial_back(shared, target, purpose).await {
            return connection;
        }
        shared.inbound.next_arrival(target).await;
    }
}

async fn by_dial_back(
    shared: &Shared,
    target: u64,
    purpose: ConnectionPurpose,
) -> Option<OpenConnection> {
    // A new member learns the peer URLs from its log, and cannot dial before that.
    let has_dialled = !shared.member_state.addresses.of(target).is_empty();
    let connection = tokio::select! {
        biased;
        // The member may have died, and requests for it must not wait until its successor has long
        // been elected.
        () = shared.inbound.all_closed(target) => None,
        connection = shared.dial_backs.request_connection(target, shared.dialler.limit) => connection,
    }?;
    let connection = greet(shared, target, purpose, connection).await.ok()?;
    if has_dialled {
        tracing::warn!(
            peer = format!("{target:016x}"),
            "could not dial a peer, so it dialled back; check its peer URLs and the network"
        );
    }
    Some(connection)
}

async fn greet(
    shared: &Shared,
    target: u64,
    purpose: ConnectionPurpose,
    mut connection: OpenConnection,
) -> Result<OpenConnection, HandshakeError> {
    let OpenConnection { frames, writer } = &mut connection;
    let hello = Hello {
        seen: shared.older_copy_check.seen(target),
        claim: Some(shared.histories.claim(target)),
        ..hello(shared.me, target, purpose)
    };
    let welcome = shared
        .dialler
        .step(exchange(&hello, frames, writer))
        .await?;
    compare_histories(shared, target, &welcome).await?;
    let welcome = accepted(welcome)?;
    shared.older_copy_check.check(target, welcome.seen);
    let newest = Format::numbered(welcome.newest_format);
    let met = shared.agreement.meet(target, newest);
    met.map_err(HandshakeError::Refused)?;
    Ok(connection)
}

/// A listener that refuses the connection sends its claim too, so that the right one of the two
/// members stops.
async fn compare_histories(
    shared: &Shared,
    target: u64,
    welcome: &Welcome,
) -> Result<(), HandshakeError> {
    let histories = &shared.histories;
    let compared = match welcome.claim {
        claim if welcome.removed => histories.check_removal(target, claim),
        None if !welcome.refusal.is_empty() => Ok(()),
        Some(claim) if welcome.refusal.starts_with(OTHER_CLUSTER) => {
            histories.resolve(histories.meet_other_cluster(target, claim));
            Ok(())
        }
        claim => histories.meet(target, claim).await,
    };
    compared.map_err(|conflict| {
        histories.resolve(conflict);
        HandshakeError::Refused(Conflict::REFUSAL.to_owned())
    })
}
