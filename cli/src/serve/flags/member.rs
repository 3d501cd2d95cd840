//! The flags of one member: its name, directories, listen URLs and limits.

use super::{Group, Kind, flag};

/// Prints the version instead of starting a member.
pub const VERSION: &str = "version";
/// Names a configuration file that replaces all other flags.
pub const CONFIG_FILE: &str = "config-file";

pub const MEMBER: Group = Group {
    heading: "Member",
    flags: &[
        flag(VERSION, Kind::Switch, "", "Prints the version and exits"),
        flag(
            CONFIG_FILE,
            Kind::Text,
            "",
            "YAML file with the configuration. Other flags and variables are then ignored",
        ),
        flag("name", Kind::Text, "default", "Name of this member"),
        flag("data-dir", Kind::Text, "<name>.keystead", "Data directory"),
        flag(
            "wal-dir",
            Kind::Text,
            "<data-dir>/member/wal",
            "Directory of the write-ahead log, for example on a disk of its own",
        ),
        flag(
            "listen-client-urls",
            Kind::Urls,
            "http://localhost:2379",
            "URLs to listen on for clients, comma-separated. unix://NAME is a Unix socket",
        ),
        flag(
            "socket-reuse-port",
            Kind::Switch,
            "false",
            "Lets other processes listen on the same ports",
        ),
        flag(
            "listen-client-http-urls",
            Kind::Urls,
            "",
            "URLs to listen on for clients over HTTP alone; those of --listen-client-urls take gRPC alone then",
        ),
        flag(
            "listen-peer-urls",
            Kind::Urls,
            "http://localhost:2380",
            "URLs to listen on for other members, comma-separated",
        ),
        flag(
            "heartbeat-interval",
            Kind::Unsigned,
            "100",
            "Milliseconds between heartbeats",
        ),
        flag(
            "election-timeout",
            Kind::Unsigned,
            "1000",
            "Milliseconds without a leader before an election",
        ),
        flag(
            "quota-backend-bytes",
            Kind::Integer,
            "0",
            "Data size in bytes at which the alarm NOSPACE is raised. 0 is 2 GiB, a negative number is no limit",
        ),
        flag(
            "max-txn-ops",
            Kind::Unsigned,
            "128",
            "Maximum number of operations in a transaction",
        ),
        flag(
            "max-request-bytes",
            Kind::Unsigned,
            "1572864",
            "Maximum size of a request in bytes",
        ),
        flag(
            "max-concurrent-streams",
            Kind::Unsigned,
            "4294967295",
            "Maximum number of concurrent streams on a connection",
        ),
        flag(
            "grpc-keepalive-min-time",
            Kind::Duration,
            "5s",
            "Shortest time between two pings of a client. Clients that ping more often are disconnected",
        ),
        flag(
            "grpc-keepalive-interval",
            Kind::Duration,
            "2h",
            "Interval of pings on an idle connection",
        ),
        flag(
            "grpc-keepalive-timeout",
            Kind::Duration,
            "20s",
            "Time limit for the answer to a ping. Then the connection is closed",
        ),
        flag(
            "enable-grpc-gateway",
            Kind::Switch,
            "true",
            "Serves the gRPC services as JSON under /v3/",
        ),
    ],
};
