//! The options of a client and of its calls: plain structs with all defaults in one place.
//!
//! Applications construct them, so they cannot get new fields. A new option is a method of
//! `ClientBuilder`.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;

use crate::config::endpoints::split_endpoints;
use crate::config::profile::{self, Profile};
use crate::config::telemetry::TelemetrySink;
use crate::text_file;
use crate::types::error::{Error, Result};

/// The options of a client. All fields except the endpoints have defaults that suit production.
///
/// ```
/// # use keystead_client::ConnectOptions;
/// # use std::time::Duration;
/// let options = ConnectOptions {
///     dial_timeout: Duration::from_secs(1),
///     ..ConnectOptions::new(["http://10.0.0.1:2379", "http://10.0.0.2:2379", "unix:///run/etcd.sock"])
/// };
/// ```
///
/// With the feature `serde`, the options can be part of a configuration file. Missing fields have
/// their defaults, and durations are texts such as `"1500ms"`. Serializing writes the password and
/// omits `telemetry`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default, deny_unknown_fields))]
#[expect(clippy::exhaustive_structs)]
pub struct ConnectOptions {
    /// The endpoints: `https://host:port`, `http://host:port`, `host:port` (http), `:port` (on this
    /// host) or `unix:///path`. `srv://domain` stands for the DNS SRV records
    /// `_etcd-client-ssl._tcp.domain` (https) and `_etcd-client._tcp.domain` (http).
    /// `srv://domain/name` stands for `_etcd-client-ssl-name` and `_etcd-client-name` there, like
    /// `--discovery-srv` and `--discovery-srv-name` of etcdctl. All names are resolved again for
    /// every new connection; while DNS does not respond, their last addresses are used.
    pub endpoints: Vec<String>,
    /// The DNS servers for `srv://` endpoints; empty for those of the system.
    pub nameservers: Vec<SocketAddr>,
    /// How often the client replaces `endpoints` with the client URLs from the member list,
    /// beginning with the first call; `None` for never. A list without URLs changes nothing, and if
    /// all listed endpoints fail, the configured ones are tried too.
    #[cfg_attr(feature = "serde", serde(with = "crate::config::option_text"))]
    pub sync_interval: Option<Duration>,
    /// The TLS settings for https endpoints.
    pub tls: Tls,
    /// The user and password; `None` when authentication is disabled. The first call requests a
    /// token, which is renewed whenever a server rejects it.
    pub credentials: Option<Credentials>,
    /// A prefix that is added to all keys in requests and removed from keys in responses.
    #[cfg_attr(feature = "serde", serde(with = "crate::config::option_text"))]
    pub namespace: Bytes,
    /// The default options for calls.
    pub call: CallOptions,
    /// How long an endpoint may take to accept a connection and send its first data, before it
    /// counts as unreachable. With the default of two seconds, the slow attempt continues for a
    /// minute alongside later ones. Any other timeout ends it, and includes the lookup of the host.
    /// See also [`ConnectOptions::set_dial_timeout`].
    #[cfg_attr(feature = "serde", serde(with = "crate::config::option_text"))]
    pub dial_timeout: Duration,
    /// The minimum time between pings on a connection that is in use but silent. etcd closes
    /// connections that ping more often than every five seconds.
    #[cfg_attr(feature = "serde", serde(with = "crate::config::option_text"))]
    pub keepalive_interval: Duration,
    /// How long to wait for any data after a ping before the connection is closed.
    #[cfg_attr(feature = "serde", serde(with = "crate::config::option_text"))]
    pub keepalive_timeout: Duration,
    /// Whether calls wait, until their deadline, for a server that does not run yet. Otherwise they
    /// fail at once if all endpoints refuse the first connection. After that, the client always
    /// waits for servers to return.
    pub wait_for_server: bool,
    /// The name of this application, which its locks, registrations and jobs show to other clients.
    /// By default it is the name of the executable file.
    pub program: String,
    /// Receives telemetry events.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub telemetry: Option<TelemetrySink>,
}

pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const DEADLINE: Duration = Duration::from_secs(10);

/// The endpoint of a member that runs on this machine with its default flags.
const LOCAL_MEMBER: &str = "http://127.0.0.1:2379";

/// The options for a member on this machine, at `http://127.0.0.1:2379`.
impl Default for ConnectOptions {
    fn default() -> ConnectOptions {
        ConnectOptions::new([LOCAL_MEMBER])
    }
}

impl ConnectOptions {
    /// The default options with these endpoints. Each text may name several, separated by commas,
    /// with surrounding spaces and quotes.
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> ConnectOptions {
        ConnectOptions {
            endpoints: endpoints
                .into_iter()
                .flat_map(|text| split_endpoints(&text.into()))
                .collect(),
            nameservers: Vec::new(),
            sync_interval: None,
            tls: Tls::default(),
            credentials: None,
            namespace: Bytes::new(),
            call: CallOptions::default(),
            dial_timeout: DIAL_TIMEOUT,
            // With the timeout and the driver's tick this stays below ten seconds, the limit for
            // detecting a dead connection.
            keepalive_interval: Duration::from_secs(6),
            keepalive_timeout: Duration::from_secs(3),
            wait_for_server: true,
            program: program(),
            telemetry: None,
        }
    }

    /// The default options with the endpoints and certificates of a profile: a directory that
    /// `keystead init` or `keystead cert user` wrote. The endpoints and a password are read now,
    /// and the certificates for every new connection. To follow the whole profile, use
    /// [`ClientBuilder::from_profile`](crate::ClientBuilder::from_profile).
    ///
    /// # Errors
    /// `InvalidArgument`: the directory cannot be read, or lacks a file.
    pub fn from_profile(dir: impl AsRef<Path>) -> Result<ConnectOptions> {
        let profile = Profile::read(dir.as_ref())?;
        let identity = profile.identity;
        Ok(ConnectOptions {
            tls: Tls {
                ca: profile.authority,
                identity: identity.map(|(certificate, key)| Identity { certificate, key }),
                ..Tls::default()
            },
            credentials: profile
                .login
                .map(|(user, password)| Credentials::new(user, password)),
            ..ConnectOptions::new(profile.endpoints)
        })
    }

    /// The default options with the settings of environment variables. `KEYSTEAD_PROFILE` names
    /// [a profile](ConnectOptions::from_profile), and etcdctl's environment variables replace its
    /// parts. `ETCDCTL_ENDPOINTS` holds endpoints separated by commas; the default is
    /// `http://127.0.0.1:2379`. `ETCDCTL_CACERT`, `ETCDCTL_CERT` and `ETCDCTL_KEY` are TLS files.
    /// `ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true` disables the verification of server certificates.
    /// `ETCDCTL_USER` is the user, or `user:password` when `ETCDCTL_PASSWORD` is not set.
    /// `ETCDCTL_PASSWORD_FILE` is a file with the password, and takes precedence. To follow changes
    /// of the profile, use [`ClientBuilder::from_env`](crate::ClientBuilder::from_env).
    ///
    /// If the profile or that file cannot be used, the options have no endpoints, and creating a
    /// client fails with the reason.
    pub fn from_env() -> ConnectOptions {
        ConnectOptions::try_from_env().unwrap_or_else(|_| ConnectOptions::new(Vec::<String>::new()))
    }

    /// Like [`ConnectOptions::from_env`], but fails at once.
    ///
    /// # Errors
    /// `InvalidArgument`: the profile or the file with the password cannot be read.
    pub fn try_from_env() -> Result<ConnectOptions> {
        let set = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let base = match profile::from_env() {
            Some(dir) => ConnectOptions::from_profile(dir)?,
            None => ConnectOptions::default(),
        };
        let endpoints = set("ETCDCTL_ENDPOINTS").map_or(base.endpoints, |text| vec![text]);
        let password = match set("ETCDCTL_PASSWORD_FILE") {
            // The value is not quoted, because it may be the password itself.
            Some(file) => Some(text_file::read_secret(Path::new(&file)).map_err(|error| {
                Error::invalid(format!(
                    "cannot read the file of ETCDCTL_PASSWORD_FILE: {error}"
                ))
            })?),
            None => set("ETCDCTL_PASSWORD"),
        };
        let credentials = set("ETCDCTL_USER").map(|user| match password {
            Some(password) => Credentials::new(user, password),
            None => {
                let (user, password) = user.split_once(':').unwrap_or((&user, ""));
                Credentials::new(user, password)
            }
        });
        let identity = set("ETCDCTL_CERT").zip(set("ETCDCTL_KEY"));
        let identity = identity.map(|(certificate, key)| Identity {
            certificate: certificate.into(),
            key: key.into(),
        });
        Ok(ConnectOptions {
            tls: Tls {
                ca: set("ETCDCTL_CACERT").map(PathBuf::from).or(base.tls.ca),
                identity: identity.or(base.tls.identity),
                server_name: None,
                dangerously_skip_verify: set("ETCDCTL_INSECURE_SKIP_TLS_VERIFY")
                    .is_some_and(|word| is_true(&word)),
            },
            credentials: credentials.or(base.credentials),
            ..ConnectOptions::new(endpoints)
        })
    }
}

/// The name of the executable file, as the caller of the application wrote it.
fn program() -> String {
    let path = std::env::args_os().next().map(PathBuf::from);
    let name = path.as_deref().and_then(Path::file_name);
    name.unwrap_or_default().to_string_lossy().into_owned()
}

/// Accepts the spellings of Go's `ParseBool`, like etcdctl.
fn is_true(word: &str) -> bool {
    matches!(word, "1" | "t" | "T" | "true" | "TRUE" | "True")
}

/// TLS settings for https endpoints. The PEM files are read again for every new connection; if that
/// fails, the last valid ones are used. For certificates in memory, see
/// [`ClientBuilder`](crate::ClientBuilder).
///
/// ```
/// # use keystead_client::{ConnectOptions, Tls};
/// let options = ConnectOptions {
///     tls: Tls { ca: Some("/etc/etcd/ca.pem".into()), ..Tls::default() },
///     ..ConnectOptions::new(["https://10.0.0.1:2379"])
/// };
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default, deny_unknown_fields))]
#[expect(clippy::exhaustive_structs)]
pub struct Tls {
    /// The certificate authorities for server certificates; `None` for those of the system.
    pub ca: Option<PathBuf>,
    /// The client's own certificate, for servers that require one.
    pub identity: Option<Identity>,
    /// The name expected in the server's certificate; `None` for the endpoint's host.
    pub server_name: Option<String>,
    /// Accepts any server certificate and ignores `ca`. An attacker in the network can then read
    /// and change all data, including the password. Use it only for experiments.
    pub dangerously_skip_verify: bool,
}

/// A client certificate and its private key.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(deny_unknown_fields))]
#[expect(clippy::exhaustive_structs)]
pub struct Identity {
    /// The PEM file with the certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The PEM file with the private key.
    pub key: PathBuf,
}

/// Hides a key that was given in the place of its file.
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |file: &Path| keystead_tls::redact(&file.to_string_lossy());
        f.debug_struct("Identity")
            .field("certificate", &shown(&self.certificate))
            .field("key", &shown(&self.key))
            .finish()
    }
}

/// Certificates in memory, which replace the files of [`Tls`].
#[derive(Clone, Default)]
pub(crate) struct Pem {
    pub ca: Option<Vec<u8>>,
    /// The certificate and its private key.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl Pem {
    pub(crate) fn is_empty(&self) -> bool {
        self.ca.is_none() && self.identity.is_none()
    }
}

debug_fields!(Pem, |it| has_ca: it.ca.is_some(), has_identity: it.identity.is_some());

/// A user and a password.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(deny_unknown_fields))]
#[expect(clippy::exhaustive_structs)]
pub struct Credentials {
    /// The user.
    pub user: String,
    /// The password. It is sent unencrypted unless the connection uses TLS.
    pub password: String,
}

impl Credentials {
    /// A user and a password.
    pub fn new(user: impl Into<String>, password: impl Into<String>) -> Credentials {
        Credentials {
            user: user.into(),
            password: password.into(),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// Options for calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default, deny_unknown_fields))]
#[expect(clippy::exhaustive_structs)]
pub struct CallOptions {
    /// The time limit for a call, including retries and waits. The default of ten seconds exceeds
    /// etcd's own limit of seven seconds, so that etcd's error arrives first.
    ///
    /// With that default, work of any size may take as long as bytes keep arriving: a listing, a
    /// scan's page, a cache's first load, a redrive, and the start or end of maintenance.
    /// See also [`CallOptions::set_deadline`].
    #[cfg_attr(feature = "serde", serde(with = "crate::config::option_text"))]
    pub deadline: Duration,
    /// Let a member without a leader refuse the call immediately instead of waiting for a leader.
    /// Applies to streams too, but not to serializable reads, which need no leader.
    pub requires_leader: bool,
}

impl Default for CallOptions {
    fn default() -> CallOptions {
        CallOptions {
            deadline: DEADLINE,
            requires_leader: true,
        }
    }
}
