//! The options of a new client, as every language offers them: each may be missing.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use keystead_client::bytes::Bytes;
use keystead_client::{
    CallOptions, Client, ClientBuilder, ConnectOptions, Credentials, Identity, Tls, profile,
};

use crate::refused::Refused;

/// What an application says about its connection. The rest has the client's defaults, or the values
/// of the `ETCDCTL_*` variables. It has no `Debug`, which would show the password.
#[derive(Clone, Default)]
#[allow(
    missing_docs,
    reason = "they are the fields of ConnectOptions, CallOptions and Tls"
)]
pub struct Connect {
    /// Without it, a member on this machine.
    pub endpoints: Option<Vec<String>>,
    /// Takes what is missing here from `KEYSTEAD_PROFILE` and the variables that etcdctl reads.
    pub from_env: bool,
    /// A directory with endpoints and certificates, for what is missing here. With it, no variable
    /// is read.
    pub profile: Option<PathBuf>,
    pub user: Option<String>,
    pub password: Option<String>,
    pub ca: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub server_name: Option<String>,
    pub insecure_skip_verify: Option<bool>,
    pub namespace: Option<Bytes>,
    pub deadline: Option<Duration>,
    pub requires_leader: Option<bool>,
    pub dial_timeout: Option<Duration>,
    pub sync_interval: Option<Duration>,
    /// Addresses such as `10.0.0.2:53`.
    pub nameservers: Vec<String>,
    /// See [`ClientBuilder::spare_connection`].
    pub spare_connection: Option<bool>,
}

impl Connect {
    /// Checks the options. `program` replaces the name of the executable file.
    ///
    /// # Errors
    /// An option is wrong, or one of a pair is missing.
    pub fn builder(self, program: Option<String>) -> Result<ClientBuilder, Refused> {
        let from_env = profile::from_env().filter(|_| self.from_env);
        let directory = self.profile.clone().or(from_env);
        let has_endpoints = self
            .endpoints
            .as_ref()
            .is_some_and(|it| it.iter().any(|it| !it.is_empty()));

        let keeps_spare = self.spare_connection.unwrap_or(true);
        let mut options = self.options()?;
        options.program = program.unwrap_or(options.program);
        let mut builder = Client::builder(options).spare_connection(keeps_spare);
        if let Some(directory) = directory {
            builder = builder
                .follow_profile(directory)
                .map_err(|error| Refused::Value(error.message))?;
        }
        Ok(match has_endpoints {
            true => builder.ignore_profile_endpoints(),
            false => builder,
        })
    }

    fn options(self) -> Result<ConnectOptions, Refused> {
        let mut options = known(self.endpoints, self.profile, self.from_env)?;
        options.credentials = match (self.user, self.password) {
            (Some(user), Some(password)) => Some(Credentials::new(user, password)),
            (None, None) => options.credentials,
            _ => {
                return Err(Refused::Combination(
                    "user and password must be given together",
                ));
            }
        };
        options.tls = Tls {
            ca: self.ca.or(options.tls.ca),
            identity: identity(self.cert, self.key)?.or(options.tls.identity),
            server_name: self.server_name.or(options.tls.server_name),
            dangerously_skip_verify: self
                .insecure_skip_verify
                .unwrap_or(options.tls.dangerously_skip_verify),
        };
        options.namespace = self.namespace.unwrap_or(options.namespace);
        options.call = call_options(options.call, self.deadline, self.requires_leader)?;
        if let Some(limit) = self.dial_timeout {
            options.set_dial_timeout(above_zero(limit, "dial_timeout")?);
        }
        if let Some(interval) = self.sync_interval {
            options.sync_interval = Some(above_zero(interval, "sync_interval")?);
        }
        for name in self.nameservers {
            options.nameservers.push(nameserver(&name)?);
        }
        Ok(options)
    }
}

/// Call options with some of them changed.
///
/// # Errors
/// The deadline is zero.
pub fn call_options(
    mut options: CallOptions,
    deadline: Option<Duration>,
    requires_leader: Option<bool>,
) -> Result<CallOptions, Refused> {
    if let Some(deadline) = deadline {
        options.set_deadline(above_zero(deadline, "deadline")?);
    }
    options.requires_leader = requires_leader.unwrap_or(options.requires_leader);
    Ok(options)
}

/// A client's certificate, if both of its files are given.
pub(crate) fn identity(
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
) -> Result<Option<Identity>, Refused> {
    match (cert, key) {
        (Some(certificate), Some(key)) => Ok(Some(Identity { certificate, key })),
        (None, None) => Ok(None),
        _ => Err(Refused::Combination("cert and key must be given together")),
    }
}

fn known(
    endpoints: Option<Vec<String>>,
    profile: Option<PathBuf>,
    from_env: bool,
) -> Result<ConnectOptions, Refused> {
    let options = match &profile {
        Some(directory) => ConnectOptions::from_profile(directory),
        None if from_env => ConnectOptions::try_from_env(),
        None => Ok(ConnectOptions::default()),
    };
    let mut options = options.map_err(|error| Refused::Value(error.message))?;
    let given = endpoints.map(|endpoints| ConnectOptions::new(endpoints).endpoints);
    // C++ and Kotlin have only an empty list to leave the endpoints to a profile.
    if let Some(given) = given.filter(|given| !given.is_empty() || profile.is_none()) {
        options.endpoints = given;
    }
    if options.endpoints.is_empty() {
        return Err(Refused::Value("a client needs an endpoint".into()));
    }
    Ok(options)
}

fn nameserver(name: &str) -> Result<SocketAddr, Refused> {
    let refused = |_| {
        Refused::Value(format!(
            "{name:?} is not the address of a name server, such as '10.0.0.2:53'"
        ))
    };
    name.parse().map_err(refused)
}

pub(crate) fn above_zero(length: Duration, name: &str) -> Result<Duration, Refused> {
    if length.is_zero() {
        return Err(Refused::Value(format!("{name} must be greater than zero")));
    }
    Ok(length)
}
