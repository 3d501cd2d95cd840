//! DNS over UDP, with hickory's server. It reads no datagram while responses wait, so the socket's
//! buffer is the queue.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use hickory_server::Server;
use hickory_server::net::runtime::Time;
use hickory_server::proto::op::{Header, HeaderCounts};
use hickory_server::server::{Request, RequestHandler, ResponseHandler, ResponseInfo};
use socket2::SockRef;
use tokio::net::UdpSocket;

use super::responder::Responder;

/// Room for some thousand queries in a burst; the usual default holds 256. The system may grant
/// less.
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;

pub(crate) async fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(address).await?;
    // Linux grants less than it is asked for, but macOS may refuse.
    if let Err(error) = SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES) {
        tracing::debug!(%error, "could not enlarge the receive buffer");
    }
    Ok(socket)
}

/// Answers queries until the socket fails.
pub(crate) async fn serve(socket: UdpSocket, responder: Arc<Responder>) -> io::Error {
    let mut server = Server::new(Handler(responder));
    server.register_socket(socket);
    match server.block_until_done().await {
        Ok(()) => io::ErrorKind::NotConnected.into(),
        Err(error) => io::Error::other(error),
    }
}

struct Handler(Arc<Responder>);

#[async_trait::async_trait]
impl RequestHandler for Handler {
    async fn handle_request<R: ResponseHandler, T: Time>(
        &self,
        request: &Request,
        mut client: R,
    ) -> ResponseInfo {
        let response = self.0.respond(request);
        match client.send_response(response.message(request)).await {
            Ok(sent) => {
                self.0.count(request, &sent);
                sent
            }
            Err(error) => {
                tracing::warn!(%error, client = %request.src(), "cannot send a DNS response");
                ResponseInfo::from(Header {
                    metadata: response.metadata,
                    counts: HeaderCounts::default(),
                })
            }
        }
    }
}
