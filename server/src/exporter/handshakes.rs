//! Metrics for the clients that wait for a TLS handshake.

use keystead_metrics::Families;

use crate::net::HandshakeQueue;

pub(super) fn collect(queue: &HandshakeQueue, families: &mut Families) {
    families.gauge(
        "keystead_tls_handshakes_waiting",
        "New client connections that wait for their TLS handshake.",
        queue.waiting() as f64,
    );
    families.counter(
        "keystead_tls_handshakes_delayed_total",
        "Client connections that waited for more than a second for their TLS handshake.",
        queue.delayed.get(),
    );
}
