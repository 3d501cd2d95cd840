//! The flags about the origins and hosts of HTTP requests.

use keystead_server::Config;

use crate::flag::{Flag, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::url::{self, Url};
use crate::value::Kind;

pub const FLAGS: &[Flag] = &[
    flag(
        "cors",
        Kind::Text,
        "",
        "Origins besides the members' own whose web pages may call the member, as URLs with ports, comma-separated. * allows all",
    ),
    flag(
        "host-whitelist",
        Kind::Text,
        "",
        "Host names that are allowed in HTTP requests without TLS, comma-separated. * allows all. Default: the member's own, on loopback and for web pages",
    ),
];

/// Sets the origins and the host names that are allowed. etcd allows all by default, which lets
/// any web page read the store, so its names get the same defaults as `keystead`.
///
/// # Errors
/// An origin is not a URL. As in etcd, it must have a port.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    let mut origins = Vec::new();
    config.cors = flags.parse("cors", |text| match text {
        "" | "*" => {
            origins.clear();
            Ok(Vec::from_iter((text == "*").then(|| text.to_owned())))
        }
        urls => {
            url::replace(&mut origins, urls)?;
            Ok(origins.iter().map(Url::to_string).collect())
        }
    })?;
    let hosts = flags.text("host-whitelist").into_iter();
    let hosts = hosts.flat_map(|hosts| hosts.split(','));
    config.host_whitelist = hosts.map(str::to_owned).collect();
    Ok(())
}
