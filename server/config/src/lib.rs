//! A member's configuration, from etcd's flags, `ETCD_*` environment variables or YAML file.
//!
//! ```text
//! arguments, environment, file ──read──► flag values ──build──► keystead_server::Config
//! ```
//!
//! `flags/` declares every flag once, and the parsers and the help follow from that table. This
//! crate prints nothing and starts nothing: `keystead serve` does.

mod addresses;
mod args;
mod config;
mod defaults;
#[cfg(test)]
mod effect_tests;
mod field;
mod file;
mod flag;
mod flag_set;
mod flags;
mod security_settings;
mod unknown_settings;
mod url;
mod value;
mod yaml;

pub use args::{OTHER_PORTS, ParseError, command, read};
pub use config::{build, read_config_file, read_environment, read_standby_source, warnings};
pub use defaults::Defaults;
pub use flag_set::{ConfigError, FlagSet};
pub use flags::logging::log as log_options;
pub use flags::member::check_data_dir;
pub use flags::standby::{StandbySource, source as standby_source};
pub use flags::{REPORTED_VERSION, STOP_WITH_STDIN};
pub use url::{Url, list as parse_urls};
pub use value::switch as parse_bool;
