//! Parses the values that the options of `register` and its file have in common. An error is the
//! reason, for the user.

use std::net::Ipv6Addr;
use std::time::Duration;

use keystead_client::host_name::BadName;
use keystead_client::{BadAddress, Endpoint};
use serde_json::Value;

/// Parses an address that callers can reach. People often give the one on which the program
/// listens, or build one from a variable that is not set. The error quotes no password.
pub fn address(text: &str) -> Result<String, String> {
    let endpoint = Endpoint::new(text);
    let shown = endpoint.redacted_address();
    if shown != text {
        return Err(format!(
            "the address {shown:?} has a password, which every reader of the registry would get; \
             omit it, and store it under a key that only the callers may read"
        ));
    }
    word(text).map_err(|why| format!("the address {text:?} is invalid: {why}"))?;

    let why = match endpoint.location() {
        Ok(_) | Err(BadAddress::UnixSocket) => return Ok(endpoint.address),
        // Callers may know how to look up an international name.
        Err(BadAddress::Name(BadName::Character(letter))) if letter.is_alphanumeric() => {
            return Ok(endpoint.address);
        }
        Err(BadAddress::Port | BadAddress::Suffix) => "has no port from 1 to 65535 after its colon",
        Err(bad) if bad == BadAddress::NoHost || text.parse::<u16>().is_ok() => {
            "specifies no host, so callers on other hosts cannot reach it"
        }
        Err(_) => "has a host that is neither a name nor an IP address",
    };
    Err(format!(
        "the address {text:?} {why}; write it like 10.0.0.1:8080, a URL, or unix:PATH"
    ))
}

/// Parses the name of a service.
pub fn service(text: &str) -> Result<String, &'static str> {
    match text.ends_with('/') {
        true => Err("the name of a service must not end with a slash"),
        false => word(text),
    }
}

/// Parses a host without a port. An IPv6 address gets its brackets.
pub fn host(text: &str) -> Result<String, &'static str> {
    let host = match text.parse::<Ipv6Addr>() {
        Ok(_) => format!("[{text}]"),
        Err(_) => word(text)?,
    };
    let has_port = host.contains(':') && !host.ends_with(']');
    match has_port || host.contains('/') || address(&format!("{host}:1")).is_err() {
        true => Err("expected a name or an IP address that callers can reach, without a port"),
        false => Ok(host),
    }
}

/// Parses one word. An unset variable gives an empty word, and `$(hostname -I)` one with spaces.
fn word(text: &str) -> Result<String, &'static str> {
    if text.is_empty() {
        Err("it is empty")
    } else if text.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
        Err("it contains a space or a control character")
    } else {
        Ok(text.to_owned())
    }
}

/// Parses a shell command. A shell takes an empty script for a success.
pub fn script(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("the command is empty"),
        _ => Ok(text.to_owned()),
    }
}

/// Checks metadata. Resolvers ignore a weight or zone of the wrong type, so the error must show
/// here.
pub fn metadata(metadata: Value) -> Result<Value, &'static str> {
    let is_weight = |weight: &Value| weight.as_f64().is_some_and(|weight| weight >= 0.0);
    if !metadata.get("weight").is_none_or(is_weight) {
        Err("`weight` must be a number of at least 0")
    } else if !metadata.get("zone").is_none_or(Value::is_string) {
        Err("`zone` must be a string")
    } else {
        Ok(metadata)
    }
}

/// Parses a TTL. A plain number means seconds, as in `lock --ttl`.
pub fn ttl(text: &str) -> Result<Duration, &'static str> {
    let ttl = keystead_duration::parse_with_days(text)
        .or_else(|_| keystead_duration::parse(&format!("{text}s")));
    let ttl = ttl.ok().filter(|ttl| ttl.as_secs() > 0);
    ttl.ok_or("expected a second or more, such as 10s or 1m")
}

/// Parses a duration above 0.
pub fn time(text: &str) -> Result<Duration, &'static str> {
    let time = keystead_duration::parse(text)
        .ok()
        .filter(|time| !time.is_zero());
    time.ok_or("expected a time above 0 with its unit, such as 500ms or 2s")
}

/// Parses a number above 0.
pub fn count(text: &str) -> Result<u32, &'static str> {
    let count = text.parse().ok().filter(|&count| count > 0);
    count.ok_or("expected a whole number of at least 1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_reachable_and_has_no_port() {
        for (text, expected) in [
            ("web-1", "web-1"),
            ("fd00::1", "[fd00::1]"),
            ("[::1]", "[::1]"),
        ] {
            assert_eq!(host(text).as_deref(), Ok(expected));
        }
        for text in [
            "",
            "0.0.0.0",
            "::",
            "a:80",
            "10.0.0.1 10.0.0.2",
            "10.0.0.1/24",
            "$IP",
        ] {
            assert!(host(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_address_that_callers_cannot_use_or_should_not_see_is_refused() {
        let good = "10.0.0.1:80 10.0.0.1 [fd00::1]:80 fd00::1 web_1.example.com.:80 unix:///run/a.sock \
                    münchen.example:80 https://web/a:b postgres://app@db:5432/shop";
        for text in good.split(' ') {
            assert_eq!(address(text).as_deref(), Ok(text));
        }
        let bad = "0.0.0.0 0.0.0.0:80 http://0.0.0.0:80 [::]:80 :80 8080 10.0.0.256:80 10.0.0:80 $IP:80 \
                   web:http queue:123456 web..example:80 -web:80 10.0.0.1: web: : 10.0.0.1:99999 10.0.0.1:0 \
                   10.0.0.1:$PORT http://10.0.0.1:/a postgres://app:secret@db:5432/shop app:secret@db:3306";
        for text in bad.split(' ') {
            assert!(
                address(text).is_err_and(|it| !it.contains("secret")),
                "{text}"
            );
        }
    }
}
