//! Parses the status of one member. Alarms, the cluster's role and disk problems are reported as
//! strings in the errors of the status response.

/// The upper half of the member id in the alarms with which a promoted standby stops etcd.
const FENCE: u64 = 0x6b65_7973;

/// The status of a member.
#[derive(Clone, Debug)]
pub struct Status {
    /// The unmodified status response.
    pub response: keystead_client::Status,
    /// The role of its cluster. That of etcd is always primary.
    pub role: Role,
    /// The alarms of its cluster. Asking for them would add an entry to etcd's log, and needs a
    /// quorum.
    pub alarms: Vec<Alarm>,
    /// What it cannot write: `log` or `store`.
    pub stalled_disks: Vec<String>,
    /// If it is out of service, the cause: `NOSPACE`, `CORRUPT`, `BEHIND`, `SLOW`, `SUSPECT` or
    /// `HUNG`.
    pub withdrawn: Option<String>,
    /// Its condition, such as `slow` or `full`. `None` if it is fit, or reports no conditions.
    pub condition: Option<String>,
    /// The space that it needs if it is full.
    pub missing_bytes: Option<u64>,
}

/// The role of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It serves clients.
    Primary,
    /// It follows a source.
    Standby,
    /// It loads a snapshot of its source.
    Loading,
    /// Another cluster has taken over.
    Demoted,
}

/// An alarm that is raised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// `NOSPACE` or `CORRUPT`.
    pub kind: String,
    /// The member id in the alarm.
    pub member: u64,
}

impl Status {
    /// Whether it is an etcd whose writes a standby has stopped.
    pub(crate) fn is_fenced(&self) -> bool {
        self.alarms.iter().any(Alarm::is_fence)
    }
}

impl Alarm {
    /// Whether a promotion has raised it, and not damage.
    pub(crate) fn is_fence(&self) -> bool {
        self.member >> 32 == FENCE
    }
}

impl From<keystead_client::Status> for Status {
    fn from(response: keystead_client::Status) -> Status {
        let errors = || response.errors.iter();
        let alarm = |error: &String| {
            let member = field(error, "memberID:").and_then(|id| id.parse().ok());
            Some(Alarm {
                kind: field(error, "alarm:")?.to_owned(),
                member: member.unwrap_or(0),
            })
        };
        let stalled = errors().filter_map(|error| field(error, "stalled:"));
        Status {
            role: match errors().find_map(|error| field(error, "role:")) {
                Some("STANDBY") => Role::Standby,
                Some("LOADING") => Role::Loading,
                Some("DEMOTED") => Role::Demoted,
                _ => Role::Primary,
            },
            alarms: errors().filter_map(alarm).collect(),
            stalled_disks: stalled.map(str::to_owned).collect(),
            withdrawn: errors().find_map(|error| {
                Some(
                    field(error, "withdrawn:")
                        .or(field(error, "outOfService:"))?
                        .to_owned(),
                )
            }),
            condition: errors().find_map(|error| Some(field(error, "condition:")?.to_owned())),
            missing_bytes: errors().find_map(|error| field(error, "missingBytes:")?.parse().ok()),
            response,
        }
    }
}

/// The value of a field in protobuf's text format.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.split_once(name)?.1.split_whitespace().next()
}

impl Role {
    /// Its name, as `keystead standby status` prints it.
    pub fn name(self) -> &'static str {
        match self {
            Role::Primary => "primary",
            Role::Standby => "standby",
            Role::Loading => "loading",
            Role::Demoted => "demoted",
        }
    }
}
