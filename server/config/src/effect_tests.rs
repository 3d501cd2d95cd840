//! Checks that no flag is ignored silently. It sets every flag of the table, so it covers new ones
//! without a change here, unless they need a special value or other flags.

use keystead_logging::LogOptions;

use super::flag::{Effect, Flag};
use super::flag_set::{ConfigError, FlagSet, Origin};
use super::flags::{self, CONFIG_FILE, STOP_WITH_STDIN, TABLE, VERSION};
use super::value::Kind;
use super::{config, value};

/// Sets of other flags, which some flags need and others cannot be used with.
const CONTEXTS: [&str; 11] = [
    "",
    "cert-file=a key-file=a peer-cert-file=a peer-key-file=a listen-metrics-urls=https://localhost:1 \
     listen-peer-urls=https://localhost:2",
    "cert-file=a key-file=a client-cert-auth=true",
    "cert-file=a key-file=a peer-cert-file=a peer-key-file=a peer-client-cert-file=a peer-client-key-file=a \
     client-cert-file=a client-key-file=a listen-peer-urls=https://localhost:2",
    "auto-tls=true peer-auto-tls=true discovery-srv=a.test auth-token= listen-metrics-urls=https://localhost:1 \
     listen-peer-urls=https://localhost:2",
    "discovery-endpoints=a:1 discovery-token=a",
    "discovery-endpoints=a:1 discovery-token=a discovery-user=a:a discovery-cert=a discovery-key=a \
     discovery-insecure-transport=false",
    "feature-gates=CompactHashCheck=true,LeaseCheckpoint=true enable-distributed-tracing=true \
     enable-log-rotation=true auto-compaction-retention=1 advertise-client-urls=http://a:1",
    "initial-cluster-state=auto auto-promote=true",
    "standby-of=a:1",
    "standby-of=a:1 standby-cert=a standby-key=a standby-user=a standby-password=a",
];

/// Flags that are accepted for etcd's sake and always cause a warning.
const NEVER_USED: [&str; 2] = ["client-cert-file", "client-key-file"];

/// Flags that act only on an `https://` URL, which no context can have without a certificate.
const NEED_HTTPS: [&str; 2] = ["auto-tls", "peer-auto-tls"];

/// The first two are read before all others, in `args.rs`. The third asks for what is always so,
/// and causes a warning if it is false. `args.rs` turns the last two into the flags for the
/// passwords.
const TESTED_ELSEWHERE: [&str; 5] = [
    VERSION,
    CONFIG_FILE,
    "experimental-enable-lease-checkpoint-persist",
    "standby-password-file",
    "discovery-password-file",
];

/// A valid value that is neither the default nor that in a context.
fn other_value(flag: &Flag) -> String {
    let value = match (flag.name, flag.kind()) {
        ("auth-token", _) => "",
        ("auto-compaction-mode", _) => "revision",
        ("auto-compaction-retention", _) => "7",
        // These tests use etcd's defaults, under which it is off.
        ("auto-disarm-nospace", _) => "true",
        ("bcrypt-cost" | "heartbeat-interval", _) => "7",
        ("cipher-suites", _) => "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        ("discovery-endpoints" | "discovery-user" | "standby-of", _) => "b:7",
        ("feature-gates", _) => "InitialCorruptCheck=true",
        ("initial-cluster-state", _) => "existing",
        ("metrics", _) => "extensive",
        ("reported-version", _) => "3.5.7",
        ("tls-max-version", _) => "TLS1.2",
        ("tls-min-version", _) => "TLS1.3",
        ("unflushed-limit-bytes" | "memory-budget-bytes", _) => "77777777",
        ("cors", _) | (_, Kind::Urls) => "http://127.0.0.1:7",
        (_, Kind::Switch) if value::switch(&flag.default_text()) == Ok(true) => "false",
        (_, Kind::Switch | Kind::Ignored) => "true",
        (_, Kind::Unsigned | Kind::Seconds | Kind::Integer) => "7777",
        (_, Kind::Choice(choices)) => choices[0],
        (_, Kind::Duration) => "7s",
        (_, Kind::Text | Kind::List) => "b",
    };
    value.to_owned()
}

/// Returns all that `serve` would start with, as text, and its warnings.
fn outcome(settings: &str) -> Result<(String, String), ConfigError> {
    let mut flags = FlagSet::new(TABLE);
    for setting in settings.split_whitespace() {
        let (name, text) = setting.split_once('=').expect("a name and a value");
        assert!(flags.take(name, text, Origin::Flag)?, "{name} is unknown");
    }
    // The other defaults refuse some of what these warn of.
    let config = config::build(&flags, crate::Defaults::Etcd)?;
    let log = flags::logging::log(&flags, &LogOptions::default())?;
    let source = flags::standby::source(&flags)?;
    let stops = flags.switch(STOP_WITH_STDIN)?;
    let started = format!("{config:?} {log:?} {source:?} {stops}");
    Ok((started, config::warnings(&flags, &config).join("\n")))
}

#[test]
fn every_flag_changes_the_member_or_causes_a_warning_or_is_refused() {
    let names = TABLE
        .names()
        .filter(|(name, _)| !TESTED_ELSEWHERE.contains(name));
    let before = CONTEXTS.map(|context| outcome(context).expect(context).0);
    let mut failures = Vec::new();
    for (name, flag) in names {
        let setting = format!("{name}={}", other_value(flag));
        let mut has_effect = false;
        for (context, before) in CONTEXTS.iter().zip(&before) {
            let Ok((after, warnings)) = outcome(&format!("{context} {setting}")) else {
                continue;
            };
            let is_warned = [name, flag.name]
                .iter()
                .any(|name| warnings.contains(&format!("--{name} ")));
            has_effect |= after != *before && !is_warned;
            if after == *before && !is_warned && !context.split(' ').any(|it| it == setting) {
                failures.push(format!("--{setting} is ignored beside {context:?}"));
            }
        }
        let promises_effect = matches!(flag.effect, Effect::Configures(_))
            && ![NEVER_USED, NEED_HTTPS].concat().contains(&name);
        if promises_effect && !has_effect {
            failures.push(format!("--{setting} never has an effect"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn values_that_are_not_used_cause_a_warning_and_defaults_do_not() {
    for (settings, warning) in [
        (
            "client-cert-auth=True",
            "--client-cert-auth has no effect without --cert-file and --key-file",
        ),
        (
            "bcrypt-cost=3",
            "--bcrypt-cost has no effect unless it is from 4 to 31",
        ),
        (
            "grpc-keepalive-interval=1s grpc-keepalive-timeout=0",
            "--grpc-keepalive-interval has no effect while --grpc-keepalive-timeout is 0",
        ),
        (
            "metrics=all",
            "--metrics has no effect unless it is basic or extensive",
        ),
        (
            "auth-token=simple,ttl=1h",
            "--auth-token: the option ttl has no effect",
        ),
        (
            "auto-compaction-mode=revision auto-compaction-retention=5m",
            "--auto-compaction-mode has no effect unless --auto-compaction-retention is a number of revisions",
        ),
        (
            "feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=false",
            "feature gate LeaseCheckpointPersist has no effect: checkpoints always persist",
        ),
        (
            "client-cert-auth=False trusted-ca-file= tls-min-version=TLS1.2 metrics=basic",
            "",
        ),
    ] {
        assert_eq!(outcome(settings).expect(settings).1, warning);
    }
}
