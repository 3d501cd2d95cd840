//! A member's configuration file. It has the keys that differ between members, and then the
//! settings of the cluster.

use std::path::Path;

use serde::Deserialize;

use crate::error::{Error, Result};
use crate::files;
use crate::host::{ADMIN, Host};

/// The name of the configuration file in a member's directory.
pub const CONFIGURATION: &str = "keystead.yaml";

/// The file in a member's directory that has the name of its site. The members of `keystead init`
/// have none.
pub(crate) const SITE: &str = "site";

/// A key that must act only once, on one member.
const FORCE_NEW_CLUSTER: &str = "force-new-cluster";

/// The settings of a new cluster.
pub(crate) const SETTINGS: &str = include_str!("settings.yaml");

/// The keys that differ between members.
const OWN_KEYS: [&str; 8] = [
    "name",
    "advertise-client-urls",
    "initial-advertise-peer-urls",
    "listen-client-urls",
    "listen-peer-urls",
    "listen-metrics-urls",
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
    /// The last value of the key, which may be repeated.
    #[serde(skip)]
    initial_cluster: Option<String>,
    /// Absent means on.
    #[serde(rename = "enable-grpc-gateway")]
    pub(crate) gateway: Option<serde_json::Value>,
    #[serde(rename = "standby-of")]
    pub(crate) source: Option<String>,
    /// The name of the administrator's profile for the member's cluster.
    #[serde(skip)]
    pub(crate) site: String,
    /// The file without the member's own keys, with all edits and comments.
    #[serde(skip)]
    pub(crate) settings: String,
}

impl Configuration {
    pub(crate) fn read(member_dir: &Path) -> Result<Configuration> {
        let file = member_dir.join(CONFIGURATION);
        let text = files::read(&file)?;
        let parsed = keystead_yaml::from_str_like_etcd(&text);
        let (options, _) = parsed.map_err(|error| Error::damaged(&file, error))?;
        if !options.is_object() {
            // The next error would quote the file, which may have a password.
            return Err(Error::damaged(&file, "it is not a map of options"));
        }
        let read =
            Configuration::deserialize(options).map_err(|error| Error::damaged(&file, error))?;
        let dropped = OWN_KEYS.into_iter().chain([FORCE_NEW_CLUSTER, "---"]);
        let settings = edited(&text, &Vec::from_iter(dropped.map(|key| (key, None))));
        let site = member_dir.join(SITE);
        let site = match files::exists(&site)? {
            true => files::read(&site)?.trim().to_owned(),
            false => ADMIN.to_owned(),
        };
        let mut lines = text.lines().rev();
        let initial_cluster = lines.find_map(|line| line.strip_prefix("initial-cluster:"));
        Ok(Configuration {
            initial_cluster: initial_cluster.map(|it| it.replace(['"', '\''], "")),
            site,
            settings,
            ..read
        })
    }

    /// Whether a member with another name than `name` has taken over this member's peer URL.
    pub(crate) fn has_lost_address(&self, name: &str) -> bool {
        self.initial_members()
            .any(|(other, url)| url == self.peer_url && other != name)
    }

    /// The names and peer URLs in `initial-cluster`.
    pub(crate) fn initial_members(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.initial_cluster.iter().flat_map(|it| it.split(','));
        entries.filter_map(|it| it.trim().split_once('='))
    }
}

/// The cluster as a new member first sees it.
pub(crate) struct InitialCluster {
    /// The name and a peer URL of each member.
    pub(crate) members: Vec<(String, String)>,
    pub(crate) is_running: bool,
    pub(crate) settings: String,
}

/// A key of the file, and its new value. None removes the key.
pub(crate) type Entry = (&'static str, Option<String>);

impl InitialCluster {
    pub(crate) fn entries(&self) -> [Entry; 2] {
        let members = self.members.iter();
        let members = Vec::from_iter(members.map(|(name, url)| format!("{name}={url}")));
        let state = if self.is_running { "existing" } else { "new" };
        [
            ("initial-cluster", Some(members.join(","))),
            ("initial-cluster-state", Some(state.to_owned())),
        ]
    }
}

/// Writes the text of a member's file.
pub(crate) fn text(name: &str, host: &Host, cluster: &InitialCluster) -> String {
    let mut entries = vec![("name", Some(name.to_owned()))];
    entries.extend(address_entries(host));
    entries.extend(cluster.entries());
    edited("", &entries) + &cluster.settings
}

/// The entries that follow from a member's address.
pub(crate) fn address_entries(host: &Host) -> [Entry; 5] {
    let [clients, peers, metrics] = host.listen_urls();
    [
        ("advertise-client-urls", Some(host.client_url())),
        ("initial-advertise-peer-urls", Some(host.peer_url())),
        ("listen-client-urls", Some(clients)),
        ("listen-peer-urls", Some(peers)),
        ("listen-metrics-urls", Some(metrics)),
    ]
}

/// Changes entries of a member's file, and keeps all else. Returns whether the file has changed.
pub(crate) fn edit(member_dir: &Path, entries: &[Entry]) -> Result<bool> {
    let file = member_dir.join(CONFIGURATION);
    let old = files::read(&file)?;
    let new = edited(&old, entries);
    let is_changed = !new.lines().eq(old.lines());
    if is_changed {
        files::replace(&file, &new)?;
    }
    Ok(is_changed)
}

/// Replaces entries in their places, and appends those that the text lacks. An entry goes on until
/// the next line that is not indented.
pub(crate) fn edited(text: &str, entries: &[Entry]) -> String {
    let mut unwritten = Vec::from_iter(entries);
    let (mut edited, mut is_replaced) = (String::new(), false);
    let written = |(key, value): &Entry| value.as_ref().map(|value| line(key, value));
    for old in text.lines() {
        if !old.starts_with([' ', '\t']) {
            let key = old.split(':').next().unwrap_or_default();
            let key = key.trim().trim_matches(['"', '\'']).to_lowercase();
            is_replaced = entries.iter().any(|it| it.0 == key);
            if let Some(index) = unwritten.iter().position(|it| it.0 == key) {
                edited.extend(written(unwritten.remove(index)));
            }
        }
        if !is_replaced {
            edited.extend([old, "\n"]);
        }
    }
    edited.extend(unwritten.into_iter().filter_map(written));
    edited
}

fn line(key: &str, value: &str) -> String {
    format!("{key}: '{}'\n", value.replace('\'', "''"))
}
