//! Finds the client URL of a member whose arguments choose where it listens.

use std::io;

const FLAG: &str = "listen-client-urls";

/// The URL at which this host reaches the member, if the arguments choose one.
///
/// # Errors
/// They choose only port 0, so only the member would know its address.
pub(super) fn chosen_url(arguments: &[String]) -> io::Result<Option<String>> {
    let Some(urls) = last_value(arguments) else {
        return Ok(None);
    };
    let is_known = |url: &&str| !(url.starts_with("http") && url.ends_with(":0"));
    let Some(url) = urls.split(',').map(str::trim).find(is_known) else {
        let advice = format!("--{FLAG} must not have port 0; omit the flag to get a free port");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, advice));
    };
    let url = url.replace("://0.0.0.0:", "://127.0.0.1:");
    Ok(Some(url.replace("://[::]:", "://[::1]:")))
}

/// A flag has one or two dashes, and its value follows `=` or is the next argument.
fn last_value(arguments: &[String]) -> Option<&str> {
    arguments.iter().enumerate().rev().find_map(|(index, it)| {
        let name = it.strip_prefix("--").or_else(|| it.strip_prefix('-'))?;
        match name.strip_prefix(FLAG)? {
            "" => arguments.get(index + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        }
    })
}
