//! The flags of `serve`, with one file for each subject. A file declares its flags, and its `apply`
//! reads those that are more than a field of the configuration. The parsers of arguments,
//! environment variables and the configuration file, and the help, all work from [`TABLE`].

pub mod auth;
pub mod auto_compaction;
pub mod clustering;
pub mod discovery;
pub mod features;
pub mod gates;
pub mod http;
pub mod keystead;
pub mod logging;
pub mod member;
mod missing;
pub mod monitoring;
mod no_effect;
pub mod standby;
pub mod tls;

use crate::flag::{Group, Table};

pub use keystead::{REPORTED_VERSION, STOP_WITH_STDIN};
pub use member::{CONFIG_FILE, VERSION};

/// All flags, in the order of the help. The help leaves out the last group.
pub const TABLE: Table = Table(&[
    Group {
        heading: "Member",
        lists: &[member::FLAGS],
    },
    Group {
        heading: "Clustering",
        lists: &[
            clustering::INITIAL_MEMBERS,
            discovery::FLAGS,
            clustering::FLAGS,
            auto_compaction::FLAGS,
        ],
    },
    Group {
        heading: "Security",
        lists: &[tls::FLAGS, http::FLAGS],
    },
    Group {
        heading: "Auth",
        lists: &[auth::FLAGS],
    },
    Group {
        heading: "Monitoring",
        lists: &[monitoring::FLAGS],
    },
    Group {
        heading: "Features",
        lists: &[gates::FLAGS, features::FLAGS, gates::OLDER_FLAGS],
    },
    Group {
        heading: "Logging",
        lists: &[logging::FLAGS],
    },
    Group {
        heading: "Keystead's own",
        lists: &[keystead::FLAGS],
    },
    Group {
        heading: "Standby",
        lists: &[standby::FLAGS],
    },
    Group {
        heading: "Only in etcd",
        lists: &[no_effect::FLAGS, missing::FLAGS],
    },
]);
