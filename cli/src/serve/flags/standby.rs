//! The flags `--standby-*`: the cluster that this one follows, and how to log in there.

use std::path::PathBuf;

use keystead_client::{ConnectOptions, Credentials, Identity, Tls, split_endpoints};

use crate::context::address;
use crate::serve::flag::{Flag, flag};
use crate::serve::given::{Given, Refusal};
use crate::serve::value::Kind;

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

/// Returns how to reach the source, or None if the member has none.
///
/// # Errors
/// A message that names the flag and says what is missing. It never contains the password.
pub fn source(given: &Given) -> Result<Option<ConnectOptions>, Refusal> {
    let Some(urls) = given.text(SOURCE) else {
        return Ok(None);
    };
    if urls.contains('@') {
        let sentence = "--standby-of must not contain a user: use --standby-user";
        return Err(sentence.to_owned().into());
    }
    let tls = tls(given)?;
    // As on the command line, TLS files also encrypt the endpoints that have no scheme.
    let encrypted = tls != Tls::default();
    let endpoints = split_endpoints(urls).into_iter();
    Ok(Some(ConnectOptions {
        tls,
        credentials: credentials(given)?,
        ..ConnectOptions::new(endpoints.map(|name| address(&name, encrypted)))
    }))
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(given: &Given) -> Vec<String> {
    if given.text(SOURCE).is_some() {
        return Vec::new();
    }
    given.unused(FLAGS.iter().map(|flag| flag.name), "without --standby-of")
}

fn tls(given: &Given) -> Result<Tls, String> {
    let file = |name| given.text(name).map(PathBuf::from);
    let identity = match (file("standby-cert"), file("standby-key")) {
        (Some(certificate), Some(key)) => Some(Identity { certificate, key }),
        (None, None) => None,
        _ => return Err("both --standby-cert and --standby-key must be set".to_owned()),
    };
    Ok(Tls {
        ca: file("standby-cacert"),
        identity,
        ..Tls::default()
    })
}

fn credentials(given: &Given) -> Result<Option<Credentials>, String> {
    let (user, password) = match (given.text("standby-user"), given.text("standby-password")) {
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err("--standby-password needs --standby-user".to_owned()),
        (Some(user), Some(password)) => (user, password),
        (Some(user), None) => user
            .split_once(':')
            .ok_or("--standby-user needs --standby-password, or the form name:password")?,
    };
    Ok(Some(Credentials::new(user, password)))
}
