//! Splits texts that name several endpoints, such as options and environment variables.

/// Returns the endpoints in `text`, which are separated by commas or line ends. Empty parts are
/// skipped. Spaces, quotes and a byte order mark around the text or a part are removed, because
/// `member list -w fields` prints endpoints in quotes and variables are written by hand.
/// `USER:PASSWORD@` before a host has no effect, and is removed so that no message shows it.
///
/// ```
/// let endpoints = keystead_client::split_endpoints(r#""http://10.0.0.1:2379", :2379,"#);
/// assert_eq!(endpoints, ["http://10.0.0.1:2379", ":2379"]);
/// let endpoints = keystead_client::split_endpoints("https://me:se/cret@a:1,me:secret@b,c:1/v@3");
/// assert_eq!(endpoints, ["https://a:1", "b", "c:1/v@3"]);
/// ```
pub fn split_endpoints(text: &str) -> Vec<String> {
    let around =
        |letter: char| letter.is_whitespace() || "\"'`\u{201c}\u{201d}\u{feff}".contains(letter);
    let parts = text
        .split([',', '\n'])
        .map(|part| part.trim_matches(around));
    let parts = parts.filter(|part| !part.is_empty());
    parts.map(without_user).collect()
}

fn without_user(endpoint: &str) -> String {
    let host_start = endpoint.find("://").map_or(0, |at| at + 3);
    let (scheme, rest) = endpoint.split_at(host_start);
    match rest.rsplit_once('@') {
        // An `@` may also be part of a path.
        Some((user, host)) if !endpoint.starts_with("unix") && !is_with_path(user) => {
            format!("{scheme}{host}")
        }
        _ => endpoint.to_owned(),
    }
}

/// Whether `text` begins with `HOST/` or `HOST:PORT/`, unlike `USER:PASS/WORD`.
fn is_with_path(text: &str) -> bool {
    text.split_once('/').is_some_and(|(authority, _)| {
        let port = authority.rsplit_once(':').map(|(_, port)| port);
        port.is_none_or(|port| port.parse::<u16>().is_ok())
    })
}

/// The environment variable that contains `endpoint`, for the error that refuses it.
pub(crate) fn variable_of(endpoint: &str) -> Option<&'static str> {
    const VARIABLE: &str = "ETCDCTL_ENDPOINTS";
    let text = std::env::var(VARIABLE).ok()?;
    let is_there = split_endpoints(&text).iter().any(|part| part == endpoint);
    is_there.then_some(VARIABLE)
}
