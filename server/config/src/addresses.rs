//! Reads the flags with URLs: the addresses to listen on and the URLs to advertise. The files in
//! `flags/` call it.

use keystead_server::config::{Encryption, Listen};

use super::flag_set::{ConfigError, FlagSet};
use super::url::{self, Url};

/// Reads a list of URLs. It is empty if the flag has neither a value nor a default.
///
/// # Errors
/// etcd's message for an invalid URL.
pub fn urls(flags: &FlagSet, name: &str) -> Result<Vec<Url>, ConfigError> {
    let mut urls = Vec::new();
    url::replace(&mut urls, &flags.default_text(name))?;
    flags.parse(name, |text| url::replace(&mut urls, text))?;
    Ok(urls)
}

/// Reads the URLs to listen on for clients.
///
/// # Errors
/// etcd's message for an invalid URL.
pub fn client_urls(flags: &FlagSet) -> Result<Vec<Url>, ConfigError> {
    match flags.text("listen-client-urls") {
        Some(_) => urls(flags, "listen-client-urls"),
        None => urls(flags, "default-listen-client-urls"),
    }
}

/// Returns the addresses to listen on. If an `http` and an `https` URL name the same port, it
/// accepts both.
///
/// # Errors
/// etcd's message for a URL without an IP address or port.
pub fn listeners(urls: &[Url]) -> Result<Vec<Listen>, ConfigError> {
    let mut all: Vec<Listen> = Vec::new();
    for url in urls {
        let address = url.listen_address()?;
        let encryption = match url.has_tls() {
            true => Encryption::On,
            false => Encryption::Off,
        };
        match all.iter_mut().find(|known| known.address == address) {
            Some(known) if known.encryption != encryption => known.encryption = Encryption::Either,
            Some(_) => {}
            None => all.push(Listen {
                address,
                encryption,
            }),
        }
    }
    Ok(all)
}

/// Returns the URLs to advertise.
///
/// # Errors
/// etcd's message for a URL to which nothing can connect.
pub fn advertised(flags: &FlagSet, name: &str) -> Result<Vec<String>, ConfigError> {
    let urls = urls(flags, name)?;
    let texts: Vec<String> = urls.iter().map(Url::to_string).collect();
    for url in urls {
        url.check_advertised().map_err(|why| {
            format!(
                "--{name} {:?} must be \"host:port\" ({why})",
                texts.join(",")
            )
        })?;
    }
    Ok(texts)
}
