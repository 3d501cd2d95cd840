//! Recognizes the settings that protect a member. etcd ignores unknown keys in its file, and all flags beside the file.
//! If such a setting concerns security, the member would run with less protection than its operator believes, so it does not
//! start.

/// A name that has one of these between its separators concerns security.
const WORDS: [&str; 16] = [
    "allowed",
    "auth",
    "authentication",
    "ca",
    "cacert",
    "cert",
    "certificate",
    "cipher",
    "cors",
    "crl",
    "password",
    "secure",
    "security",
    "ssl",
    "tls",
    "whitelist",
];

/// Whether the name of a flag, or the path of a key in the file, concerns security. It need not be a known one.
pub fn concerns_security(name: &str) -> bool {
    let name = name.to_lowercase();
    let mut words = name.split(['-', '_', '.', ' ']);
    words.any(|word| WORDS.contains(&word))
        || name.contains("transport")
        || name.ends_with("tlsinfo")
}

/// The number of the line on which the key with this dotted path stands. The YAML parser keeps no positions.
pub fn line_of(text: &str, path: &str) -> Option<usize> {
    let lines = Vec::from_iter(text.lines());
    let mut found = 0;
    for (depth, key) in path.split('.').enumerate() {
        let has_key = |line: &&str| {
            let code = line.split(" #").next().unwrap_or_default();
            let is_nested = code.starts_with([' ', '\t']);
            let mut keys = code
                .split([':', '{', ','])
                .map(|it| it.trim().trim_matches(['"', '\'']));
            (depth > 0 || !is_nested) && keys.any(|it| it == key)
        };
        found += lines[found..].iter().position(has_key)?;
    }
    Some(found + 1)
}
