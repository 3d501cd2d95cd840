//! Tells the misspelled names of settings from those that belong to other software: to a release of
//! etcd, to Kubernetes or to a container image.

use crate::flag::Effect;
use crate::flags::{TABLE, VERSION};

/// The keys that some release of etcd has read from its file, and that are no flags here.
const KEYS_OF_ETCD: [&str; 16] = [
    "client-transport-security.skip-client-san-verification",
    "debug",
    "enable-v2",
    "experimental-enable-v2v3",
    "experimental-set-member-localaddr",
    "experimental-wait-cluster-ready-timeout",
    "grpc-additional-server-options",
    "log-output",
    "log-package-levels",
    "next-cluster-version-compatible",
    "proxy",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
];

/// A name that is shorter resembles a flag only with one wrong letter, as `port` and `cors` show.
const SHORT_NAME_BYTES: usize = 8;

/// Whether a key of the file is meant to have no effect here. By convention, those that begin with
/// `x-` hold YAML anchors.
pub fn is_foreign_key(key: &str) -> bool {
    let key = key.to_lowercase();
    key.starts_with("x-") || KEYS_OF_ETCD.contains(&key.as_str())
}

/// Returns the flag of which `name` is probably a misspelling, in the form of a key or of the end of
/// an environment variable.
pub fn intended_flag(name: &str) -> Option<&'static str> {
    let name = name.to_lowercase().replace('_', "-");
    let most = if name.len() < SHORT_NAME_BYTES { 1 } else { 2 };
    let flags = TABLE
        .names()
        .filter(|(flag, it)| matches!(it.effect, Effect::Configures(_)) && *flag != VERSION);
    let distances = flags.map(|(flag, _)| (strsim::damerau_levenshtein(flag, &name), flag));
    let (distance, flag) = distances.min()?;
    (distance <= most && !is_foreign_key(&name)).then_some(flag)
}
