//! The TLS flags for clients and for members, with etcd's checks and messages.

use std::path::{Path, PathBuf};

use keystead_server::config::{Encryption, Listen};
use keystead_server::tls::{Allowed, CipherSuite, KeyPair, Protocols, Settings, Version};
use keystead_server::{Config, SelfSigned};

use crate::addresses::{client_urls, urls};
use crate::flag::{Flag, derived, flag, renamed};
use crate::flag_set::{ConfigError, FlagSet};
use crate::url::Url;
use crate::value::{self, Kind};

pub const FLAGS: &[Flag] = &[
    flag(
        "cert-file",
        Kind::Text,
        "",
        "PEM file with the server's certificate for clients. All files of this group are read again when they change",
    ),
    flag(
        "key-file",
        Kind::Text,
        "",
        "PEM file with the private key of that certificate",
    ),
    flag(
        "trusted-ca-file",
        Kind::Text,
        "",
        "PEM file with the certificate authorities (CAs) to trust for client certificates. If set, every client must have a certificate",
    ),
    flag(
        "client-cert-auth",
        Kind::Switch,
        "false",
        "Requires a certificate from every client. Its common name is the user of calls without a token",
    ),
    flag(
        "client-crl-file",
        Kind::Text,
        "",
        "File with the revoked certificates of clients",
    ),
    flag(
        "client-cert-allowed-hostname",
        Kind::List,
        "",
        "Accepts only clients whose certificate is for one of these hosts",
    ),
    flag(
        "client-cert-allowed-cn",
        Kind::List,
        "",
        "Accepts only clients whose certificate has one of these common names. etcd has this setting only in its configuration file",
    ),
    flag(
        "client-cert-file",
        Kind::Text,
        "",
        "Accepted for compatibility. Not used, because a member opens no TLS connection to itself",
    ),
    flag(
        "client-key-file",
        Kind::Text,
        "",
        "Accepted for compatibility, like --client-cert-file",
    ),
    flag(
        "auto-tls",
        Kind::Switch,
        "false",
        "Creates a self-signed certificate for clients if --cert-file is not set",
    ),
    flag(
        "peer-cert-file",
        Kind::Text,
        "",
        "PEM file with this member's certificate for other members",
    ),
    flag(
        "peer-key-file",
        Kind::Text,
        "",
        "PEM file with the private key of that certificate",
    ),
    flag(
        "peer-trusted-ca-file",
        Kind::Text,
        "",
        "PEM file with the certificate authorities (CAs) to trust for member certificates. If set, every member must have a certificate",
    ),
    flag(
        "peer-client-cert-auth",
        Kind::Switch,
        "false",
        "Requires a certificate from every member that connects",
    ),
    flag(
        "peer-client-cert-file",
        Kind::Text,
        "",
        "PEM file with the certificate for connections that this member opens. Default: --peer-cert-file",
    ),
    flag(
        "peer-client-key-file",
        Kind::Text,
        "",
        "PEM file with the private key of that certificate",
    ),
    flag(
        "peer-crl-file",
        Kind::Text,
        "",
        "File with the revoked certificates of members",
    ),
    flag(
        "peer-cert-allowed-cn",
        Kind::List,
        "",
        "Accepts only members whose certificate has one of these common names",
    ),
    flag(
        "peer-cert-allowed-hostname",
        Kind::List,
        "",
        "Accepts only members whose certificate is for one of these hosts",
    ),
    renamed(
        flag(
            "peer-skip-client-san-verification",
            Kind::Switch,
            "false",
            "Accepts a member whose certificate does not contain the address that it connects from",
        ),
        &["experimental-peer-skip-client-san-verification"],
    ),
    flag(
        "peer-auto-tls",
        Kind::Switch,
        "false",
        "Creates a self-signed certificate for members if --peer-cert-file is not set. Members then accept any certificate",
    ),
    flag(
        "self-signed-cert-validity",
        Kind::Unsigned,
        "1",
        "Validity in years of the certificates that --auto-tls and --peer-auto-tls create",
    ),
    flag(
        "cipher-suites",
        Kind::List,
        "",
        "Cipher suites for TLS 1.2, with Go's names, separated by commas",
    ),
    derived(
        "tls-min-version",
        Kind::Text,
        |_| Protocols::default().min.to_string(),
        "Oldest TLS version that is accepted: TLS1.2 or TLS1.3",
    ),
    derived(
        "tls-max-version",
        Kind::Text,
        |_| Protocols::default().max.to_string(),
        "Newest TLS version that is accepted",
    ),
];

/// The names of the flags for connections with clients, or for those between members.
struct Side {
    cert: &'static str,
    key: &'static str,
    dialling_cert: &'static str,
    dialling_key: &'static str,
    cert_auth: &'static str,
    trusted_ca: &'static str,
    crl: &'static str,
    allowed_cn: &'static str,
    allowed_hostname: &'static str,
    auto: &'static str,
    listen: &'static str,
    /// The subdirectory of the data directory for generated certificates.
    directory: &'static str,
}

const CLIENTS: Side = Side {
    cert: "cert-file",
    key: "key-file",
    dialling_cert: "client-cert-file",
    dialling_key: "client-key-file",
    cert_auth: "client-cert-auth",
    trusted_ca: "trusted-ca-file",
    crl: "client-crl-file",
    allowed_cn: "client-cert-allowed-cn",
    allowed_hostname: "client-cert-allowed-hostname",
    auto: "auto-tls",
    listen: "listen-client-urls",
    directory: "fixtures/client",
};

const PEERS: Side = Side {
    cert: "peer-cert-file",
    key: "peer-key-file",
    dialling_cert: "peer-client-cert-file",
    dialling_key: "peer-client-key-file",
    cert_auth: "peer-client-cert-auth",
    trusted_ca: "peer-trusted-ca-file",
    crl: "peer-crl-file",
    allowed_cn: "peer-cert-allowed-cn",
    allowed_hostname: "peer-cert-allowed-hostname",
    auto: "peer-auto-tls",
    listen: "listen-peer-urls",
    directory: "fixtures/peer",
};

impl Side {
    /// The flags that are read only together with the files of a certificate.
    fn file_flags(&self) -> [&'static str; 7] {
        [
            self.dialling_cert,
            self.dialling_key,
            self.cert_auth,
            self.trusted_ca,
            self.crl,
            self.allowed_cn,
            self.allowed_hostname,
        ]
    }
}

/// Sets the TLS settings for clients and for members. Generated certificates are stored in the data
/// directory, which must be set.
///
/// # Errors
/// etcd's message for flags that cannot be combined.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    let data_dir = &config.data_dir;
    let listen_peer = &urls(flags, "listen-peer-urls")?;
    let listen_calls = [client_urls(flags)?, urls(flags, "listen-client-http-urls")?].concat();
    let listen_client = &[listen_calls.clone(), urls(flags, "listen-metrics-urls")?].concat();
    let protocols = protocols(flags)?;
    let mut generated = Vec::new();
    let mut of = |side: &Side, listeners: &[Url]| {
        let settings = match pair(flags, side.cert, side.key) {
            Some(pair) => Some(of_files(flags, side, pair)?),
            None if flags.switch(side.auto)? => {
                let made = self_signed(flags, &data_dir.join(side.directory), listeners)?;
                let settings = Settings {
                    trusts_any_server: true,
                    ..Settings::new(made.pair.clone())
                };
                generated.push(made);
                Some(settings)
            }
            None => None,
        };
        Ok::<_, ConfigError>(settings.map(|settings| Settings {
            protocols: protocols.clone(),
            ..settings
        }))
    };
    let client = of(&CLIENTS, listen_client)?;
    let mut peer = of(&PEERS, listen_peer)?;
    if let Some(peer) = &mut peer {
        peer.checks_address = !flags.switch("peer-skip-client-san-verification")?;
        // With DNS discovery, the certificates of a public authority are issued for the domain.
        peer.server_name = flags
            .text("discovery-srv")
            .filter(|_| peer.trusted_ca.is_none())
            .map(str::to_owned);
    }
    let encrypted = |urls: &[Url]| urls.iter().find(|url| url.has_tls()).cloned();
    if let Some(url) = encrypted(listen_client) {
        if client.is_none() {
            let needed = "TLS key/cert (--cert-file, --key-file) must be provided for";
            return Err(ConfigError::Invalid(match encrypted(&listen_calls) {
                Some(url) => format!("{needed} client url {url} with HTTPS scheme"),
                None => format!("client {needed} metrics secure url {url}"),
            }));
        }
        check_http2(&protocols)?;
    }
    if let Some(url) = encrypted(listen_peer).filter(|_| peer.is_none()) {
        return Err(ConfigError::Invalid(format!(
            "cannot listen on TLS for {}: KeyFile and CertFile are not presented",
            url.listen_address()?
        )));
    }
    config.users_from_certificates = client
        .as_ref()
        .is_some_and(|side| side.requires_certificate);
    config.client_tls = client;
    config.peer_tls = peer;
    config.self_signed = generated;
    Ok(())
}

/// Returns the flags that promise a protection which no port would have.
pub fn mistakes(flags: &FlagSet, config: &Config) -> Vec<String> {
    let clients = [
        &config.listen_client[..],
        &config.listen_client_http,
        &config.listen_metrics,
    ];
    let sides = [
        (&CLIENTS, &config.client_tls, &clients.concat()),
        (&PEERS, &config.peer_tls, &config.listen_peer),
    ];
    let of_side = |(side, settings, listeners): (&Side, &Option<Settings>, &Vec<Listen>)| {
        let Some(settings) = settings else {
            let why = format!("without --{} and --{}", side.cert, side.key);
            return flags.unused(side.file_flags(), &why);
        };
        if listeners.iter().all(|it| it.encryption == Encryption::Off) {
            let why = format!("without an https:// URL in --{}", side.listen);
            let names = [side.cert, side.auto].into_iter().chain(side.file_flags());
            return flags.unused(names, &why);
        }
        let why = format!("with --{}, which verifies no certificates", side.auto);
        let names = settings.trusts_any_server.then(|| side.file_flags());
        flags.unused(names.into_iter().flatten(), &why)
    };
    sides.into_iter().flat_map(of_side).collect()
}

/// Returns warnings for the log about flags without effect.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let mut warnings = unused(flags, config);
    let sides = [
        (&CLIENTS, &config.client_tls, &config.listen_client),
        (&PEERS, &config.peer_tls, &config.listen_peer),
    ];
    for (side, settings, listeners) in sides {
        let Some(settings) = settings else { continue };
        if !settings.trusts_any_server && flags.switch(side.auto) == Ok(true) {
            warnings.push(format!("ignoring --{} since certs given", side.auto));
        }
        let plain = listeners
            .iter()
            .filter(|listen| listen.encryption == Encryption::Off);
        warnings.extend(plain.map(|listen| {
            format!(
                "scheme is http or unix while key and cert files are present; ignoring key and cert files for {}",
                listen.address
            )
        }));
    }
    let suites = flags.text("cipher-suites").unwrap_or_default().split(',');
    let suites = suites.filter_map(|name| name.parse().ok());
    warnings.extend(
        suites
            .filter(|suite: &CipherSuite| !suite.is_served())
            .map(|suite| {
                format!("--cipher-suites: {suite} is not offered because it is not secure")
            }),
    );
    warnings
}

/// Returns warnings about the flags that [`Side::file_flags`] does not cover.
fn unused(flags: &FlagSet, config: &Config) -> Vec<String> {
    let mut warnings = Vec::new();
    let client = config.client_tls.as_ref();
    if client.is_some_and(|tls| tls.dialling_identity.is_some()) {
        let names = [CLIENTS.dialling_cert, CLIENTS.dialling_key];
        warnings.extend(flags.unused(names, "here: a member opens no TLS connection to itself"));
    }
    if config.peer_tls.is_none() {
        let names = ["peer-skip-client-san-verification"];
        warnings.extend(flags.unused(names, "without certificates for members"));
        if client.is_none() {
            let names = ["cipher-suites", "tls-min-version", "tls-max-version"];
            warnings.extend(flags.unused(names, "without certificates"));
        }
    }
    if config.self_signed.is_empty() {
        let names = ["self-signed-cert-validity"];
        warnings.extend(flags.unused(names, "without --auto-tls or --peer-auto-tls"));
    }
    warnings
}

/// Returns the files that two flags name, or None if neither flag is set.
fn pair(flags: &FlagSet, certificate: &str, key: &str) -> Option<KeyPair> {
    let file = |name| flags.get(name).map(PathBuf::from).unwrap_or_default();
    let pair = KeyPair {
        certificate: file(certificate),
        key: file(key),
    };
    (pair != KeyPair::default()).then_some(pair)
}

fn of_files(flags: &FlagSet, side: &Side, identity: KeyPair) -> Result<Settings, ConfigError> {
    let is_whole = |pair: &KeyPair| {
        !pair.certificate.as_os_str().is_empty() && !pair.key.as_os_str().is_empty()
    };
    let KeyPair { certificate, key } = &identity;
    if !is_whole(&identity) {
        return Err(ConfigError::Invalid(format!(
            "KeyFile and CertFile must both be present[key: {}, cert: {}]",
            key.display(),
            certificate.display()
        )));
    }
    let dialling_identity = pair(flags, side.dialling_cert, side.dialling_key);
    if let Some(pair) = dialling_identity.as_ref().filter(|pair| !is_whole(pair)) {
        return Err(ConfigError::Invalid(format!(
            "ClientKeyFile and ClientCertFile must both be present or both absent: key: {}, cert: {}]",
            pair.key.display(),
            pair.certificate.display()
        )));
    }
    let list = |name| -> Vec<String> {
        let text = flags.text(name).into_iter();
        text.flat_map(|text| text.split(','))
            .map(str::to_owned)
            .collect()
    };
    let (names, hosts) = (list(side.allowed_cn), list(side.allowed_hostname));
    let allowed = match (names.is_empty(), hosts.is_empty()) {
        (true, true) => Allowed::All,
        (false, true) => Allowed::CommonNames(names),
        (true, false) => Allowed::Hosts(hosts),
        (false, false) => {
            return Err(ConfigError::Invalid(format!(
                "AllowedCNs and AllowedHostnames are mutually exclusive (cns={names:?}, hostnames={hosts:?})"
            )));
        }
    };
    Ok(Settings {
        dialling_identity,
        trusted_ca: flags.text(side.trusted_ca).map(PathBuf::from),
        requires_certificate: flags.switch(side.cert_auth)?,
        revocation_list: flags.text(side.crl).map(PathBuf::from),
        allowed,
        ..Settings::new(identity)
    })
}

fn self_signed(
    flags: &FlagSet,
    directory: &Path,
    listeners: &[Url],
) -> Result<SelfSigned, ConfigError> {
    let validity_years = flags.parse("self-signed-cert-validity", value::unsigned)?;
    if validity_years == 0 {
        let message = "selfSignedCertValidity is invalid,it should be greater than 0";
        return Err(ConfigError::Invalid(message.to_owned()));
    }
    Ok(SelfSigned {
        pair: KeyPair {
            certificate: directory.join("cert.pem"),
            key: directory.join("key.pem"),
        },
        hosts: listeners
            .iter()
            .filter_map(Url::host)
            .map(str::to_owned)
            .collect(),
        validity_years,
    })
}

/// Checks that a cipher suite which HTTP/2 requires is enabled.
fn check_http2(protocols: &Protocols) -> Result<(), ConfigError> {
    const REQUIRED: [&str; 2] = [
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    ];
    let suites = &protocols.cipher_suites;
    let has_one = suites.iter().any(|suite| REQUIRED.contains(&suite.name()));
    if suites.is_empty() || has_one {
        return Ok(());
    }
    Err(ConfigError::Invalid(format!(
        "http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least one of {})",
        REQUIRED.join(" or ")
    )))
}

fn protocols(flags: &FlagSet) -> Result<Protocols, ConfigError> {
    let min: Version = flags.text_or_default("tls-min-version").parse()?;
    let max: Version = flags.text_or_default("tls-max-version").parse()?;
    if min > max {
        return Err(ConfigError::Invalid(format!(
            "min version ({min}) is greater than max version ({max})"
        )));
    }
    let names = flags.text("cipher-suites").into_iter();
    let names = names.flat_map(|text| text.split(','));
    let cipher_suites = names
        .map(str::parse)
        .collect::<Result<Vec<CipherSuite>, _>>()?;
    if min == Version::Tls13 && !cipher_suites.is_empty() {
        let message = "cipher suites cannot be configured when only TLS1.3 is enabled";
        return Err(ConfigError::Invalid(message.to_owned()));
    }
    Ok(Protocols {
        min,
        max,
        cipher_suites,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn built(args: &str) -> Result<Config, ConfigError> {
        let args = args.split_whitespace().map(str::to_owned);
        let flags = crate::args::read("serve", args, std::iter::empty());
        crate::config::build(&flags.expect("known flags"), crate::Defaults::Keystead)
    }

    #[test]
    fn generated_certificates_name_the_hosts_of_the_listen_urls() {
        let config = built(
            "--name m1 --auto-tls --self-signed-cert-validity=3 --listen-client-urls https://localhost:1,https://[::1]:1 \
             --advertise-client-urls https://localhost:1",
        )
        .expect("valid");
        let [made] = &config.self_signed[..] else {
            panic!("one certificate: {:?}", config.self_signed)
        };
        assert_eq!(made.hosts, ["::1", "localhost"]);
        assert_eq!(made.validity_years, 3);
        assert!(
            made.pair
                .key
                .ends_with("m1.keystead/fixtures/client/key.pem")
        );
        assert!(config.peer_tls.is_none());
    }

    #[test]
    fn given_certificates_replace_generated_ones_and_required_client_certificates_name_users() {
        let config = built(
            "--cert-file a --key-file b --auto-tls --client-cert-auth --trusted-ca-file c \
             --default-listen-client-urls https://localhost:1",
        );
        let config = config.expect("valid");
        assert!(config.self_signed.is_empty());
        assert!(config.users_from_certificates);
        let client = config.client_tls.expect("given");
        assert_eq!(client.trusted_ca, Some("c".into()));
        assert!(
            !client.checks_address,
            "only members connect from known addresses"
        );
    }

    #[test]
    fn a_protection_that_no_port_would_have_stops_the_start() {
        let https = "--default-listen-client-urls https://localhost:1";
        for (args, part) in [
            ("--client-cert-auth", "without --cert-file"),
            ("--trusted-ca-file c", "without --cert-file"),
            ("--peer-crl-file c", "without --peer-cert-file"),
            ("--auto-tls", "https:// URL in --listen-client-urls"),
            (
                "--cert-file a --key-file b --client-cert-auth",
                "--client-cert-auth has no effect without an https://",
            ),
            (
                "--peer-cert-file a --peer-key-file b",
                "https:// URL in --listen-peer-urls",
            ),
            (
                &format!("{https} --auto-tls --client-cert-auth"),
                "with --auto-tls",
            ),
        ] {
            let Err(ConfigError::Invalid(message)) = built(args) else {
                panic!("{args} is accepted");
            };
            assert!(message.contains(part), "{args}: {message}");
        }
        built(&format!(
            "{https},http://localhost:2 --cert-file a --key-file b"
        ))
        .expect("one port is plain on purpose");
    }

    #[test]
    fn peer_flags_set_the_rules_for_certificates_of_members() {
        let files = "--peer-cert-file a --peer-key-file b --listen-peer-urls https://localhost:1";
        let peer = |more: &str| {
            let config = built(&format!("{files} {more}")).expect("valid");
            config.peer_tls.expect("given")
        };
        assert!(peer("").checks_address);
        assert!(!peer("--experimental-peer-skip-client-san-verification").checks_address);
        let names = vec!["m1".to_owned(), "m2".to_owned()];
        assert_eq!(
            peer("--peer-cert-allowed-cn m1,m2").allowed,
            Allowed::CommonNames(names)
        );
        assert_eq!(
            peer("--discovery-srv a.test").server_name.as_deref(),
            Some("a.test")
        );
        assert_eq!(
            peer("--discovery-srv a.test --peer-trusted-ca-file c").server_name,
            None
        );
    }
}
