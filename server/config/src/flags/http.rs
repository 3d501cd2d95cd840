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
        "*",
        "Origins whose web pages may call the member over HTTP, as URLs with ports, comma-separated",
    ),
    flag(
        "host-whitelist",
        Kind::Text,
        "*",
        "Host names that are allowed in HTTP requests without TLS, comma-separated",
    ),
];

/// Sets the origins and the host names that are allowed. An empty list allows all.
///
/// # Errors
/// An origin is not a URL. As in etcd, it must have a port.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    let mut origins = Vec::new();
    flags.parse("cors", |text| match text {
        "" | "*" => {
            origins.clear();
            Ok(())
        }
        urls => url::replace(&mut origins, urls),
    })?;
    config.cors = origins.iter().map(Url::to_string).collect();
    let hosts = flags.text("host-whitelist").into_iter();
    let hosts = hosts.flat_map(|hosts| hosts.split(','));
    config.host_whitelist = hosts.map(str::to_owned).collect();
    Ok(())
}
