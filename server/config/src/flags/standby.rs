//! The flags `--standby-*`: the cluster that this one follows, and how to log in there.

use std::path::PathBuf;

use keystead_server::tls::KeyPair;

use crate::flag::{Flag, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::Kind;

const SOURCE: &str = "standby-of";

pub const FLAGS: &[Flag] = &[
    flag(
        SOURCE,
        Kind::Text,
        "",
        "Client URLs of a Keystead or etcd cluster, which this cluster follows until `keystead standby promote`",
    ),
    flag(
        "standby-cacert",
        Kind::Text,
        "",
        "PEM file with the CA certificates to trust for the source",
    ),
    flag(
        "standby-cert",
        Kind::Text,
        "",
        "PEM file with this member's client certificate for the source",
    ),
    flag(
        "standby-key",
        Kind::Text,
        "",
        "PEM file with the private key of that certificate",
    ),
    flag(
        "standby-user",
        Kind::Text,
        "",
        "User at the source, as name or name:password. It needs the role root",
    ),
    flag("standby-password", Kind::Text, "", "Password of that user"),
    flag(
        "standby-password-file",
        Kind::Text,
        "",
        "File with that password",
    ),
];

/// The cluster that a standby follows. It holds a password, so only tests can print it.
#[cfg_attr(test, derive(Debug))]
pub struct StandbySource {
    /// The client URLs, as the flag lists them.
    pub endpoints: String,
    /// The file with the CA certificates to trust.
    pub ca: Option<PathBuf>,
    /// This member's client certificate.
    pub identity: Option<KeyPair>,
    /// The user and the password.
    pub credentials: Option<(String, String)>,
}

/// Returns how to reach the source, or None if the member has none.
///
/// # Errors
/// A message that names the flag and says what is missing. It never contains the password.
pub fn source(flags: &FlagSet) -> Result<Option<StandbySource>, ConfigError> {
    let Some(urls) = flags.text(SOURCE) else {
        return Ok(None);
    };
    if urls.contains('@') {
        let message = "--standby-of must not contain a user: use --standby-user";
        return Err(message.to_owned().into());
    }
    Ok(Some(StandbySource {
        endpoints: urls.to_owned(),
        ca: flags.text("standby-cacert").map(PathBuf::from),
        identity: identity(flags)?,
        credentials: credentials(flags)?,
    }))
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet) -> Vec<String> {
    if flags.text(SOURCE).is_some() {
        return Vec::new();
    }
    flags.unused(FLAGS.iter().map(|flag| flag.name), "without --standby-of")
}

fn identity(flags: &FlagSet) -> Result<Option<KeyPair>, String> {
    let file = |name| flags.text(name).map(PathBuf::from);
    match (file("standby-cert"), file("standby-key")) {
        (Some(certificate), Some(key)) => Ok(Some(KeyPair { certificate, key })),
        (None, None) => Ok(None),
        _ => Err("both --standby-cert and --standby-key must be set".to_owned()),
    }
}

fn credentials(flags: &FlagSet) -> Result<Option<(String, String)>, String> {
    let (user, password) = match (flags.text("standby-user"), flags.text("standby-password")) {
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err("--standby-password needs --standby-user".to_owned()),
        (Some(user), Some(password)) => (user, password),
        (Some(user), None) => user
            .split_once(':')
            .ok_or("--standby-user needs --standby-password, or the form name:password")?,
    };
    Ok(Some((user.to_owned(), password.to_owned())))
}
