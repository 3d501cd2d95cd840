//! The startup message of a member that runs in a terminal: where it listens, where its data is,
//! and what to try next. `serve` prints it instead of the startup log entries. Tools that parse the
//! log never see it.

use std::io::{self, Write as _};
use std::path::{self, Path, PathBuf};

use keystead_config::FlagSet;
use keystead_server::Config;
use keystead_server::config::ClusterState;
use keystead_server::config::{Encryption, ListenAddress};
use keystead_server::tls::Settings;

/// The flags that configure the log.
const LOG_FLAGS: [&str; 4] = [
    "log-level",
    "log-format",
    "log-outputs",
    "enable-log-rotation",
];
/// The port at which `keystead` looks for a member by default.
const DEFAULT_PORT: u16 = 2379;

/// The facts of a banner.
pub struct Banner {
    name: String,
    data_dir: PathBuf,
    /// Whether the member may have to wait for others before it serves clients.
    has_peers: bool,
    /// Whether its cluster was running before it.
    cluster_state: ClusterState,
    /// Whether the member has a source, so that it may refuse writes.
    has_source: bool,
    /// How each address for clients is encrypted, in their order.
    encryption: Vec<Encryption>,
    /// The options with which a client connects over TLS.
    tls_options: String,
    /// Whether every client needs a user's certificate, as in a cluster of `keystead init`.
    needs_profile: bool,
    web_ui: WebUi,
    /// Whether the log has warnings only, because no flag configures it.
    pub quiets_log: bool,
}

/// How to reach the web UI.
#[derive(Clone, Copy)]
enum WebUi {
    Off,
    /// The addresses for clients serve it, if a browser can reach them.
    AtClientAddresses,
    /// Through `keystead ui`, because those addresses serve only gRPC or may ask for a certificate.
    ByCommand,
}

impl WebUi {
    fn of(config: &Config) -> WebUi {
        let needs_certificate = config.client_tls.as_ref().is_some_and(needs_certificate);
        if config.requires_auth {
            WebUi::ByCommand
        } else if !config.serves_ui() {
            WebUi::Off
        } else if needs_certificate || !config.listen_client_http.is_empty() {
            WebUi::ByCommand
        } else {
            WebUi::AtClientAddresses
        }
    }
}

impl Banner {
    /// Describes the member that `config` starts. Returns `None` if no person reads its messages:
    /// outside of a terminal, and if it is called as `etcd`, because programs may read etcd's log
    /// even there.
    pub fn of(program: &str, flags: &FlagSet, config: &Config, in_terminal: bool) -> Option<Self> {
        if !in_terminal || program == "etcd" {
            return None;
        }
        let listed = config.initial_cluster.as_deref().unwrap_or_default();
        let names = listed.split(',').map(|member| member.split('=').next());
        let others = names.filter(|name| *name != Some(&config.name) && *name != Some(""));
        let encryption = config.listen_client.iter();
        Some(Self {
            name: config.name.clone(),
            data_dir: absolute(&config.data_dir),
            has_peers: others.count() > 0 || config.discovery.is_some(),
            cluster_state: config.cluster_state,
            has_source: config.replicator.is_some(),
            encryption: encryption.map(|listen| listen.encryption).collect(),
            tls_options: config
                .client_tls
                .as_ref()
                .map_or_else(String::new, |tls| tls_options(config, tls)),
            web_ui: WebUi::of(config),
            needs_profile: config.requires_auth,
            quiets_log: LOG_FLAGS.iter().all(|flag| flags.get(flag).is_none()),
        })
    }

    /// Says why nothing happens yet, if the member waits for others.
    pub fn print_start(&self) {
        if let Some(cause) = self.cause_of_wait() {
            print(&format!("Starting member {}. {cause}", self.name));
        }
    }

    fn cause_of_wait(&self) -> Option<&'static str> {
        self.has_peers.then_some(match self.cluster_state {
            ClusterState::Auto => "It serves clients as soon as it has joined its cluster, or bootstrapped it with the others.",
            ClusterState::Existing => "It serves clients as soon as it has caught up with its cluster.",
            ClusterState::New => {
                "A new cluster serves clients as soon as a majority of its members are running."
            }
        })
    }

    /// Prints the banner of a member that serves clients at `addresses`.
    pub fn print_ready(&self, addresses: &[ListenAddress]) {
        print(&self.text(addresses));
    }

    fn text(&self, addresses: &[ListenAddress]) -> String {
        let urls = addresses.iter().zip(&self.encryption);
        let urls = Vec::from_iter(urls.map(|(address, encryption)| url(address, *encryption)));
        let log = match self.quiets_log {
            true => " Warnings appear here, and with --log-level=info the whole log.",
            false => "",
        };
        let example = match self.has_source {
            true => "standby status",
            false => "put greeting hello",
        };
        format!(
            "Member {} serves clients at {}\nIts data are in {}\nTry it from another terminal: {} {example}\n{}Ctrl-C stops it.{log}",
            self.name,
            urls.join(" and "),
            self.data_dir.display(),
            self.command(addresses),
            self.web_ui_line(addresses),
        )
    }

    fn web_ui_line(&self, addresses: &[ListenAddress]) -> String {
        let mut listeners = addresses.iter().zip(&self.encryption);
        let tcp = listeners.find(|(address, _)| matches!(address, ListenAddress::Tcp(_)));
        let way = match (self.web_ui, tcp) {
            (WebUi::Off, _) => return String::new(),
            (WebUi::AtClientAddresses, Some((address, encryption))) => {
                format!("{}/ui/", url(&reachable(address), *encryption))
            }
            _ => format!("{} ui", self.command(addresses)),
        };
        format!("Open the web UI: {way}\n")
    }

    /// The beginning of a command that works as it is printed, except for the names of a user's
    /// certificate.
    fn command(&self, addresses: &[ListenAddress]) -> String {
        if self.needs_profile {
            return "keystead --profile YOUR_PROFILE".to_owned();
        }
        let mut options = String::new();
        if let (Some(address), Some(encryption)) = (addresses.first(), self.encryption.first()) {
            let endpoint = reachable(address);
            let is_default = endpoint == ListenAddress::Tcp(([127, 0, 0, 1], DEFAULT_PORT).into());
            if *encryption == Encryption::On {
                options = format!(
                    " --endpoints {}{}",
                    url(&endpoint, *encryption),
                    self.tls_options
                );
            } else if !is_default {
                options = format!(" --endpoints {}", url(&endpoint, *encryption));
            }
        }
        format!("keystead{options}")
    }
}

/// The options for the certificates. Clients can trust a generated certificate itself. Of others,
/// the CA is known only if it also signs the clients' certificates.
fn tls_options(config: &Config, tls: &Settings) -> String {
    let generated = config.self_signed.iter().any(|it| it.pair == tls.identity);
    let ca = match &tls.trusted_ca {
        _ if generated => absolute(&tls.identity.certificate),
        Some(ca) => absolute(ca),
        None => PathBuf::from("CA_FILE"),
    };
    let own = match needs_certificate(tls) {
        true => " --cert YOUR_CERTIFICATE --key YOUR_KEY",
        false => "",
    };
    format!(" --cacert {}{own}", ca.display())
}

fn needs_certificate(tls: &Settings) -> bool {
    tls.requires_certificate || tls.trusted_ca.is_some()
}

/// The path as it works in any directory.
fn absolute(path: &Path) -> PathBuf {
    path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The address at which a program on this machine reaches a listener.
fn reachable(address: &ListenAddress) -> ListenAddress {
    match address {
        ListenAddress::Tcp(all) if all.ip().is_unspecified() => {
            ListenAddress::Tcp(([127, 0, 0, 1], all.port()).into())
        }
        other => other.clone(),
    }
}

fn url(address: &ListenAddress, encryption: Encryption) -> String {
    let is_encrypted = encryption == Encryption::On;
    let scheme = match address {
        ListenAddress::Tcp(_) if is_encrypted => "https",
        ListenAddress::Tcp(_) => "http",
        ListenAddress::Unix(_) if is_encrypted => "unixs",
        ListenAddress::Unix(_) => "unix",
    };
    format!("{scheme}://{address}")
}

/// Prints to the terminal. If it is gone, nobody misses the text.
fn print(text: &str) {
    writeln!(io::stderr(), "{text}").ok();
}

#[cfg(test)]
mod tests {
    use keystead_server::config::Listen;
    use keystead_server::tls::KeyPair;

    use super::*;

    fn parsed(args: &[&str]) -> FlagSet {
        let args = args.iter().map(|arg| (*arg).to_owned());
        keystead_config::read("serve", args, std::iter::empty()).expect("known flags")
    }

    fn in_terminal(config: &Config) -> Banner {
        let banner = Banner::of("keystead", &parsed(&[]), config, true);
        banner.expect("a person is there")
    }

    /// The banner of a member that listens at `address`, without its second line.
    fn banner(config: Config, address: &str, encryption: Encryption) -> Vec<String> {
        let address = match address.strip_prefix("unix:") {
            Some(path) => ListenAddress::Unix(path.into()),
            None => ListenAddress::Tcp(address.parse().expect("an address")),
        };
        let listen_client = vec![Listen {
            address: address.clone(),
            encryption,
        }];
        let config = Config {
            name: "m1".to_owned(),
            listen_client,
            ..config
        };
        let text = in_terminal(&config).text(&[address]);
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        let data = lines.remove(1);
        assert!(data.starts_with("Its data are in /"), "{data}");
        lines
    }

    #[test]
    fn the_banner_names_the_address_and_a_command_that_reaches_it() {
        let tls = |trusted_ca: Option<&str>| Config {
            client_tls: Some(Settings {
                trusted_ca: trusted_ca.map(PathBuf::from),
                ..Settings::new(KeyPair {
                    certificate: "m1.crt".into(),
                    key: "m1.key".into(),
                })
            }),
            ..Config::default()
        };
        let plain = Config::default;
        let cases = [
            (
                plain(),
                "127.0.0.1:2379",
                Encryption::Off,
                "http://127.0.0.1:2379",
                "",
            ),
            (
                plain(),
                "0.0.0.0:2379",
                Encryption::Off,
                "http://0.0.0.0:2379",
                "",
            ),
            (
                plain(),
                "0.0.0.0:9",
                Encryption::Either,
                "http://0.0.0.0:9",
                " --endpoints http://127.0.0.1:9",
            ),
            (
                plain(),
                "unix:/run/k",
                Encryption::Off,
                "unix:///run/k",
                " --endpoints unix:///run/k",
            ),
            (
                tls(None),
                "127.0.0.1:2379",
                Encryption::On,
                "https://127.0.0.1:2379",
                " --endpoints https://127.0.0.1:2379 --cacert CA_FILE",
            ),
            (
                tls(Some("/ca.crt")),
                "127.0.0.1:2379",
                Encryption::On,
                "https://127.0.0.1:2379",
                " --endpoints https://127.0.0.1:2379 --cacert /ca.crt --cert YOUR_CERTIFICATE --key YOUR_KEY",
            ),
        ];
        for (config, address, encryption, url, options) in cases {
            let lines = banner(config, address, encryption);
            assert_eq!(lines[0], format!("Member m1 serves clients at {url}"));
            let command = format!("keystead{options} put greeting hello");
            assert_eq!(lines[1], format!("Try it from another terminal: {command}"));
            let web_ui = match address.starts_with("unix:") || options.contains("--cert") {
                true => format!("keystead{options} ui"),
                false => format!("{}/ui/", url.replace("0.0.0.0", "127.0.0.1")),
            };
            assert_eq!(lines[2], format!("Open the web UI: {web_ui}"));
        }
    }

    #[test]
    fn a_member_without_the_web_ui_prints_no_link() {
        let config = Config {
            ui: false,
            ..Config::default()
        };
        let lines = banner(config, "127.0.0.1:2379", Encryption::Off);
        assert!(lines[2].starts_with("Ctrl-C"), "{lines:?}");
    }

    #[test]
    fn programs_get_no_banner_and_a_configured_log_stays_as_it_is() {
        let (config, flags) = (Config::default(), parsed(&[]));
        assert!(Banner::of("keystead", &flags, &config, false).is_none());
        assert!(Banner::of("etcd", &flags, &config, true).is_none());
        assert!(in_terminal(&config).quiets_log);
        let flags = parsed(&["--log-level=info"]);
        let banner = Banner::of("keystead", &flags, &config, true);
        assert!(banner.is_some_and(|banner| !banner.quiets_log));
    }

    #[test]
    fn only_members_of_a_cluster_report_that_they_may_wait() {
        let cause = |initial_cluster: Option<&str>, joins| {
            let config = Config {
                name: "m1".to_owned(),
                initial_cluster: initial_cluster.map(str::to_owned),
                cluster_state: if joins {
                    ClusterState::Existing
                } else {
                    ClusterState::New
                },
                ..Config::default()
            };
            in_terminal(&config).cause_of_wait()
        };
        assert_eq!(cause(None, false), None);
        assert_eq!(cause(Some("m1=http://a:1,m1=http://a:2"), false), None);
        let two = Some("m1=http://a:1,m2=http://b:1");
        assert!(cause(two, false).is_some_and(|it| it.contains("new cluster")));
        assert!(cause(two, true).is_some_and(|it| it.contains("caught up")));
    }
}
