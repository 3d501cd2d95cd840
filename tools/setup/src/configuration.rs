//! A member's configuration file. It has the keys that differ between members, and then the settings of the cluster.

use std::path::Path;

use serde::Deserialize;

use crate::error::{Error, Result};
use crate::files;
use crate::host::Host;

/// The name of the configuration file in a member's directory.
pub const CONFIGURATION: &str = "keystead.yaml";

/// The settings of a new cluster.
pub(crate) const SETTINGS: &str = include_str!("settings.yaml");

/// The keys that differ between members, in the order of the file.
const OWN_KEYS: [&str; 9] = [
    "name",
    "advertise-client-urls",
    "initial-advertise-peer-urls",
    "listen-client-urls",
    "listen-peer-urls",
    "listen-metrics-urls",
    "cors",
    "initial-cluster",
    "initial-cluster-state",
];

/// The configuration of an existing member.
#[derive(Deserialize)]
pub(crate) struct Configuration {
    #[serde(rename = "initial-advertise-peer-urls")]
    pub(crate) peer_url: String,
    #[serde(rename = "advertise-client-urls")]
    pub(crate) client_url: String,
    /// Absent means on.
    #[serde(rename = "enable-grpc-gateway")]
    pub(crate) gateway: Option<yaml_serde::Value>,
    /// The file without the member's own keys, with all edits and comments.
    #[serde(skip)]
    pub(crate) settings: String,
}

impl Configuration {
    pub(crate) fn read(member_folder: &Path) -> Result<Configuration> {
        let file = member_folder.join(CONFIGURATION);
        let text = files::read(&file)?;
        let read: Configuration =
            yaml_serde::from_str(&text).map_err(|error| Error::damaged(&file, error))?;
        let settings = without_own_keys(&text);
        Ok(Configuration { settings, ..read })
    }
}

/// The cluster as a new member first sees it.
pub(crate) struct InitialCluster {
    /// The name and a peer URL of each member.
    pub(crate) members: Vec<(String, String)>,
    pub(crate) is_running: bool,
    pub(crate) settings: String,
}

/// Writes the text of a member's file.
pub(crate) fn text(name: &str, host: &Host, cluster: &InitialCluster) -> String {
    let members = cluster.members.iter();
    let members = Vec::from_iter(members.map(|(name, url)| format!("{name}={url}")));
    let [clients, peers, metrics] = host.listen_urls();
    let values = [
        name.to_owned(),
        host.client_url(),
        host.peer_url(),
        clients,
        peers,
        metrics,
        host.client_url(),
        members.join(","),
        if cluster.is_running {
            "existing"
        } else {
            "new"
        }
        .to_owned(),
    ];
    let lines = OWN_KEYS.iter().zip(values);
    let lines = lines.map(|(key, value)| format!("{key}: '{}'\n", value.replace('\'', "''")));
    lines.chain([cluster.settings.clone()]).collect()
}

/// An entry goes on until the next line that is not indented.
fn without_own_keys(text: &str) -> String {
    let mut is_own = false;
    let kept = text.lines().filter(|line| {
        if !line.starts_with([' ', '\t']) {
            let key = line.split(':').next().unwrap_or_default();
            let key = key.trim().trim_matches(['"', '\'']).to_lowercase();
            is_own = OWN_KEYS.contains(&key.as_str()) || key == "---";
        }
        !is_own
    });
    kept.map(|line| format!("{line}\n")).collect()
}
