//! Builds the validated [`Config`] from the flag values. It has no code for individual flags: it
//! sets the fields that flags are bound to, and lets each file in `flags/` read the rest.

use keystead_server::Config;
use keystead_server::tls::redact;

use crate::args::{ParseError, read};
use crate::defaults::Defaults;
use crate::file;
use crate::flag_set::{ConfigError, FlagSet};
use crate::flags::standby::StandbySource;
use crate::flags::{self, TABLE};

/// Builds the configuration.
///
/// # Errors
/// A message that names the flag and says what to do.
pub fn build(flags: &FlagSet, defaults: Defaults) -> Result<Config, ConfigError> {
    let mut config = Config::default();
    for flag in TABLE.flags().filter(|flag| flags.get(flag.name).is_some()) {
        if let Some(field) = flag.field(&mut config) {
            flags.parse(flag.name, |text| field.set(text))?;
        }
    }
    let gates = flags::gates::of(flags)?;
    flags::member::apply(flags, defaults, &mut config)?;
    flags::tls::apply(flags, &mut config)?;
    flags::monitoring::apply(flags, &mut config)?;
    flags::discovery::apply(flags, &mut config)?;
    flags::features::apply(flags, gates, &mut config)?;
    flags::auto_compaction::apply(flags, defaults, &mut config)?;
    flags::logging::apply(flags, &mut config);
    flags::http::apply(flags, &mut config)?;
    flags::auth::apply(flags, &mut config)?;
    flags::keystead::apply(flags, gates, defaults, &mut config)?;
    flags::clustering::apply(flags, gates, defaults, &mut config)?;

    let mistakes = mistakes(flags, &config);
    if defaults == Defaults::Keystead && !mistakes.is_empty() {
        return Err(mistakes.join(". ").into());
    }
    Ok(config)
}

/// The settings that would be ignored, although the member would then keep its data elsewhere, or
/// protect it less, than its operator believes. etcd starts with them, so with its defaults they are
/// only warnings.
fn mistakes(flags: &FlagSet, config: &Config) -> Vec<String> {
    [
        flags.mistakes.clone(),
        flags::member::mistakes(flags),
        flags::tls::mistakes(flags, config),
        flags::auth::mistakes(flags, config),
    ]
    .concat()
}

/// The member that `keystead serve --config-file` would start, for the commands that work on its
/// data.
///
/// # Errors
/// Why that member would not start.
pub fn read_config_file(path: &str, defaults: Defaults) -> Result<Config, String> {
    from_file(path, |flags| build(flags, defaults))
}

/// Returns the other sites of the member that is started with `--config-file`, if it has any.
///
/// # Errors
/// Why that member would not start.
pub fn read_standby_source(path: &str) -> Result<Option<StandbySource>, String> {
    from_file(path, flags::standby::source)
}

fn from_file<T>(
    path: &str,
    convert: impl FnOnce(&FlagSet) -> Result<T, ConfigError>,
) -> Result<T, String> {
    if std::path::Path::new(path).is_dir() {
        return Err(format!(
            "{path} is a directory: pass the configuration file in it, such as keystead.yaml"
        ));
    }
    let config = file::read(path).and_then(|flags| convert(&flags));
    config.map_err(|(ConfigError::Usage(message) | ConfigError::Invalid(message))| redact(&message))
}

/// Returns the configuration of a member that is started without flags in the environment of this
/// process.
///
/// # Errors
/// The message with which that member would refuse to start.
pub fn read_environment(defaults: Defaults) -> Result<Config, String> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let environment = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    let config = match read("keystead", std::iter::empty(), environment) {
        Ok(flags) => build(&flags, defaults),
        Err(ParseError::Invalid(error)) => Err(error),
        Err(ParseError::Help(_)) => unreachable!("only an argument asks for help"),
    };
    config.map_err(|(ConfigError::Usage(message) | ConfigError::Invalid(message))| redact(&message))
}

/// Returns a warning for each flag or gate that does nothing in `config`.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    [
        mistakes(flags, config),
        flags.warnings.clone(),
        flags::gates::warnings(flags),
        flags::member::warnings(flags),
        flags::tls::warnings(flags, config),
        flags::monitoring::warnings(flags, config),
        flags::discovery::warnings(flags, config),
        flags::features::warnings(flags, config),
        flags::auto_compaction::warnings(flags, config),
        flags::logging::warnings(flags, config),
        flags::keystead::warnings(flags, config),
        flags::clustering::warnings(flags, config),
        flags::standby::warnings(flags),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::time::Duration;

    use keystead_server::config::{AutoCompaction, DEFAULT_QUOTA_BYTES, Listen, ListenAddress};

    use super::*;

    fn built(args: &[&str]) -> Result<Config, ConfigError> {
        let args = args.iter().map(|arg| (*arg).to_owned());
        build(
            &crate::args::read("serve", args, std::iter::empty()).expect("known flags"),
            Defaults::Keystead,
        )
    }

    #[test]
    fn the_defaults_are_those_of_etcd() {
        let config = built(&[]).expect("valid");
        assert_eq!(config.data_dir, PathBuf::from("default.keystead"));
        assert_eq!(
            config.listen_client,
            [Listen::from(ListenAddress::Tcp(
                ([127, 0, 0, 1], 2379).into()
            ))]
        );
        assert_eq!(config.advertise_peer_urls, ["http://localhost:2380"]);
        assert_eq!(config.quota_bytes, Some(DEFAULT_QUOTA_BYTES));
        assert_eq!(config.auto_compaction, AutoCompaction::Off);
    }

    #[test]
    fn errors_name_the_flag() {
        for (args, part) in [
            (
                &["--listen-client-urls=http://127.0.0.1:1"][..],
                "--advertise-client-urls",
            ),
            (
                &["--listen-peer-urls=http://example.com:2380"],
                "http://example.com:2380",
            ),
            (&["--election-timeout=300"], "--election-timeout"),
            (&["--election-timeout=60000"], "--election-timeout"),
            (&["--heartbeat-interval=0"], "--heartbeat-interval"),
            (&["--initial-cluster-state=old"], "-initial-cluster-state"),
            (&["--feature-gates=Nope=true"], "-feature-gates"),
            (
                &["--listen-peer-urls=https://localhost:1"],
                "KeyFile and CertFile are not presented",
            ),
            (
                &["--advertise-client-urls=http://:2379"],
                "--advertise-client-urls",
            ),
            (&["--compaction-batch-limit=-1"], "compaction-batch-limit"),
            (&["--max-concurrent-streams=4294967296"], "out of range"),
            (&["--auto-compaction-mode=never"], "auto-compaction-mode"),
            (&["--reported-version=latest"], "--reported-version"),
            (&["--unflushed-limit-bytes=1000"], "--unflushed-limit-bytes"),
            (&["--memory-budget-bytes=1000"], "--memory-budget-bytes"),
            (
                &["--compact-hash-check-time=0s"],
                "--compact-hash-check-time must be >0",
            ),
            (
                &["--lease-checkpoint-interval=0s"],
                "--lease-checkpoint-interval must be >0",
            ),
            (
                &["--feature-gates=LeaseCheckpointPersist=true"],
                "LeaseCheckpointPersist requires",
            ),
            (
                &[
                    "--experimental-initial-corrupt-check",
                    "--feature-gates=InitialCorruptCheck=false",
                ],
                "cannot specify both flags: --experimental-initial-corrupt-check=true and \
                 --feature-gates=InitialCorruptCheck=false at the same time",
            ),
        ] {
            let (ConfigError::Usage(message) | ConfigError::Invalid(message)) =
                built(args).expect_err("refused");
            assert!(message.contains(part), "{args:?}: {message}");
        }
    }

    #[test]
    fn corruption_checks_are_off_by_default_and_have_two_kinds_of_flags() {
        let checks = |args: &[&str]| {
            let config = built(args).expect("valid");
            let times = [
                config.corrupt_check_interval,
                config.compact_hash_check_interval,
            ];
            (
                config.consensus.initial_corrupt_check,
                times.map(|it| it.map(|it| it.as_secs())),
            )
        };
        for (args, expected) in [
            (&["--compact-hash-check-time=5s"][..], (false, [None, None])),
            (
                &["--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true"],
                (true, [None, Some(60)]),
            ),
            (
                &[
                    "--experimental-initial-corrupt-check",
                    "--experimental-compact-hash-check-enabled=true",
                    "--experimental-compact-hash-check-time=5s",
                    "--experimental-corrupt-check-time=7s",
                ],
                (true, [Some(7), Some(5)]),
            ),
            (&["--corrupt-check-time=7s"], (false, [Some(7), None])),
        ] {
            assert_eq!(checks(args), expected, "{args:?}");
        }
    }

    #[test]
    fn lease_checkpoints_need_a_feature_gate_or_its_older_flag() {
        let interval = |args: &[&str]| {
            let config = built(args).expect("valid");
            config.lease_checkpoint_interval.map(|it| it.as_secs())
        };
        for (args, expected) in [
            (&["--lease-checkpoint-interval=7s"][..], None),
            (&["--feature-gates=LeaseCheckpoint=true"], Some(300)),
            (&["--feature-gates=AllAlpha=true"], Some(300)),
            (
                &["--feature-gates=LeaseCheckpoint=false,AllAlpha=true,LeaseCheckpointPersist=0"],
                None,
            ),
            (
                &[
                    "--experimental-enable-lease-checkpoint",
                    "--experimental-enable-lease-checkpoint-persist",
                    "--lease-checkpoint-interval=7s",
                ],
                Some(7),
            ),
        ] {
            assert_eq!(interval(args), expected, "{args:?}");
        }
    }

    #[test]
    fn repeated_and_empty_values_are_read_as_in_etcd() {
        let (a, b) = ("http://127.0.0.1:1", "http://127.0.0.1:2");
        let both = format!("{a},{b}");
        for (flag, values, same) in [
            ("name", &["a", "b"][..], "b"),
            ("max-txn-ops", &["1", "2"], "2"),
            ("host-whitelist", &["a", "b"], "b"),
            ("listen-peer-urls", &[a, b], b),
            ("listen-peer-urls", &[&both, a], &both),
            ("listen-peer-urls", &[a, ""], a),
            ("listen-peer-urls", &[""], "http://localhost:2380"),
            ("listen-metrics-urls", &["", a], a),
            ("cors", &[a, b], b),
            ("cors", &[&both, b], &both),
            ("cors", &[a, "*"], "*"),
            ("auto-compaction-retention", &["0", ""], ""),
            ("warning-unary-request-duration", &["0"], "300ms"),
        ] {
            let with = |values: &[&str]| {
                let args = Vec::from_iter(values.iter().map(|value| format!("--{flag}={value}")));
                let config = built(&Vec::from_iter(args.iter().map(String::as_str)));
                format!("{:?}", config.expect(flag))
            };
            assert_eq!(with(values), with(&[same]), "{flag} {values:?}");
        }
    }

    #[test]
    fn a_negative_quota_means_no_limit() {
        assert_eq!(
            built(&["--quota-backend-bytes=-1"])
                .expect("valid")
                .quota_bytes,
            None
        );
        assert_eq!(
            built(&["--quota-backend-bytes=5"])
                .expect("valid")
                .quota_bytes,
            Some(5)
        );
    }

    /// Some flags state their default in their own words, such as `new` or `periodic`.
    #[test]
    fn the_defaults_of_flags_are_those_of_the_server() {
        let built = built(&[]).expect("valid");
        assert_eq!(format!("{built:#?}"), format!("{:#?}", Config::default()));
    }

    #[test]
    fn zero_and_too_short_intervals_are_treated_as_in_etcd() {
        let defaults = Config::default();
        for args in [
            &["--grpc-keepalive-interval=0"][..],
            &[
                "--grpc-keepalive-timeout=0s",
                "--grpc-keepalive-interval=1s",
            ],
        ] {
            let keepalive = built(args).expect("valid").keepalive;
            assert_eq!(keepalive.interval, defaults.keepalive.interval, "{args:?}");
            assert_eq!(keepalive.timeout, defaults.keepalive.timeout, "{args:?}");
        }
        let interval = |text| {
            let arg = format!("--watch-progress-notify-interval={text}");
            built(&[arg.as_str()])
                .expect("valid")
                .watch_progress_interval
        };
        assert_eq!(interval("0"), defaults.watch_progress_interval);
        assert_eq!(interval("1ms"), Duration::from_millis(100));
        let batch = built(&["--compaction-batch-limit=0"]).expect("valid");
        assert_eq!(
            batch.consensus.compaction_batch,
            defaults.consensus.compaction_batch
        );
    }

    #[test]
    fn unix_sockets_can_be_listened_on_and_advertised() {
        let config = built(&[
            "--listen-client-urls=unix://localhost:2379,http://127.0.0.1:1",
            "--advertise-client-urls=unix://localhost:2379",
        ])
        .expect("valid");
        let listeners = config
            .listen_client
            .iter()
            .map(|listen| listen.address.to_string());
        assert_eq!(Vec::from_iter(listeners), ["127.0.0.1:1", "localhost:2379"]);
        assert_eq!(config.advertise_client_urls, ["unix://localhost:2379"]);
    }
}
