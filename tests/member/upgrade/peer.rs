//! Plays a member of another release on the peer port.

use keystead_proto::peer::{
    ConnectionPurpose, Hello, PeerRequest, PeerResponse, Welcome, peer_request, peer_response,
};
use prost::Message;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// A connection between members.
pub struct Peer(pub TcpStream);

impl Peer {
    /// Connects for calls. `hello` says as which member.
    pub async fn dial(peer_url: &str, hello: Hello) -> (Peer, Welcome) {
        let socket = TcpStream::connect(peer_url.trim_start_matches("http://")).await;
        let mut peer = Peer(socket.expect("the peer port listens"));
        let hello = Hello {
            version: 1,
            purpose: ConnectionPurpose::Calls.into(),
            ..hello
        };
        peer.send(&hello).await;
        let welcome = peer.receive().await.expect("a welcome");
        (peer, welcome)
    }

    pub async fn call(&mut self, body: peer_request::Body) -> peer_response::Body {
        let body = Some(body);
        self.send(&PeerRequest { id: 1, body }).await;
        let response: PeerResponse = self.receive().await.expect("a response");
        response.body.expect("a known response")
    }

    /// Does nothing if the other side has closed the connection.
    pub async fn send(&mut self, message: &impl Message) {
        let body = message.encode_to_vec();
        let head = [body.len() as u32, crc32c::crc32c(&body)].map(u32::to_le_bytes);
        self.0.write_all(&[head.concat(), body].concat()).await.ok();
    }

    /// Returns `None` if the other side has closed the connection.
    pub async fn receive<M: Message + Default>(&mut self) -> Option<M> {
        let mut body = vec![0; self.0.read_u32_le().await.ok()? as usize];
        let _checksum = self.0.read_u32_le().await.ok()?;
        self.0.read_exact(&mut body).await.ok()?;
        Some(M::decode(&body[..]).expect("a valid message"))
    }
}
