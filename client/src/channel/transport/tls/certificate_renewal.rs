//! Notices that the client certificate of a connection has been replaced. Members report the
//! certificate of an open connection until it closes, so the client then moves to a new one.
//!
//! A trial handshake comes first, so that a wrong file never costs a connection that works.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use keystead_tls::{Connector, Validity};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::certificate_expiry::left_secs;
use super::single_writes::SingleWrites;

/// The longest time between two looks at the files, which spreads the handshakes of many clients.
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// The shortest, for a certificate that is about to expire.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// HTTP/2's preface and an empty SETTINGS frame.
const GREETING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// How a connection was made.
pub(super) struct Handshake {
    pub connector: Arc<Connector>,
    pub certificate: Validity,
    pub host: String,
    pub server: SocketAddr,
}

impl Handshake {
    /// Waits until the files have another certificate, and the same server accepts it.
    pub(super) async fn outdated(&self) {
        loop {
            sleep(self.pause()).await;
            if current_certificate(&self.connector)
                .await
                .is_none_or(|it| it == self.certificate)
            {
                continue;
            }
            match timeout(MAX_PAUSE, self.repeat()).await {
                Ok(Ok(())) => return,
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot connect with the changed client certificate; keeping the current connection");
                    sleep(MAX_PAUSE).await;
                }
                Err(_) => {}
            }
        }
    }

    fn pause(&self) -> Duration {
        let left_secs = left_secs(&self.certificate, SystemTime::now()).unsigned_abs();
        let longest = Duration::from_secs(left_secs / 100).clamp(MIN_PAUSE, MAX_PAUSE);
        longest.mul_f64(1.0 - fastrand::f64() / 2.0)
    }

    /// In TLS 1.3, only the server's first data shows that it has accepted the certificate.
    async fn repeat(&self) -> io::Result<()> {
        let socket = SingleWrites::new(TcpStream::connect(self.server).await?, JoinSet::new());
        let mut stream = self.connector.connect(&self.host, socket).await?;
        stream.write_all(GREETING).await?;
        stream.flush().await?;
        stream.read_u8().await?;
        let _ = stream.shutdown().await;
        Ok(())
    }
}

/// The certificate of the next handshake.
pub(super) async fn current_certificate(connector: &Arc<Connector>) -> Option<Validity> {
    let connector = connector.clone();
    spawn_blocking(move || connector.own_validity())
        .await
        .ok()?
}
