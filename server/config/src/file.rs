//! Reads the file of `--config-file`, in etcd's YAML format, into the same flag values as flags and
//! environment variables.
//!
//! As in etcd, keys are the names of flags in any case, and null counts as absent. An unknown key
//! is a mistake, and one that concerns security is an error with etcd's defaults too. Values must
//! have the flag's type. A duration is a number of nanoseconds, or a text such as `5s`.

use std::fs::File;
use std::io::Read;
use std::path;

use keystead_server::config::is_secret_flag;
use keystead_server::tls::text_file::decode;
use serde_json::{Map, Number, Value};

use crate::flag_set::{ConfigError, FlagSet, Origin};
use crate::flags::{CONFIG_FILE, TABLE, VERSION};
use crate::security_settings::{concerns_security, line_of};
use crate::unknown_settings::{intended_flag, is_foreign_key};
use crate::value::Kind;
use crate::yaml;

/// The largest file. etcd's sample, which explains every option, has 4 KiB.
const MAX_FILE_BYTES: usize = 256 << 10;

/// The flag that each key of an object sets.
type Keys = &'static [(&'static str, &'static str)];

/// The objects in the file, by their path.
const OBJECTS: &[(&str, Keys)] = &[
    (
        "client-transport-security",
        &[
            ("cert-file", "cert-file"),
            ("key-file", "key-file"),
            ("client-cert-file", "client-cert-file"),
            ("client-key-file", "client-key-file"),
            ("client-cert-auth", "client-cert-auth"),
            ("trusted-ca-file", "trusted-ca-file"),
            ("auto-tls", "auto-tls"),
            // The name up to etcd 3.3, which Bitnami's image still writes.
            ("ca-file", "trusted-ca-file"),
            ("crl-file", "client-crl-file"),
            ("allowed-cn", "client-cert-allowed-cn"),
            ("allowed-hostname", "client-cert-allowed-hostname"),
        ],
    ),
    (
        "peer-transport-security",
        &[
            ("cert-file", "peer-cert-file"),
            ("key-file", "peer-key-file"),
            ("client-cert-file", "peer-client-cert-file"),
            ("client-key-file", "peer-client-key-file"),
            ("client-cert-auth", "peer-client-cert-auth"),
            ("trusted-ca-file", "peer-trusted-ca-file"),
            ("auto-tls", "peer-auto-tls"),
            ("ca-file", "peer-trusted-ca-file"),
            ("crl-file", "peer-crl-file"),
            ("allowed-cn", "peer-cert-allowed-cn"),
            ("allowed-hostname", "peer-cert-allowed-hostname"),
            (
                "skip-client-san-verification",
                "peer-skip-client-san-verification",
            ),
        ],
    ),
    (
        "socket-options",
        &[
            ("reuse-port", "socket-reuse-port"),
            ("reuse-address", "socket-reuse-address"),
        ],
    ),
    ("discovery-config", &[("token", "discovery-token")]),
    (
        "discovery-config.client",
        &[
            ("endpoints", "discovery-endpoints"),
            ("request-timeout", "discovery-request-timeout"),
            ("dial-timeout", "discovery-dial-timeout"),
            ("keepalive-time", "discovery-keepalive-time"),
            ("keepalive-timeout", "discovery-keepalive-timeout"),
        ],
    ),
    (
        "discovery-config.client.secure",
        &[
            ("cert", "discovery-cert"),
            ("key", "discovery-key"),
            ("cacert", "discovery-cacert"),
            ("insecure-transport", "discovery-insecure-transport"),
            (
                "insecure-skip-tls-verify",
                "discovery-insecure-skip-tls-verify",
            ),
        ],
    ),
    (
        "discovery-config.client.auth",
        &[
            ("username", "discovery-user"),
            ("password", "discovery-password"),
        ],
    ),
];

/// The one key whose name differs from that of its flag in etcd.
const SNAPSHOT_ENTRIES: (&str, &str) = (
    "experimental-snapshot-catch-up-entries",
    "experimental-snapshot-catchup-entries",
);

/// The one key that is no flag. With it, a directory with the file and its certificates works
/// wherever it is copied.
const PATHS_FROM_FILE: &str = "paths-from-this-file";

/// Reads the file.
///
/// # Errors
/// The file cannot be read, is too large, is not YAML, or has a value of the wrong type.
pub fn read(path: &str) -> Result<FlagSet, ConfigError> {
    let mut bytes = Vec::new();
    let file = File::open(path).map(|file| file.take(MAX_FILE_BYTES as u64 + 1));
    let read = file.and_then(|mut file| file.read_to_end(&mut bytes));
    read.map_err(|error| format!("open {path}: {error}"))?;
    if bytes.len() > MAX_FILE_BYTES {
        let limit = MAX_FILE_BYTES >> 10;
        return Err(format!("{path}: a configuration file may have at most {limit} KiB").into());
    }
    let text = decode(&bytes).ok_or_else(|| format!("{path}: neither UTF-8 nor UTF-16"))?;
    let mut flags = parse(&text).map_err(|error| match error {
        ConfigError::Invalid(message) | ConfigError::Usage(message) => {
            ConfigError::Invalid(format!("{path}: {message}"))
        }
    })?;
    if flags.has_paths_from_file {
        let file = path::absolute(path).map_err(|error| format!("{path}: {error}"))?;
        flags.resolve_paths(file.parent().unwrap_or(&file));
    }
    flags.file = Some(path.to_owned());
    Ok(flags)
}

fn parse(text: &str) -> Result<FlagSet, ConfigError> {
    let mut flags = FlagSet::new(TABLE);
    let (root, ignored) = yaml::parse(text)?;
    for part in ignored {
        // A repeated option overrides the first, but a repeated section drops all options in it.
        let key = part.duplicate_key.as_deref().unwrap_or_default();
        if keys_of(key).is_some() && concerns_security(key) {
            return Err(format!("{part}; no security setting is ignored").into());
        }
        let is_override = part.duplicate_key.is_some() && keys_of(key).is_none();
        let list = match is_override {
            true => &mut flags.warnings,
            false => &mut flags.mistakes,
        };
        list.push(format!("the configuration file, {part}"));
    }
    match root {
        Value::Null => {}
        Value::Object(options) => take_all(&mut flags, options)?,
        _ => return Err("not a map of options".to_owned().into()),
    }
    if let Some((key, why)) = flags.ignored_security.first() {
        let line = line_of(text, key).map_or_else(String::new, |line| format!("line {line}: "));
        return Err(format!("{line}{key}: {why}; no security setting is ignored").into());
    }
    Ok(flags)
}

fn take_all(flags: &mut FlagSet, options: Map<String, Value>) -> Result<(), ConfigError> {
    for (key, value) in options {
        let name = key.to_lowercase();
        match keys_of(&name) {
            Some(keys) => take_object(flags, &key, keys, value)?,
            None if name == PATHS_FROM_FILE => {
                let switch = value.as_bool();
                flags.has_paths_from_file =
                    switch.ok_or_else(|| wrong_type(&key, &value, "true or false"))?;
            }
            None if name == SNAPSHOT_ENTRIES.0 => take(flags, &key, SNAPSHOT_ENTRIES.1, &value)?,
            None => take(flags, &key, &name, &value)?,
        }
    }
    Ok(())
}

/// Returns the keys of the object at `path`, or None if no object belongs there.
fn keys_of(path: &str) -> Option<Keys> {
    let mut objects = OBJECTS.iter();
    let found = objects.find(|(object, _)| *object == path.to_lowercase());
    found.map(|(_, keys)| *keys)
}

fn take_object(
    flags: &mut FlagSet,
    object: &str,
    keys: Keys,
    value: Value,
) -> Result<(), ConfigError> {
    let inner = match value {
        Value::Null => return Ok(()),
        Value::Object(inner) => inner,
        // The value may be a password.
        _ => return Err(wrong_type(object, &"...".into(), "a map")),
    };
    for (key, value) in inner {
        let whole = format!("{object}.{key}");
        if let Some(keys) = keys_of(&whole) {
            take_object(flags, &whole, keys, value)?;
            continue;
        }
        let key = key.to_lowercase();
        let name = keys
            .iter()
            .find(|(known, flag)| *known == key || *flag == key);
        take(flags, &whole, name.map_or("", |(_, flag)| flag), &value)?;
    }
    Ok(())
}

/// Sets the flag `name` from the value of `key`.
fn take(flags: &mut FlagSet, key: &str, name: &str, value: &Value) -> Result<(), ConfigError> {
    let flag = TABLE
        .find(name)
        .filter(|_| name != VERSION && name != CONFIG_FILE);
    let (kind, text) = match flag.map(|(_, flag)| flag.kind()) {
        Some(Kind::Ignored) | None => {
            note_unknown(flags, key, value, flag.is_some());
            return Ok(());
        }
        Some(kind) if is_default(kind, name, value) => return Ok(()),
        Some(kind) => {
            let hidden = is_secret_flag(name).then(|| Value::from("..."));
            let shown = hidden.as_ref().unwrap_or(value);
            let text =
                as_flag(kind, value).ok_or_else(|| wrong_type(key, shown, expected_type(kind)))?;
            (kind, text)
        }
    };
    if concerns_security(key) && flags.text(name).is_some_and(|other| other != text) {
        if text.is_empty() {
            return Ok(());
        }
        flags.ignored_security.push((
            key.to_owned(),
            "another key gives this option another value",
        ));
    }
    let nanos = text
        .strip_suffix("ns")
        .and_then(|it| it.parse::<u64>().ok());
    if let (Kind::Duration, Some(nanos @ 1..1_000_000)) = (kind, nanos) {
        flags.mistakes.push(format!(
            "{key} is {nanos} nanoseconds; for seconds, write {nanos}s"
        ));
    }
    // As in etcd, an empty list of URLs in a file means the default.
    if kind != Kind::Urls || !text.is_empty() {
        flags.take(name, &text, Origin::File)?;
    }
    Ok(())
}

fn note_unknown(flags: &mut FlagSet, written: &str, value: &Value, is_flag_of_etcd: bool) {
    // A missing space or colon makes the value a part of the key.
    let key = written.split([':', '=', ' ']).next().unwrap_or_default();
    let is_empty = value.is_null() || value == "";
    let unknown = format!("unknown option {key:?} in the configuration file");
    if is_flag_of_etcd || is_foreign_key(key) || is_empty && key == written {
        return flags.warnings.push(unknown);
    }
    if concerns_security(key) && !is_empty {
        let why = "unknown or misplaced option";
        flags.ignored_security.push((key.to_owned(), why));
    }
    flags.mistakes.push(match intended_flag(key) {
        _ if key != written => format!("{unknown}: write a colon and a space after it"),
        Some(flag) => format!("{unknown}: correct it to {flag}, or remove it"),
        None => format!("{unknown}: correct or remove it"),
    });
}

/// Whether the value means the default: null, or an empty text for a flag that cannot be empty.
/// Templates write these for an option that was left out. As in etcd, so does a validity of 0.
fn is_default(kind: Kind, name: &str, value: &Value) -> bool {
    let is_text = matches!(kind, Kind::Text) && name != "initial-cluster-state";
    value.is_null()
        || (name == "self-signed-cert-validity" && *value == 0)
        || (!is_text && value.as_str().is_some_and(|text| text.trim().is_empty()))
}

/// Converts a value to the text of a flag. None if it has another type. Quoted numbers and booleans
/// are accepted. A number such as `8.589934592e+09`, as some templates print it, becomes a whole
/// number.
fn as_flag(kind: Kind, value: &Value) -> Option<String> {
    match (kind, value) {
        (Kind::Unsigned | Kind::Seconds | Kind::Integer | Kind::Duration, Value::String(text)) => {
            match yaml::number(text.trim()) {
                Some(number) => as_flag(kind, &Value::Number(number)),
                None => Some(text.trim().to_owned()),
            }
        }
        (Kind::Text, Value::Number(number)) if !number.is_f64() => Some(number.to_string()),
        (Kind::Text | Kind::Choice(_) | Kind::Urls, Value::String(text)) => Some(text.clone()),
        (Kind::List, Value::Array(texts)) => {
            let texts: Option<Vec<&str>> = texts.iter().map(Value::as_str).collect();
            Some(texts?.join(","))
        }
        (Kind::Switch, Value::Bool(on)) => Some(on.to_string()),
        (Kind::Switch, Value::String(text)) => yaml_1_1_bool(text.trim()),
        (Kind::Unsigned | Kind::Seconds | Kind::Integer, Value::Number(number)) => whole(number),
        (Kind::Duration, Value::Number(number)) => Some(format!("{}ns", whole(number)?)),
        _ => None,
    }
}

fn whole(number: &Number) -> Option<String> {
    match number.as_f64() {
        Some(float) if number.is_f64() => (float.fract() == 0.0).then(|| float.to_string()),
        _ => Some(number.to_string()),
    }
}

/// Parses the booleans of YAML 1.1, which etcd accepts.
fn yaml_1_1_bool(text: &str) -> Option<String> {
    match text.to_lowercase().as_str() {
        "yes" | "y" | "on" => Some("true".to_owned()),
        "no" | "n" | "off" => Some("false".to_owned()),
        "true" | "false" => Some(text.to_lowercase()),
        _ => None,
    }
}

fn expected_type(kind: Kind) -> &'static str {
    match kind {
        Kind::Text | Kind::Choice(_) | Kind::Urls | Kind::Ignored => "a string; put it in quotes",
        Kind::List => "a list of strings",
        Kind::Switch => "true or false",
        Kind::Unsigned | Kind::Seconds | Kind::Integer => "a whole number",
        Kind::Duration => "a whole number of nanoseconds; 5000000000 is 5 s",
    }
}

fn wrong_type(key: &str, value: &Value, expected: &str) -> ConfigError {
    // Wrong indentation can put a password below any key.
    let value = match value {
        Value::Object(_) => "{...}".to_owned(),
        Value::Array(_) => "[...]".to_owned(),
        scalar => scalar.to_string(),
    };
    ConfigError::Invalid(format!(
        "{key}: {value} has the wrong type; expected {expected}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_all_types_are_converted_to_flag_values() {
        let flags = parse(
            "name: m1\n\
             MAX-TXN-OPS: 9\n\
             quota-backend-bytes: -1\n\
             watch-progress-notify-interval: 5000000000\n\
             auto-compaction-retention: '1'\n\
             log-outputs: [stderr, /tmp/log]\n\
             pre-vote: yes\n\
             initial-cluster: null\n\
             initial-cluster-token: ''\n\
             client-transport-security:\n  auto-tls: false\n  cert-file: ''\n",
        )
        .expect("valid");
        for (name, text) in [
            ("name", "m1"),
            ("max-txn-ops", "9"),
            ("quota-backend-bytes", "-1"),
            ("watch-progress-notify-interval", "5000000000ns"),
            ("auto-compaction-retention", "1"),
            ("log-outputs", "stderr,/tmp/log"),
        ] {
            assert_eq!(flags.get(name), Some(text), "{name}");
        }
        assert_eq!(flags.get("initial-cluster"), None);
        assert_eq!(flags.warnings.len(), 1, "pre-vote has no effect");
    }

    #[test]
    fn values_are_read_as_editors_and_templates_write_them() {
        let text = "name: 7\n\
             quota-backend-bytes: 8.589934592e+09\n\
             max-txn-ops: '128'\n\
             heartbeat-interval: ''\n\
             initial-cluster-state: ''\n\
             strict-reconfig-check: 'True'\n\
             watch-progress-notify-interval: 5s\n\
             corrupt-check-time: '60000000000'\n";
        let utf_16 = |unit: fn(u16) -> [u8; 2]| {
            let units = std::iter::once(0xfeff).chain(text.encode_utf16());
            units.flat_map(unit).collect::<Vec<u8>>()
        };
        for bytes in [
            text.as_bytes().to_vec(),
            [&b"\xef\xbb\xbf"[..], text.as_bytes()].concat(),
            text.replace('\n', "\r\n").into_bytes(),
            utf_16(u16::to_le_bytes),
            utf_16(u16::to_be_bytes),
        ] {
            let flags = parse(&decode(&bytes).expect("text")).expect("taken");
            for (name, value) in [
                ("name", Some("7")),
                ("quota-backend-bytes", Some("8589934592")),
                ("max-txn-ops", Some("128")),
                ("heartbeat-interval", None),
                ("initial-cluster-state", None),
                ("strict-reconfig-check", Some("true")),
                ("watch-progress-notify-interval", Some("5s")),
                ("corrupt-check-time", Some("60000000000ns")),
            ] {
                assert_eq!(flags.get(name), value, "{name}");
            }
        }
        assert_eq!(decode(b"name: \xe9"), None);
    }

    #[test]
    fn numbers_are_read_as_in_yaml_1_1() {
        for (written, number) in [
            ("8_589_934_592", "8589934592"),
            ("1__0_", "10"),
            ("+1_0", "10"),
            ("0x_1F", "31"),
            ("0X1f", "31"),
            ("0b1_1", "3"),
            ("0o17", "15"),
            ("017", "15"),
            ("019", "19"),
            ("1_0.0", "10"),
            ("1_0e2", "1000"),
            ("1e17", "100000000000000000"),
        ] {
            let text = format!("quota-backend-bytes: {written}\ncorrupt-check-time: {written}");
            let flags = parse(&text).expect(written);
            assert_eq!(flags.get("quota-backend-bytes"), Some(number), "{written}");
            assert_eq!(
                flags.get("corrupt-check-time"),
                Some(&*format!("{number}ns"))
            );
        }
        for written in ["_1", "1_0.5", "1:30", "inf", "1e30"] {
            assert!(
                parse(&format!("quota-backend-bytes: {written}")).is_err(),
                "{written}"
            );
        }
    }

    #[test]
    fn a_file_above_the_size_limit_is_refused() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let path = file.path().to_str().expect("a name of text");
        std::fs::write(path, "#".repeat(MAX_FILE_BYTES)).expect("written");
        read(path).expect("not above the limit");
        std::fs::write(path, "#".repeat(MAX_FILE_BYTES + 1)).expect("written");
        for path in [path, "/dev/zero"] {
            let message = format!("{path}: a configuration file may have at most 256 KiB");
            assert_eq!(read(path).map(drop), Err(ConfigError::Invalid(message)));
        }
    }

    #[test]
    fn a_value_of_the_wrong_type_is_refused_with_its_key() {
        for (text, key) in [
            ("max-txn-ops: many", "max-txn-ops"),
            ("max-txn-ops: -5", "max-txn-ops"),
            ("max-txn-ops: 1.5", "max-txn-ops"),
            ("name: 1.10", "name"),
            ("name: [m1]", "name"),
            (
                "watch-progress-notify-interval: soon",
                "watch-progress-notify-interval",
            ),
            ("watch-progress-notify-interval: 1.5", "nanoseconds"),
            ("log-outputs: stderr", "log-outputs"),
            ("strict-reconfig-check: 1", "strict-reconfig-check"),
            ("client-transport-security: 5", "client-transport-security"),
            ("listen-client-urls: ftp://x", "URL scheme must be"),
            (
                "client-transport-security: {cert-file: [a]}",
                "client-transport-security.cert-file",
            ),
            ("- name", "map"),
            ("a: [", "not YAML"),
            ("name:\u{a0}m1\nmax-txn-ops: 5", "no-break spaces"),
        ] {
            match parse(text) {
                Err(ConfigError::Invalid(message)) => {
                    assert!(message.contains(key), "{text}: {message}");
                }
                other => panic!("{text}: {other:?}"),
            }
        }
    }

    #[test]
    fn a_security_setting_is_used_or_refused_with_its_line() {
        for (port, key, flag) in [
            ("client", "crl-file", "client-crl-file"),
            ("client", "client-crl-file", "client-crl-file"),
            ("peer", "crl-file", "peer-crl-file"),
            ("peer", "peer-cert-file", "peer-cert-file"),
        ] {
            let flags = parse(&format!("{port}-transport-security: {{{key}: a}}")).expect(key);
            assert_eq!(flags.get(flag), Some("a"));
        }
        for (text, start) in [
            ("requireAuth: true", "line 1: requireAuth"),
            ("key-fle: a", "line 1: key-fle"),
            (
                "peer-transport-security: {crl-file: a}\npeer-transport-security: {}",
                "line 2: the key",
            ),
            ("name: a\nrequre-auth: true", "line 2: requre-auth"),
            (
                "client-transport-securty:\n  cert-file: a",
                "line 1: client-transport-securty",
            ),
            (
                "peer-transport-security:\n  crl-file: a\ncrl-file: a",
                "line 3: crl-file",
            ),
            (
                "peer-transport-security:\n  # nope\n  nope: 1",
                "line 3: peer-transport-security.nope",
            ),
            (
                "peer-transport-security:\n  client-crl-file: a",
                "line 2: peer",
            ),
            (
                "client-transport-security: {tls-min-version: TLS1.3}",
                "line 1: client",
            ),
            (
                "client-cert-auth: true\nclient-transport-security:\n  client-cert-auth: false",
                "line 3: client",
            ),
        ] {
            let Err(ConfigError::Invalid(message)) = parse(text) else {
                panic!("{text} is accepted");
            };
            assert!(message.starts_with(start), "{text}: {message}");
        }
        parse("client-transport-security: {skip-client-san-verification: true, nope: null}")
            .expect("etcd's");
    }

    #[test]
    fn a_duration_that_probably_lacks_its_unit_is_a_mistake() {
        for (written, count) in [("30", 1), ("'30'", 1), ("30s", 0), ("0", 0), ("5000000", 0)] {
            let flags = parse(&format!("drain-timeout: {written}")).expect(written);
            assert_eq!(flags.mistakes.len(), count, "{written}");
        }
    }

    #[test]
    fn whatever_would_be_ignored_is_a_mistake() {
        for (text, part) in [
            ("data_dir: a", "correct it to data-dir"),
            ("dataDir: a", "correct it to data-dir"),
            ("{data-dir:a}", "a colon and a space"),
            ("no-such-option: 5", "no-such-option"),
            ("socket-options: {nope: 5}", "socket-options.nope"),
            ("socket-options: {}\nsocket-options: {}", "line 2"),
            ("config-file: other.yaml", "config-file"),
            ("name: m1\ndata-dir: !env DIR", "line 2"),
            ("name: m1\n---\ndata-dir: a", "line"),
        ] {
            let mistakes = parse(text).expect(text).mistakes;
            let is_reported = matches!(&mistakes[..], [it] if it.contains(part));
            assert!(is_reported, "{text}: {mistakes:?}");
        }
    }

    #[test]
    fn keys_of_any_etcd_anchors_and_overrides_are_no_mistakes() {
        for text in [
            "",
            "enable-v2: true\ndebug: false\nlog-output: default\nproxy: 'off'\nvv: 1",
            "x-certificates: &shared {name: m1}\n<<: *shared",
            "name: a\nname: b",
            "left-out:",
        ] {
            assert_eq!(parse(text).expect(text).mistakes, [""; 0], "{text}");
        }
    }
}
