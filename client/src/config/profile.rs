//! Profiles: directories with the endpoints of a cluster and the certificate of one user.
//! `keystead init` and `keystead cert user` write them, and only this file reads them.

use std::fmt::Display;
use std::io;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::config::endpoints::split_endpoints;
use crate::config::inherited::Inherited;
use crate::text_file;
use crate::types::error::{Error, Result};

/// The environment variable that names a profile.
pub const VARIABLE: &str = "KEYSTEAD_PROFILE";
/// The file with the endpoints, one on each line. `#` begins a comment.
pub const ENDPOINTS: &str = "endpoints";
/// The file with the certificate authorities of the members' certificates.
pub const AUTHORITY: &str = "ca.crt";
/// The file with the user's certificate.
pub const CERTIFICATE: &str = "client.crt";
/// The file with the private key of the user's certificate.
pub const KEY: &str = "client.key";
/// The file with the name of a user who logs in with a password.
pub const USER: &str = "user";
/// The file with the password of the user in [`USER`].
pub const PASSWORD: &str = "password";

/// The directory that [`VARIABLE`] specifies.
pub fn from_env() -> Option<PathBuf> {
    let dir = std::env::var_os(VARIABLE).filter(|it| !it.is_empty());
    dir.map(PathBuf::from)
}

/// The contents of a profile. Its paths are absolute, because an application may change its
/// directory before it reconnects.
pub(crate) struct Profile {
    dir: PathBuf,
    pub(crate) endpoints: Vec<String>,
    pub(crate) authority: Option<PathBuf>,
    /// The certificate and its key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    /// The user and the password.
    pub(crate) login: Option<(String, String)>,
}

impl Profile {
    pub(crate) fn read(dir: &Path) -> Result<Profile> {
        let unusable = |why: &dyn Display| {
            Error::invalid(format!("cannot use the profile {}: {why}", dir.display()))
        };
        let dir = path::absolute(dir).map_err(|error| unusable(&error))?;
        let text = text_file::read(&dir.join(ENDPOINTS)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => unusable(&format!(
                "it is not a directory with a file `{ENDPOINTS}`, such as the directory `admin` of `keystead init`"
            )),
            _ => unusable(&format!("{ENDPOINTS}: {error}")),
        })?;
        // A link without a target counts, so that it causes an error and not a connection without
        // the file.
        let present = |name| Some(dir.join(name)).filter(|it| it.symlink_metadata().is_ok());
        let pair = |one, other| match (present(one), present(other)) {
            (Some(_), None) => Err(unusable(&format!("it lacks {other}"))),
            (None, Some(_)) => Err(unusable(&format!("it lacks {one}"))),
            (one, other) => Ok(one.zip(other)),
        };
        let identity = pair(CERTIFICATE, KEY)?;
        let line = |name| {
            let read = text_file::read_secret(&dir.join(name));
            read.map_err(|error| unusable(&format!("{name}: {error}")))
        };
        let login = match pair(USER, PASSWORD)? {
            Some(_) => Some((line(USER)?.trim().to_owned(), line(PASSWORD)?)),
            None => None,
        };
        let authority = present(AUTHORITY);
        let endpoints = endpoints(&text, authority.is_some() || identity.is_some());
        if endpoints.is_empty() {
            return Err(unusable(&format!("its file `{ENDPOINTS}` names none")));
        }
        Ok(Profile {
            dir,
            endpoints,
            authority,
            identity,
            login,
        })
    }

    fn has_tls_files(&self) -> bool {
        self.authority.is_some() || self.identity.is_some()
    }
}

/// A profile that a running client reads again. Its methods return `None` for a part that the
/// options have overridden, and while the profile is unusable, as in the middle of an update.
#[derive(Clone, Debug)]
pub(crate) struct LiveProfile {
    dir: PathBuf,
    has_endpoints: bool,
    has_login: bool,
    has_tls_files: bool,
    is_failing: Arc<AtomicBool>,
    /// The [`ca_ids`] when the application first read the profile.
    first_ca_ids: Vec<String>,
    /// The cluster that last responded to a client with this profile, or 0.
    pub(crate) cluster_id: Arc<AtomicU64>,
    /// The user and password that a cluster has last accepted from a client with this profile.
    accepted_login: Inherited<(String, String)>,
    /// The endpoints that a client has last read from this profile.
    last_endpoints: Inherited<Vec<String>>,
}

impl LiveProfile {
    /// Follows those of `endpoints` and `login` that equal the profile's.
    pub(crate) fn new(
        dir: &Path,
        endpoints: &[String],
        login: Option<(String, String)>,
    ) -> Result<LiveProfile> {
        let profile = Profile::read(dir)?;
        Ok(LiveProfile {
            has_endpoints: profile.endpoints == endpoints,
            has_login: profile.login == login,
            has_tls_files: profile.has_tls_files(),
            first_ca_ids: ca_ids(&profile.dir),
            cluster_id: Arc::default(),
            accepted_login: Inherited::default(),
            last_endpoints: Inherited::default(),
            dir: profile.dir,
            is_failing: Arc::default(),
        })
    }

    pub(crate) fn without_endpoints(self) -> LiveProfile {
        LiveProfile {
            has_endpoints: false,
            ..self
        }
    }

    pub(crate) fn without_login(self) -> LiveProfile {
        LiveProfile {
            has_login: false,
            ..self
        }
    }

    pub(crate) fn endpoints<T>(&self, parse: fn(&[String]) -> Result<T>) -> Option<T> {
        let take = |profile: Profile| {
            // Endpoints without a scheme would become plain text.
            if self.has_tls_files && !profile.has_tls_files() {
                return Err(Error::invalid("its TLS files are missing"));
            }
            parse(&profile.endpoints).inspect(|_| self.last_endpoints.record(profile.endpoints))
        };
        self.has_endpoints.then(|| self.read(take))?
    }

    pub(crate) fn last_endpoints(&self) -> Option<Vec<String>> {
        self.last_endpoints.get().filter(|_| self.has_endpoints)
    }

    pub(crate) fn login(&self) -> Option<(String, String)> {
        self.has_login.then(|| self.read(|it| Ok(it.login)))??
    }

    pub(crate) fn accepted_login(&self) -> Option<(String, String)> {
        self.accepted_login.get().filter(|_| self.has_login)
    }

    pub(crate) fn record_accepted_login(&self, user: &str, password: &str) {
        if self.has_login {
            let login = (user.to_owned(), password.to_owned());
            self.accepted_login.record(login);
        }
    }

    /// Whether the CA of one `keystead init` has been replaced by that of another.
    pub(crate) fn has_foreign_ca(&self) -> bool {
        if self.first_ca_ids.is_empty() {
            return false;
        }
        let current = ca_ids(&self.dir);
        !current.is_empty() && !current.iter().any(|it| self.first_ca_ids.contains(it))
    }

    fn read<T>(&self, take: impl FnOnce(Profile) -> Result<T>) -> Option<T> {
        let part = Profile::read(&self.dir).and_then(take);
        let was_failing = self.is_failing.swap(part.is_err(), Ordering::Relaxed);
        if let Err(error) = &part
            && !was_failing
        {
            tracing::warn!(%error, "could not use the changed profile; keeping its previous contents");
        }
        part.ok()
    }
}

/// The ids that `keystead init` gave to the clusters whose CAs a profile trusts.
#[cfg(feature = "tls")]
fn ca_ids(dir: &Path) -> Vec<String> {
    use keystead_tls::{CaName, Validity};
    let authorities = Validity::read(&dir.join(AUTHORITY)).unwrap_or_default();
    let names = authorities
        .iter()
        .filter_map(|it| CaName::parse(&it.subject));
    names.map(|it| it.cluster).collect()
}

#[cfg(not(feature = "tls"))]
fn ca_ids(_: &Path) -> Vec<String> {
    Vec::new()
}

/// Beside TLS files, an endpoint without a scheme means https.
fn endpoints(text: &str, has_tls_files: bool) -> Vec<String> {
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let with_scheme = |endpoint: String| {
        let is_bare = !endpoint.contains("://") && !endpoint.starts_with("unix:");
        match is_bare && has_tls_files {
            true => format!("https://{endpoint}"),
            false => endpoint,
        }
    };
    lines.flat_map(split_endpoints).map(with_scheme).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn read(files: &[(&str, &[u8])]) -> Result<Vec<String>> {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, contents) in files {
            fs::write(dir.path().join(name), contents).expect("written");
        }
        Profile::read(dir.path()).map(|profile| profile.endpoints)
    }

    #[test]
    fn endpoints_are_read_however_an_editor_saved_them() {
        let text = "\u{feff}# Zürich\r\na:1 # first\r\n\r\nhttp://b:1, c:1";
        let utf_16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for saved in [text.as_bytes(), &utf_16] {
            let plain = read(&[(ENDPOINTS, saved)]).expect("a profile");
            assert_eq!(plain, ["a:1", "http://b:1", "c:1"]);
            let secure = read(&[(ENDPOINTS, saved), (AUTHORITY, b"")]).expect("a profile");
            assert_eq!(secure, ["https://a:1", "http://b:1", "https://c:1"]);
        }
    }

    #[test]
    fn a_live_profile_replaces_only_its_own_parts_and_never_drops_tls() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |name, text| fs::write(dir.path().join(name), text).expect("written");
        for (name, text) in [
            (ENDPOINTS, "a:1"),
            (AUTHORITY, ""),
            (USER, "u"),
            (PASSWORD, "old"),
        ] {
            write(name, text);
        }
        let login = |password: &str| Some(("u".to_owned(), password.to_owned()));
        let [own, overridden] =
            [("https://a:1", "old"), ("https://x:1", "other")].map(|(url, password)| {
                LiveProfile::new(dir.path(), &[url.to_owned()], login(password)).expect("a profile")
            });
        let parts = |live: &LiveProfile| (live.endpoints(|it| Ok(it.concat())), live.login());

        write(ENDPOINTS, "b:1");
        write(PASSWORD, "new");
        assert_eq!(parts(&own), (Some("https://b:1".to_owned()), login("new")));
        assert_eq!(parts(&overridden), (None, None));

        fs::remove_file(dir.path().join(AUTHORITY)).expect("removed");
        assert_eq!(parts(&own), (None, login("new")));
    }

    #[test]
    fn an_incomplete_profile_is_refused_with_what_it_lacks() {
        let refusal = |files: &[(&str, &[u8])]| read(files).expect_err("incomplete").message;
        assert!(refusal(&[]).contains("not a directory with a file `endpoints`"));
        assert!(refusal(&[(ENDPOINTS, b"# none")]).contains("names none"));
        assert!(refusal(&[(ENDPOINTS, b"a:1"), (CERTIFICATE, b"")]).contains("lacks client.key"));
        assert!(refusal(&[(ENDPOINTS, b"a:1"), (PASSWORD, b"x")]).contains("lacks user"));
    }
}
