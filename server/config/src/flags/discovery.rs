//! The flags `--discovery-*`: where a new member finds the other members.

use std::path::PathBuf;

use keystead_server::Config;
use keystead_server::config::{Discovery, Registry, RegistryEndpoint, SrvRecords};
use keystead_server::tls::{Allowed, ConnectorSettings, KeyPair, Protocols, Trust};

use crate::flag::{Flag, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

pub const FLAGS: &[Flag] = &[
    flag(
        "discovery-srv",
        Kind::Text,
        "",
        "DNS domain whose SRV records list the members of a new cluster, instead of --initial-cluster",
    ),
    flag(
        "discovery-srv-name",
        Kind::Text,
        "",
        "Service name after etcd-server- in the SRV records",
    ),
    flag(
        "discovery-endpoints",
        Kind::List,
        "",
        "Endpoints of another etcd or Keystead through which the members of a new cluster find each other, instead of --initial-cluster",
    ),
    flag(
        "discovery-token",
        Kind::Text,
        "",
        "Name of the new cluster in the discovery service, and its --initial-cluster-token. The key /_etcd/registry/TOKEN/_config/size holds the number of members",
    ),
    flag(
        "discovery-user",
        Kind::Text,
        "",
        "User for the discovery service, as name or name:password",
    ),
    flag(
        "discovery-password",
        Kind::Text,
        "",
        "Password of that user",
    ),
    flag(
        "discovery-password-file",
        Kind::Text,
        "",
        "File with that password",
    ),
    flag(
        "discovery-cacert",
        Kind::Text,
        "",
        "PEM file with the CA certificates to trust for the discovery endpoints",
    ),
    flag(
        "discovery-cert",
        Kind::Text,
        "",
        "PEM file with this member's client certificate for the discovery endpoints",
    ),
    flag(
        "discovery-key",
        Kind::Text,
        "",
        "PEM file with the private key of that certificate",
    ),
    flag(
        "discovery-insecure-transport",
        Kind::Switch,
        "true",
        "Connects without TLS to endpoints without a scheme, unless another TLS flag of discovery is set",
    ),
    flag(
        "discovery-insecure-skip-tls-verify",
        Kind::Switch,
        "false",
        "Accepts any certificate from the discovery endpoints. Only for tests",
    ),
    flag(
        "discovery-dial-timeout",
        Kind::Duration,
        "2s",
        "Time limit for connecting to an endpoint",
    ),
    flag(
        "discovery-request-timeout",
        Kind::Duration,
        "5s",
        "Time limit of a request to an endpoint",
    ),
    flag(
        "discovery-keepalive-time",
        Kind::Duration,
        "2s",
        "Time between two pings to an endpoint. A value below 10s counts as 10s",
    ),
    flag(
        "discovery-keepalive-timeout",
        Kind::Duration,
        "6s",
        "Time limit for the response to a ping",
    ),
];

/// Sets where to find the initial members. As in etcd, a discovery token replaces the cluster
/// token.
///
/// # Errors
/// etcd's message for flags that contradict each other, or what is wrong with a value.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    config.discovery = of(flags)?;
    if let Some(token) = flags.text("discovery-token") {
        token.clone_into(&mut config.cluster_token);
    }
    Ok(())
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let mut warnings = Vec::new();
    if flags.text("discovery-srv").is_none() {
        warnings.extend(flags.unused(["discovery-srv-name"], "without --discovery-srv"));
    }
    let Some(Discovery::Registry(registry)) = &config.discovery else {
        let names = FLAGS.iter().map(|flag| flag.name);
        let names = names.filter(|name| !name.starts_with("discovery-srv"));
        warnings.extend(flags.unused(names, "without --discovery-endpoints"));
        return warnings;
    };
    warnings.extend(flags.unused(["initial-cluster-token"], "with --discovery-token"));
    if registry.user.is_none() {
        let names = ["discovery-user", "discovery-password"];
        warnings.extend(flags.unused(names, "without both a name and a password"));
    }
    warnings
}

/// Returns None if `--initial-cluster` lists the members.
fn of(flags: &FlagSet) -> Result<Option<Discovery>, ConfigError> {
    let sources = ["initial-cluster", "discovery-srv", "discovery-endpoints"];
    let sources = sources.iter().filter(|name| flags.text(name).is_some());
    if sources.count() > 1 {
        let message = "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \"discovery\", \
                        \"discovery-endpoints\" or \"discovery-srv\"";
        return Err(message.to_owned().into());
    }
    if let Some(domain) = flags.text("discovery-srv") {
        let service_name = flags.get("discovery-srv-name").unwrap_or_default();
        return Ok(Some(Discovery::Srv(SrvRecords {
            domain: domain.to_owned(),
            service_name: service_name.to_owned(),
            nameservers: Vec::new(),
        })));
    }
    match (
        flags.text("discovery-endpoints"),
        flags.text("discovery-token"),
    ) {
        (Some(endpoints), Some(_)) => Ok(Some(Discovery::Registry(
            registry(flags, endpoints)?.into(),
        ))),
        (None, None) => Ok(None),
        _ => Err(
            "both --discovery-token and --discovery-endpoints must be set"
                .to_owned()
                .into(),
        ),
    }
}

fn registry(flags: &FlagSet, endpoints: &str) -> Result<Registry, ConfigError> {
    let file = |name| flags.text(name).map(PathBuf::from);
    let identity = match (file("discovery-cert"), file("discovery-key")) {
        (Some(certificate), Some(key)) => Some(KeyPair { certificate, key }),
        (None, None) => None,
        _ => {
            return Err("both --discovery-cert and --discovery-key must be set"
                .to_owned()
                .into());
        }
    };
    let authorities = file("discovery-cacert");
    let trusts_any = flags.switch("discovery-insecure-skip-tls-verify")?;
    // As in etcd, TLS flags encrypt also the endpoints that have no scheme.
    let encrypted = identity.is_some()
        || authorities.is_some()
        || trusts_any
        || !flags.switch("discovery-insecure-transport")?;
    let endpoints = endpoints
        .split(',')
        .map(|text| endpoint(text.trim(), encrypted));
    Ok(Registry {
        endpoints: endpoints.collect::<Result<_, _>>()?,
        user: user(flags),
        tls: ConnectorSettings {
            revocation_list: None,
            trust: match authorities {
                _ if trusts_any => Trust::AnyServer,
                Some(authorities) => Trust::File(authorities),
                None => Trust::System,
            },
            allowed: Allowed::All,
            identity,
            server_name: None,
            protocols: Protocols::default(),
            alpn: vec!["h2".to_owned()],
        },
        dial_timeout: flags.parse("discovery-dial-timeout", value::duration)?,
        request_timeout: flags.parse("discovery-request-timeout", value::duration)?,
        keepalive_interval: flags.parse("discovery-keepalive-time", value::duration)?,
        keepalive_timeout: flags.parse("discovery-keepalive-timeout", value::duration)?,
    })
}

/// Parses `host:port`, `http://host:port` or `https://host:port`.
fn endpoint(text: &str, encrypted: bool) -> Result<RegistryEndpoint, String> {
    if text.is_empty() {
        return Err("--discovery-endpoints must not contain empty endpoints".to_owned());
    }
    let (encrypted, address) = match text.split_once("://") {
        None => (encrypted, text),
        Some(("http", address)) => (false, address),
        Some(("https", address)) => (true, address),
        Some(_) => {
            return Err(format!(
                "--discovery-endpoints: {text} is neither http nor https"
            ));
        }
    };
    let address = address.trim_end_matches('/');
    let port = address
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse::<u16>().ok());
    if port.is_none() {
        return Err(format!("--discovery-endpoints: {text} has no port"));
    }
    Ok(RegistryEndpoint {
        address: address.to_owned(),
        encrypted,
    })
}

/// Returns the name and password. Without `--discovery-password`, the password follows the name
/// after a colon.
fn user(flags: &FlagSet) -> Option<(String, String)> {
    let user = flags.text("discovery-user")?;
    let (name, password) = match flags.text("discovery-password") {
        Some(password) => (user, password),
        None => user.split_once(':')?,
    };
    Some((name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(args: &str) -> Result<Option<Discovery>, ConfigError> {
        let args = args.split_whitespace().map(str::to_owned);
        let flags = crate::args::read("serve", args, std::iter::empty());
        of(&flags.expect("known flags"))
    }

    fn registry(args: &str) -> Registry {
        match read(&format!("--discovery-token t {args}")) {
            Ok(Some(Discovery::Registry(registry))) => *registry,
            other => panic!("{args}: {other:?}"),
        }
    }

    #[test]
    fn tls_flags_encrypt_endpoints_without_a_scheme() {
        let encrypted = |args: &str| {
            let registry = registry(&format!(
                "--discovery-endpoints a:1,http://b:1,https://c:1/ {args}"
            ));
            let endpoints = registry.endpoints.into_iter();
            endpoints
                .map(|endpoint| endpoint.encrypted)
                .collect::<Vec<_>>()
        };
        assert_eq!(encrypted(""), [false, false, true]);
        for flag in [
            "--discovery-cacert ca.pem",
            "--discovery-cert c --discovery-key k",
            "--discovery-insecure-transport=false",
            "--discovery-insecure-skip-tls-verify",
        ] {
            assert_eq!(encrypted(flag), [true, false, true], "{flag}");
        }
    }

    #[test]
    fn the_password_may_follow_the_user_name() {
        let user = |args: &str| registry(&format!("--discovery-endpoints a:1 {args}")).user;
        let expected = Some(("me".to_owned(), "secret".to_owned()));
        assert_eq!(user("--discovery-user me:secret"), expected);
        assert_eq!(
            user("--discovery-user me --discovery-password secret"),
            expected
        );
        assert_eq!(user(""), None);
    }

    #[test]
    fn contradicting_flags_are_refused() {
        for (args, message) in [
            (
                "--discovery-token t",
                "both --discovery-token and --discovery-endpoints must be set",
            ),
            (
                "--discovery-endpoints a:1",
                "both --discovery-token and --discovery-endpoints must be set",
            ),
            (
                "--discovery-token t --discovery-endpoints a:1,",
                "must not contain empty endpoints",
            ),
            (
                "--discovery-token t --discovery-endpoints a",
                "a has no port",
            ),
            (
                "--discovery-token t --discovery-endpoints ftp://a:1",
                "neither http nor https",
            ),
            (
                "--discovery-token t --discovery-endpoints a:1 --discovery-cert c",
                "both --discovery-cert and --discovery-key",
            ),
            (
                "--discovery-srv a.test --discovery-endpoints a:1",
                "multiple discovery or bootstrap flags are set",
            ),
            (
                "--initial-cluster m1=http://a:1 --discovery-endpoints a:1",
                "multiple discovery or bootstrap flags are set",
            ),
        ] {
            let Err(ConfigError::Invalid(refused)) = read(args) else {
                panic!("{args} is accepted")
            };
            assert!(refused.contains(message), "{args}: {refused}");
        }
    }
}
