//! Keys as a tree, as the web UI shows it: a directory ends with a slash, and a leading slash
//! belongs to the first name.

/// The child of a directory that is or contains `key`, and whether it is a directory. The directory
/// is the first `directory_bytes` of the key.
pub(super) fn child(key: &[u8], directory_bytes: usize) -> (&[u8], bool) {
    let from = directory_bytes.max(1).min(key.len());
    match key[from..].iter().position(|byte| *byte == b'/') {
        Some(slash) => (&key[..=from + slash], true),
        None => (key, false),
    }
}

/// The directory that contains a key or a directory. Empty at the top.
pub(super) fn parent(path: &[u8]) -> &[u8] {
    let inner = &path[..path.len().saturating_sub(1)];
    match inner.iter().rposition(|byte| *byte == b'/') {
        None | Some(0) => &[],
        Some(slash) => &path[..=slash],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_the_child_of_its_parent() {
        for (path, dir) in [
            ("a", ""),
            ("/", ""),
            ("/a/", ""),
            ("//", ""),
            ("/a/b", "/a/"),
            ("a//", "a/"),
        ] {
            assert_eq!(parent(path.as_bytes()), dir.as_bytes(), "{path}");
            assert_eq!(child(path.as_bytes(), dir.len()).0, path.as_bytes());
        }
    }
}
