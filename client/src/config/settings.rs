//! What a client was created with. `compat.rs` derives it from the public options.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use crate::background::Executor;
use crate::config::options::{CallOptions, Credentials, DIAL_TIMEOUT, Pem, Tls};
use crate::config::profile::LiveProfile;
use crate::config::telemetry::Sink;

/// How long a dial runs on after the default timeout. A throttled member may need that for the
/// handshakes of all clients.
const SLOW_DIAL_LIMIT: Duration = Duration::from_secs(60);

/// [`ConnectOptions`](crate::ConnectOptions) describes the fields with the same names.
pub(crate) struct Settings {
    pub endpoints: Vec<String>,
    pub nameservers: Vec<SocketAddr>,
    pub sync_interval: Option<Duration>,
    pub tls: Tls,
    pub login: Option<Login>,
    pub namespace: Bytes,
    pub call: CallOptions,
    pub bulk_deadline: BulkDeadline,
    pub dial: DialTimeout,
    pub keepalive_interval: Duration,
    pub keepalive_timeout: Duration,
    pub wait_for_server: bool,
    pub program: String,
    pub telemetry: Sink,
    pub extras: Extras,
}

/// The settings that only the builder has.
#[derive(Clone, Debug, Default)]
pub(crate) struct Extras {
    pub pem: Pem,
    /// What was read from the files of [`Settings::tls`].
    #[cfg(feature = "tls")]
    pub connector: super::inherited::Inherited<std::sync::Arc<keystead_tls::Connector>>,
    pub profile: Option<LiveProfile>,
    pub executor: Option<Executor>,
    pub has_no_spare: bool,
}

/// How calls identify their user, unless the client certificate does.
#[derive(Clone)]
pub(crate) enum Login {
    Password(Credentials),
    /// Sent as it is, and never renewed.
    Token(String),
}

/// What the deadline limits in work of any size, such as a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BulkDeadline {
    Silence,
    WholeCall,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DialTimeout {
    Default,
    Chosen(Duration),
}

impl DialTimeout {
    /// When a dial counts as failed.
    pub(crate) fn timeout(self) -> Duration {
        match self {
            DialTimeout::Default => DIAL_TIMEOUT,
            DialTimeout::Chosen(timeout) => timeout,
        }
    }

    /// When a dial is given up.
    pub(crate) fn limit(self) -> Duration {
        match self {
            DialTimeout::Default if !failpoint!(AbandonSlowDial) => SLOW_DIAL_LIMIT,
            _ => self.timeout(),
        }
    }
}
