//! Errors from creating or changing a cluster directory.

use std::io;
use std::path::{Path, PathBuf};

use keystead_client::{Header, Kind};

/// The error of all operations. The texts say what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or directory cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The system's error, or what is wrong with the contents.
        error: io::Error,
    },
    /// A file of certificates cannot be read. The message includes its path.
    #[error(transparent)]
    Certificates(io::Error),
    /// The path of a new directory already exists.
    #[error("{} already exists, and is not overwritten; choose another name", .0.display())]
    Exists(PathBuf),
    /// A user who is to get a profile has one.
    #[error(
        "the user {name} and its profile already exist; to grant another prefix, run as administrator: {commands}"
    )]
    UserExists {
        /// The user.
        name: String,
        /// The shell commands that grant a prefix.
        commands: String,
    },
    /// The directory contains no certificate authorities (CAs).
    #[error("{} is not a directory created by `keystead init`: it lacks authority/ca.key", .0.display())]
    NoCluster(PathBuf),
    /// The directory contains no certificates to list or renew.
    #[error("there is no certificate in {}", .0.display())]
    NoCertificates(PathBuf),
    /// A certificate in the directory was signed by a different CA.
    #[error("{} was not issued by this cluster's CA, and nothing was changed; move its directory elsewhere", .0.display())]
    Foreign(PathBuf),
    /// The text cannot be the name of a member or a user.
    #[error(
        "{0:?} cannot be a name: use up to 64 letters, digits and `-_.@` that begin with a letter or digit, other than \
         `admin`, `authority` and `removed`"
    )]
    Name(String),
    /// The text is not a host.
    #[error(
        "{0:?} is not a host: specify a host name or an IP address, such as db1.example.com, 10.0.0.1 or m1=10.0.0.1:2379"
    )]
    Host(String),
    /// Two members would have the same name.
    #[error("two members would have the name {0}")]
    SameName(String),
    /// Two members would listen on the same port.
    #[error(
        "two members would share a port of {0}: each uses three consecutive ports, so specify a different port for \
         one, as in {0}:12379"
    )]
    SamePort(String),
    /// Some members would be on the loopback interface, where the others cannot reach them.
    #[error("members on other hosts cannot reach {0}: specify its network host name or IP address")]
    Loopback(String),
    /// The validity is too short or too long.
    #[error("a certificate must be valid for at least a minute, and at most 3650d")]
    Validity,
    /// The member to replace is neither in the cluster nor in the cluster directory.
    #[error("there is no member {0}; `keystead member list` shows all")]
    NoMember(String),
    /// A new address does not specify a member of the cluster directory.
    #[error(
        "specify the member that moves to {host} as NAME={host}, with one of these names: {names}"
    )]
    NoMemberToMove {
        /// The new address.
        host: String,
        /// The names of all members.
        names: String,
    },
    /// A member has the new one's peer URL.
    #[error("the member {member} has the address {url}; if it is dead, add `--replace {member}`")]
    AddressTaken {
        /// Its name, or its id if it has none.
        member: String,
        /// The peer URL.
        url: String,
    },
    /// Another learner has not been promoted yet.
    #[error(
        "the learner {0} is still joining; start it and wait until it is promoted, or add `--replace {0}`"
    )]
    OtherLearner(String),
    /// The name of a new standby is that of a site.
    #[error(
        "the site {0} exists; if its cluster is lost or must start again without data, add --replace"
    )]
    SiteExists(String),
    /// No member's directory belongs to this site.
    #[error(
        "there is no site {0}; a site has the name of its administrator's profile, such as admin"
    )]
    NoSite(String),
    /// A standby would have no source.
    #[error(
        "the directory has no members outside the site {0}, so there is no cluster for a standby to follow"
    )]
    LastSite(String),
    /// A member follows a cluster that is not in the directory.
    #[error(
        "{} has a `standby-of` of its own; finish that migration, and remove the `standby-` keys from all members",
        .0.display()
    )]
    OtherSource(PathBuf),
    /// A role to grant does not exist.
    #[error("there is no role {0}; `keystead role add` creates it")]
    NoRole(String),
    /// A role that would go to a new user is left from an earlier user of that name, and others
    /// depend on it.
    #[error(
        "the role {role} is left from an earlier user of this name, and the user {holder:?} still has it; choose another \
         name, or delete the role with `keystead role delete`"
    )]
    RoleInUse {
        /// The role.
        role: String,
        /// A user who has it.
        holder: String,
    },
    /// The administrator's profile is missing.
    #[error("{} is missing; `keystead cert admin` issues it again", .0.display())]
    NoAdmin(PathBuf),
    /// The administrator's profile is not missing.
    #[error("{} exists; `keystead cert renew --new-keys` replaces its key", .0.display())]
    AdminExists(PathBuf),
    /// There is no configuration from which to take the endpoints.
    #[error("{} has no member's directory, so the endpoints are unknown; copy one back from its host", .0.display())]
    NoEndpoints(PathBuf),
    /// Members or profiles that a command must not skip have no directory.
    #[error(
        "the directories of {names} are missing, so nothing was changed; copy them back from their hosts. For one that is \
         no longer in use, run `mkdir -p {}/NAME`",
        removed.display()
    )]
    MissingHolders {
        /// Their names.
        names: String,
        /// The directory of those that have left.
        removed: PathBuf,
    },
    /// There is no configuration from which a new member could get the cluster's settings.
    #[error(
        "{} has no member's keystead.yaml, so the cluster's settings are unknown; copy one back from its host",
        .0.display()
    )]
    NoSettings(PathBuf),
    /// A name to revoke is unknown.
    #[error("{0:?} is neither a member nor a user, and has no directory; nothing was revoked")]
    NoHolder(String),
    /// Revoking all certificates of root would leave no administrator.
    #[error(
        "revoking every certificate of root would lock you out; run `keystead cert renew --new-keys` for admin, and then \
         revoke admin with --superseded"
    )]
    LastAdmin,
    /// A certificate of an early build of 0.1.0 does not record which keys it supersedes.
    #[error(
        "the certificate of {0:?} is from an earlier release, so its key cannot be distinguished from older ones; run \
         `keystead cert renew --new-keys` for it first"
    )]
    NoGeneration(String),
    /// The superseded keys of a holder are to be revoked, and it has only ever had one key.
    #[error(
        "{0} has no superseded key, so nothing was revoked, and its only key stays valid; run \
         `keystead cert renew --new-keys` for it first"
    )]
    NothingSuperseded(String),
    /// A step of a CA rotation is out of order. The text says what must come first.
    #[error("this step of the CA rotation is out of order: {0}")]
    RotationOrder(&'static str),
    /// The cluster refused a call, or did not respond.
    #[error(transparent)]
    Cluster(#[from] keystead_client::Error),
    /// A key or a certificate could not be made.
    #[error("cannot create a certificate: {0}")]
    Signing(#[from] rcgen::Error),
}

impl Error {
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Error {
        move |error| Error::File {
            path: path.to_owned(),
            error,
        }
    }

    pub(crate) fn damaged(path: &Path, why: impl ToString) -> Error {
        Error::at(path)(io::Error::other(why.to_string()))
    }
}

/// Accepts that a user or role to add already exists.
pub(crate) fn unless_it_exists(added: keystead_client::Result<Header>) -> Result<()> {
    match added {
        Err(error) if error.kind != Kind::FailedPrecondition => Err(error.into()),
        _ => Ok(()),
    }
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;
