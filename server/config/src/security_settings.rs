//! Recognizes security settings. etcd ignores unknown keys in its configuration file, and all flags
//! given alongside that file. If such a setting concerns security, the member would run with less
//! protection than its operator believes, so it does not start.

/// A name that contains one of these concerns security, also without separators, as in
/// `requireAuth`.
#[rustfmt::skip]
const STEMS: [&str; 12] = [
    "allowed", "auth", "cert", "cipher", "crl", "password", "secur", "ssl", "tls", "transport", "trusted", "whitelist",
];
/// These are too short for that, and count only between separators.
const WORDS: [&str; 3] = ["ca", "cors", "key"];

/// Whether the name of a flag, or the path of a key in the file, concerns security. It need not be
/// a known one.
pub fn concerns_security(name: &str) -> bool {
    let name = name.to_lowercase();
    let mut words = name.split(['-', '_', '.', ' ']);
    words.any(|word| WORDS.contains(&word)) || STEMS.iter().any(|stem| name.contains(stem))
}

/// Returns the line number of the key with this dotted path. The YAML parser keeps no positions.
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
