//! Prepares what every command needs: a connected client, the endpoints and the printer. It checks
//! the global options, so commands can rely on them.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::time::Duration;

use keystead_client::bytes::Bytes;
use keystead_client::text_file::read_secret;
use keystead_client::{
    CallOptions, Client, ConnectOptions, Credentials, Identity, Member, Tls, look_up_endpoints,
    split_endpoints,
};
use keystead_config::Defaults;
use tracing_subscriber::filter::LevelFilter;

use crate::command_error::{CommandError, Exit, Result};
use crate::error_output::ErrorOutput;
use crate::global_options::GlobalOptions;
use crate::output::Printer;
use crate::output::response::Response;

/// The default time limit of a command, as in etcdctl.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What every command needs.
pub struct Context {
    /// A client for all endpoints. It connects with its first call.
    pub client: Client,
    /// The options of that client.
    pub options: ConnectOptions,
    /// The endpoints as given by the user, by a profile or by DNS.
    pub endpoints: Vec<String>,
    /// Whether the endpoints come from a profile, which means that the user did not choose a
    /// specific member.
    pub has_profile_endpoints: bool,
    /// Prints results in the chosen format.
    pub printer: Printer,
    /// See [`GlobalOptions::has_format_option`].
    pub has_format_option: bool,
    /// Whose defaults apply, by the name of the program.
    pub defaults: Defaults,
    /// The time limit of a command.
    pub timeout: Duration,
    /// The time limit, if the user set one.
    pub explicit_timeout: Option<Duration>,
    encrypted: bool,
}

impl Context {
    /// Creates the context. Looks up the endpoints in DNS if the options say so.
    ///
    /// # Errors
    /// An option has an invalid value, the password prompt failed, or DNS has no endpoints.
    pub async fn new(globals: GlobalOptions) -> Result<Context> {
        if globals.debug {
            let subscriber = tracing_subscriber::fmt().with_writer(|| ErrorOutput);
            subscriber.with_max_level(LevelFilter::DEBUG).init();
        }
        if globals.max_request_bytes != 0 || globals.max_recv_bytes != 0 {
            let message = "Warning: --max-request-bytes and --max-recv-bytes are ignored: the server's limits apply";
            anstream::eprintln!("{message}");
        }
        let timeout = globals.command_timeout.unwrap_or(TIMEOUT);
        let printer = Printer::new(&globals.write_out, globals.hex)?;
        let mut endpoints = endpoints(&globals).await?;
        let mut files = tls(
            globals.cacert.as_deref(),
            globals.cert.as_deref(),
            globals.key.as_deref(),
        )?;
        let has_profile_endpoints = globals.profile.is_some() && endpoints.is_empty();
        let mut login = login(&globals)?;
        if let Some(directory) = &globals.profile {
            let profile = ConnectOptions::from_profile(directory)?;
            files.ca = files.ca.or(profile.tls.ca);
            files.identity = files.identity.or(profile.tls.identity);
            login = login.or(profile.credentials);
            if has_profile_endpoints {
                endpoints = profile.endpoints;
            }
        }
        let encrypted = !globals.insecure_transport || files != Tls::default();
        let mut call = CallOptions::default();
        call.set_deadline(timeout);
        let options = ConnectOptions {
            tls: Tls {
                dangerously_skip_verify: globals.insecure_skip_tls_verify,
                ..files
            },
            credentials: login,
            call,
            // A script that starts together with a server sets a time limit, and so gets all of it.
            wait_for_server: globals.command_timeout.is_some(),
            keepalive_interval: globals.keepalive_time,
            keepalive_timeout: globals.keepalive_timeout,
            ..dial_options(
                &globals,
                endpoints.iter().map(|name| address(name, encrypted)),
            )
        };
        let client = client(
            options.clone(),
            globals.profile.as_deref(),
            has_profile_endpoints,
        )
        .map_err(|error| CommandError::from(error).exit(Exit::BadConnection))?;
        let client = match globals.command_timeout {
            Some(_) => client,
            None => client.timing_silence(),
        };
        Ok(Context {
            client,
            options,
            endpoints,
            has_profile_endpoints,
            printer,
            has_format_option: globals.has_format_option,
            defaults: globals.defaults,
            timeout,
            explicit_timeout: globals.command_timeout,
            encrypted,
        })
    }

    /// Returns a client that identifies itself as `program`, if given, so that others can see which
    /// application holds a lock.
    ///
    /// # Errors
    /// An endpoint is invalid.
    pub fn client_for(&self, program: Option<&OsString>) -> Result<Client> {
        let name = program.and_then(|program| Path::new(program).file_name());
        let Some(name) = name else {
            return Ok(self.client.clone());
        };
        let program = name.to_string_lossy().into_owned();
        let builder = self.client.to_builder();
        Ok(builder.configure(|it| it.program = program).lazy()?)
    }

    /// Connects, for commands that would otherwise wait for a server indefinitely. Does nothing if
    /// the user set a time limit, because then the server may start later.
    ///
    /// # Errors
    /// `Unavailable`: no endpoint could be reached.
    pub async fn connect(&self) -> keystead_client::Result<()> {
        match self.explicit_timeout {
            None => self.client.ready().await,
            Some(_) => Ok(()),
        }
    }

    /// Prints a result.
    ///
    /// # Errors
    /// See [`Printer::print`].
    pub fn print(&self, response: &Response) -> Result<()> {
        self.printer.print(response)
    }

    /// Creates a client for a single endpoint.
    ///
    /// # Errors
    /// The endpoint is invalid.
    pub fn at(&self, endpoint: &str) -> Result<Client> {
        Ok(self.client.at(address(endpoint, self.encrypted))?)
    }

    /// Returns the endpoints to query one at a time: the given ones, or with `--cluster` those of
    /// all members. It then also returns the members.
    ///
    /// # Errors
    /// The member list could not be read.
    pub async fn each_endpoint(&self, cluster: bool) -> Result<(Vec<String>, Vec<Member>)> {
        if !cluster {
            return Ok((self.endpoints.clone(), Vec::new()));
        }
        let members = self.client.members().await.map_err(|error| {
            CommandError::from(error).map_message(|why| {
                format!("failed to fetch endpoints from etcd cluster member list: {why}")
            })
        })?;
        let urls = members.members.iter().flat_map(|it| it.client_urls.clone());
        Ok((urls.collect(), members.members))
    }
}

/// A client that follows the changes of its profile.
fn client(
    options: ConnectOptions,
    profile: Option<&Path>,
    has_profile_endpoints: bool,
) -> keystead_client::Result<Client> {
    let builder = Client::builder(options);
    match profile {
        Some(directory) if has_profile_endpoints => builder.follow_profile(directory)?.lazy(),
        Some(directory) => builder
            .follow_profile(directory)?
            .ignore_profile_endpoints()
            .lazy(),
        None => builder.lazy(),
    }
}

fn dial_options(
    globals: &GlobalOptions,
    endpoints: impl IntoIterator<Item = String>,
) -> ConnectOptions {
    let mut options = ConnectOptions::new(endpoints);
    if let Some(timeout) = globals.dial_timeout {
        options.set_dial_timeout(timeout);
    }
    options
}

async fn endpoints(globals: &GlobalOptions) -> Result<Vec<String>> {
    let (domain, name) = (&globals.discovery_srv, &globals.discovery_srv_name);
    if domain.is_empty() {
        let named = globals.endpoints.iter();
        return Ok(named.flat_map(|text| split_endpoints(text)).collect());
    }
    let path = if name.is_empty() {
        String::new()
    } else {
        format!("/{name}")
    };
    let service = format!("srv://{domain}{path}");
    let found = look_up_endpoints(&dial_options(globals, [service.clone()])).await?;
    let is_accepted = |endpoint: &String| {
        let accepted = globals.insecure_discovery || endpoint.starts_with("https://");
        if !accepted {
            anstream::eprintln!("ignoring discovered insecure endpoint {endpoint:?}");
        }
        accepted
    };
    let accepted: Vec<_> = found.into_iter().filter(is_accepted).collect();
    if accepted.is_empty() {
        let message = format!(
            "{service} has only endpoints without TLS, which --insecure-discovery=false excludes"
        );
        return Err(CommandError::new(Exit::Error, message));
    }
    Ok(accepted)
}

/// Adds https to an endpoint without a scheme if the connection must be encrypted.
pub fn address(name: &str, encrypted: bool) -> String {
    let bare = !name.contains("://") && !name.starts_with("unix:");
    if bare && encrypted {
        format!("https://{name}")
    } else {
        name.to_owned()
    }
}

/// Returns the TLS settings for these files.
///
/// # Errors
/// A file name is empty.
pub fn tls(ca: Option<&str>, cert: Option<&str>, key: Option<&str>) -> Result<Tls> {
    let file = |option: &str, name: Option<&str>| match name {
        Some("") => {
            let message = format!("empty string is passed to --{option} option");
            Err(CommandError::arguments(message))
        }
        name => Ok(name.map(Into::into)),
    };
    let certificate = file("cert", cert)?;
    let key = file("key", key)?;
    Ok(Tls {
        ca: file("cacert", ca)?,
        identity: certificate
            .zip(key)
            .map(|(certificate, key)| Identity { certificate, key }),
        ..Tls::default()
    })
}

fn login(globals: &GlobalOptions) -> Result<Option<Credentials>> {
    let user = globals.user.as_deref().filter(|it| !it.is_empty());
    match globals.auth_jwt_token.as_deref().map(str::trim) {
        None | Some("") => credentials(
            user,
            globals.password.as_deref(),
            globals.password_file.as_deref(),
            "Password: ",
        ),
        Some(_) if user.is_some() => Err(CommandError::arguments(
            "--auth-jwt-token and --user are mutually exclusive",
        )),
        Some(token) => Ok(Some(Credentials::from_token(token))),
    }
}

/// Returns the user and the password. Prompts for a missing password.
///
/// # Errors
/// The file cannot be read, or there is no terminal for the prompt.
pub fn credentials(
    user: Option<&str>,
    password: Option<&str>,
    password_file: Option<&Path>,
    prompt: &str,
) -> Result<Option<Credentials>> {
    let Some(user) = user.filter(|user| !user.is_empty()) else {
        return Ok(None);
    };
    if let Some(file) = password_file {
        // The name is not quoted, because it may be the password itself.
        let unreadable =
            |error| CommandError::arguments(format!("cannot read the password file: {error}"));
        return Ok(Some(Credentials::new(
            user,
            read_secret(file).map_err(unreadable)?,
        )));
    }
    if let Some(password) = password.filter(|arg| !arg.is_empty()) {
        return Ok(Some(Credentials::new(user, password)));
    }
    if let Some((user, password)) = user.split_once(':') {
        return Ok(Some(Credentials::new(user, password)));
    }
    let password = ask_password(prompt)?;
    Ok(Some(Credentials::new(user, password)))
}

/// Prompts for a password without showing the input.
///
/// # Errors
/// There is no terminal.
pub fn ask_password(prompt: &str) -> Result<String> {
    rpassword::prompt_password(prompt).map_err(|error| {
        let message = format!("cannot read the password: no terminal: {error}");
        CommandError::new(Exit::Error, message)
    })
}

/// Returns the bytes of an argument.
pub fn bytes(arg: &OsStr) -> Bytes {
    arg.to_owned().into_vec().into()
}

/// Parses a lease id in hexadecimal.
///
/// # Errors
/// Go's text for an invalid number.
pub fn lease_id(arg: &str) -> Result<i64, String> {
    let digits = arg.strip_prefix(['+', '-']).unwrap_or(arg);
    match i64::from_str_radix(arg, 16) {
        Ok(id) if !digits.starts_with(['+', '-']) => Ok(id),
        _ => Err(format!("strconv.ParseInt: parsing {arg:?}: invalid syntax")),
    }
}
