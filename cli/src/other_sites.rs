//! The connection to the clusters in a member's `--standby-of`, for `serve` and `recover`.

use keystead_client::{ConnectOptions, Credentials, Identity, Tls, split_endpoints};
use keystead_config::StandbySource;
use keystead_server::tls::KeyPair;

use crate::context::address;

/// The options of a standby's connection to its source.
pub fn connect_options(source: StandbySource) -> ConnectOptions {
    let StandbySource {
        endpoints,
        ca,
        identity,
        credentials,
    } = source;
    let tls = Tls {
        ca,
        identity: identity.map(|KeyPair { certificate, key }| Identity { certificate, key }),
        ..Tls::default()
    };
    // As on the command line, TLS files also encrypt the endpoints that have no scheme.
    let encrypted = tls != Tls::default();
    let endpoints = split_endpoints(&endpoints).into_iter();
    ConnectOptions {
        tls,
        credentials: credentials.map(|(user, password)| Credentials::new(user, password)),
        ..ConnectOptions::new(endpoints.map(|name| address(&name, encrypted)))
    }
}
