//! Builds the validated [`Config`] from the flag values. It has no code for individual flags: it sets the fields
//! that flags are bound to, and lets each file in `flags/` read the rest.

use keystead_server::Config;
use keystead_server::tls::redact;

use crate::file;
use crate::flags::{self, TABLE};
use crate::given::{Given, Refusal};

/// Builds the configuration. The default data directory is `<name>.<suffix>`.
///
/// # Errors
/// A message that names the flag and says what to do.
pub fn build(given: &Given, suffix: &str) -> Result<Config, Refusal> {
    let mut config = Config::default();
    for flag in TABLE.flags().filter(|flag| given.get(flag.name).is_some()) {
        if let Some(field) = flag.field(&mut config) {
            given.parse(flag.name, |text| field.set(text))?;
        }
    }
    let gates = flags::gates::of(given)?;
    flags::member::apply(given, suffix, &mut config)?;
    flags::tls::apply(given, &mut config)?;
    flags::monitoring::apply(given, &mut config)?;
    flags::discovery::apply(given, &mut config)?;
    flags::features::apply(given, gates, &mut config)?;
    config.auto_compaction = flags::auto_compaction::of(given)?;
    flags::logging::apply(given, &mut config);
    flags::http::apply(given, &mut config)?;
    flags::auth::apply(given, &mut config)?;
    flags::keystead::apply(given, gates, &mut config)?;
    flags::clustering::apply(given, gates, &mut config)?;
    Ok(config)
}

/// The member that `keystead serve --config-file` would start, for the commands that work on its data.
///
/// # Errors
/// Why that member would not start.
pub fn read_config_file(path: &str) -> Result<Config, String> {
    if std::path::Path::new(path).is_dir() {
        return Err(format!(
            "{path} is a directory: pass the configuration file in it, such as keystead.yaml"
        ));
    }
    let config = file::read(path).and_then(|given| build(&given, "keystead"));
    config.map_err(|(Refusal::Usage(sentence) | Refusal::Invalid(sentence))| redact(&sentence))
}

/// Returns a warning for each flag or gate that does nothing in `config`.
pub fn warnings(given: &Given, config: &Config) -> Vec<String> {
    [
        given.warnings.clone(),
        flags::gates::warnings(given),
        flags::member::warnings(given),
        flags::tls::warnings(given, config),
        flags::monitoring::warnings(given, config),
        flags::discovery::warnings(given, config),
        flags::features::warnings(given, config),
        flags::auto_compaction::warnings(given, config),
        flags::logging::warnings(given, config),
        flags::auth::warnings(given, config),
        flags::keystead::warnings(given, config),
        flags::clustering::warnings(given, config),
        flags::standby::warnings(given),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::time::Duration;

    use keystead_server::config::{AutoCompaction, DEFAULT_QUOTA_BYTES, Listen, ListenAddress};

    use super::*;

    fn built(words: &[&str]) -> Result<Config, Refusal> {
        let words = words.iter().map(|word| (*word).to_owned());
        build(
            &crate::args::read("serve", words, std::iter::empty()).expect("known flags"),
            "keystead",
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
        for (words, part) in [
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
            let (Refusal::Usage(sentence) | Refusal::Invalid(sentence)) =
                built(words).expect_err("refused");
            assert!(sentence.contains(part), "{words:?}: {sentence}");
        }
    }

    #[test]
    fn corruption_checks_are_off_by_default_and_have_two_kinds_of_flags() {
        let checks = |words: &[&str]| {
            let config = built(words).expect("valid");
            let times = [
                config.corrupt_check_interval,
                config.compact_hash_check_interval,
            ];
            (
                config.consensus.initial_corrupt_check,
                times.map(|it| it.map(|it| it.as_secs())),
            )
        };
        for (words, expected) in [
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
            assert_eq!(checks(words), expected, "{words:?}");
        }
    }

    #[test]
    fn lease_checkpoints_need_a_feature_gate_or_its_older_flag() {
        let interval = |words: &[&str]| {
            let config = built(words).expect("valid");
            config.lease_checkpoint_interval.map(|it| it.as_secs())
        };
        for (words, expected) in [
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
            assert_eq!(interval(words), expected, "{words:?}");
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
            ("auto-compaction-retention", &[""], "0"),
            ("warning-unary-request-duration", &["0"], "300ms"),
        ] {
            let with = |values: &[&str]| {
                let words = Vec::from_iter(values.iter().map(|value| format!("--{flag}={value}")));
                let config = built(&Vec::from_iter(words.iter().map(String::as_str)));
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
        for words in [
            &["--grpc-keepalive-interval=0"][..],
            &[
                "--grpc-keepalive-timeout=0s",
                "--grpc-keepalive-interval=1s",
            ],
        ] {
            let keepalive = built(words).expect("valid").keepalive;
            assert_eq!(keepalive.interval, defaults.keepalive.interval, "{words:?}");
            assert_eq!(keepalive.timeout, defaults.keepalive.timeout, "{words:?}");
        }
        let interval = |text| {
            let word = format!("--watch-progress-notify-interval={text}");
            built(&[word.as_str()])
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
        let listened = config
            .listen_client
            .iter()
            .map(|listen| listen.address.to_string());
        assert_eq!(Vec::from_iter(listened), ["127.0.0.1:1", "localhost:2379"]);
        assert_eq!(config.advertise_client_urls, ["unix://localhost:2379"]);
    }
}
