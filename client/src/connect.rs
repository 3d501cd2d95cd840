//! Creates clients.

use std::path::Path;

use crate::background::Executor;
use crate::client::Client;
use crate::config::options::ConnectOptions;
use crate::config::profile::{self, LiveProfile};
use crate::config::settings::{Extras, Settings};
use crate::types::error::Result;

impl Client {
    /// Connects to a randomly chosen endpoint, so that many clients spread over the members.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid. `Unavailable`: no endpoint could be reached.
    pub async fn connect(options: ConnectOptions) -> Result<Client> {
        Client::builder(options).connect().await
    }

    /// Creates a client without connecting; the first call connects. It needs no runtime, so it
    /// suits a `static`.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid, or there is none.
    pub fn lazy(options: ConnectOptions) -> Result<Client> {
        Client::builder(options).lazy()
    }

    /// Prepares a client with these options.
    pub fn builder(options: ConnectOptions) -> ClientBuilder {
        ClientBuilder {
            options,
            extras: Extras::default(),
        }
    }

    /// Prepares another client with the settings that this one was created with.
    #[doc(hidden)]
    pub fn to_builder(&self) -> ClientBuilder {
        ClientBuilder {
            options: self.settings().to_options(),
            extras: self.settings().extras.clone(),
        }
    }

    /// The options of this client, with the endpoints and credentials that its profile has now.
    #[doc(hidden)]
    pub fn current_options(&self) -> ConnectOptions {
        let mut options = self.settings().to_options();
        if self.settings().extras.profile.is_some() {
            self.channel().update_from_profile(&mut options);
        }
        options
    }
}

/// Creates a [`Client`]. Most applications begin with [`ClientBuilder::from_env`].
///
/// Certificates from memory, such as those of a secret manager, take precedence over the files in
/// [`Tls`](crate::Tls). Unlike those, they cannot be replaced while the client runs.
///
/// ```no_run
/// # use keystead_client::{Client, ConnectOptions, Result};
/// # async fn connect(ca: &str, certificate: &str, key: &str) -> Result<Client> {
/// Client::builder(ConnectOptions::new(["https://10.0.0.1:2379"]))
///     .ca_pem(ca)
///     .identity_pem(certificate, key)
///     .connect()
///     .await
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `connect` or `lazy` is called"]
pub struct ClientBuilder {
    options: ConnectOptions,
    extras: Extras,
}

impl ClientBuilder {
    /// Uses a profile: a directory that `keystead init` or `keystead cert user` wrote. The client
    /// reads it again for every connection and login, so it follows new endpoints, certificates and
    /// passwords.
    ///
    /// ```no_run
    /// # async fn connect() -> keystead_client::Result<keystead_client::Client> {
    /// keystead_client::ClientBuilder::from_profile("/etc/worker/keystead")?
    ///     .configure(|options| options.namespace = "worker/".into())
    ///     .connect()
    ///     .await
    /// # }
    /// ```
    ///
    /// # Errors
    /// `InvalidArgument`: the directory cannot be read, or lacks a file.
    pub fn from_profile(dir: impl AsRef<Path>) -> Result<ClientBuilder> {
        Client::builder(ConnectOptions::from_profile(&dir)?).follow_profile(dir)
    }

    /// Uses [the environment variables](ConnectOptions::from_env), and
    /// [follows](ClientBuilder::from_profile) the profile in `KEYSTEAD_PROFILE`.
    ///
    /// # Errors
    /// `InvalidArgument`: the profile or the file with the password cannot be read.
    pub fn from_env() -> Result<ClientBuilder> {
        let builder = Client::builder(ConnectOptions::try_from_env()?);
        match profile::from_env() {
            Some(dir) => builder.follow_profile(dir),
            None => Ok(builder),
        }
    }

    /// Changes the options. Changed endpoints or credentials no longer follow the profile.
    pub fn configure(mut self, change: impl FnOnce(&mut ConnectOptions)) -> ClientBuilder {
        let before = self.options.clone();
        change(&mut self.options);
        if self.options.endpoints != before.endpoints {
            self.extras.profile = self.extras.profile.map(LiveProfile::without_endpoints);
        }
        if self.options.credentials != before.credentials {
            self.extras.profile = self.extras.profile.map(LiveProfile::without_login);
        }
        #[cfg(feature = "tls")]
        if self.options.tls != before.tls {
            self.extras.connector = Default::default();
        }
        self
    }

    /// Follows the profile's endpoints and credentials, unless the options have other ones.
    ///
    /// # Errors
    /// See [`ClientBuilder::from_profile`].
    #[doc(hidden)]
    pub fn follow_profile(mut self, dir: impl AsRef<Path>) -> Result<ClientBuilder> {
        let options = &self.options;
        let login = options.credentials.clone().map(|it| (it.user, it.password));
        self.extras.profile = Some(LiveProfile::new(dir.as_ref(), &options.endpoints, login)?);
        Ok(self)
    }

    /// Keeps the endpoints of the options, because the user has chosen them.
    #[doc(hidden)]
    pub fn ignore_profile_endpoints(mut self) -> ClientBuilder {
        self.extras.profile = self.extras.profile.map(LiveProfile::without_endpoints);
        self
    }

    /// Like [`Client::at`].
    #[doc(hidden)]
    pub fn at(self, endpoint: String) -> ClientBuilder {
        self.among(vec![endpoint])
    }

    /// Uses only `endpoints`, whatever the member list and the profile say.
    pub(crate) fn among(mut self, endpoints: Vec<String>) -> ClientBuilder {
        self.options.endpoints = endpoints;
        self.options.sync_interval = None;
        self.ignore_profile_endpoints()
    }

    /// The options that it was created with.
    #[doc(hidden)]
    pub fn options(&self) -> &ConnectOptions {
        &self.options
    }

    /// Trusts these certificate authorities.
    #[cfg(feature = "tls")]
    pub fn ca_pem(mut self, certificates: impl AsRef<[u8]>) -> ClientBuilder {
        self.extras.pem.ca = Some(certificates.as_ref().to_vec());
        self
    }

    /// Authenticates with this certificate, followed by any intermediate certificates, and its
    /// private key.
    #[cfg(feature = "tls")]
    pub fn identity_pem(
        mut self,
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
    ) -> ClientBuilder {
        self.extras.pem.identity = Some((certificate.as_ref().to_vec(), key.as_ref().to_vec()));
        self
    }

    /// Whether a client with a session keeps a spare connection to a second member, as it does by
    /// default. Turn it off for a proxy with a connection limit. A failover then needs a handshake.
    pub fn spare_connection(mut self, is_kept: bool) -> ClientBuilder {
        self.extras.has_no_spare = !is_kept;
        self
    }

    /// Runs the background tasks on the I/O thread of the bindings.
    #[doc(hidden)]
    pub fn executor(mut self, executor: Executor) -> ClientBuilder {
        self.extras.executor = Some(executor);
        self
    }

    /// Like [`Client::connect`].
    ///
    /// # Errors
    /// See [`ClientBuilder::lazy`]. `Unavailable`: no endpoint could be reached.
    pub async fn connect(self) -> Result<Client> {
        let client = self.lazy()?;
        client.ready().await?;
        Ok(client)
    }

    /// Like [`Client::lazy`].
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint, a certificate or the key is not valid.
    pub fn lazy(self) -> Result<Client> {
        if self.options.endpoints.is_empty() {
            // `ConnectOptions::from_env` cannot report a profile that is unusable.
            ConnectOptions::try_from_env()?;
        }
        Client::new(Settings::new(self.options, self.extras))
    }
}
