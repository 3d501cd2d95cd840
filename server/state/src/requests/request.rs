//! Decodes the records of a log entry into requests, before any of them is applied.

use std::sync::Arc;

use keystead_mvcc::Stamp;
use keystead_proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, LeaseCheckpointRequest, LeaseGrantRequest,
    LeaseRevokeRequest, Member, PutRequest, TxnRequest,
};
use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{
    self, Authenticate, Cursor, Downgrade, LaterRecordKind, Record, RecordKind, Role, RoleChange,
    RoleStep, Timeline,
};
use prost::Message;

use crate::Caller;
use crate::auth::AuthRequest;
use crate::error::Fatal;
use crate::format::Format;
use crate::member;
use crate::nesting::{self, Undecodable};
use crate::stamp;
use crate::standby::copy::Copied;

/// The decoded requests of a log entry, in order.
#[derive(Default)]
pub struct Requests {
    pub(crate) commands: Vec<Command>,
    /// The format of the entry.
    pub(crate) format: Format,
}

/// A decoded record: the request and who made it.
pub(crate) struct Command {
    pub(crate) request: Request,
    pub(crate) requester: Requester,
    /// What its rows are stored with.
    pub(crate) stamp: Stamp,
}

/// Who made a request.
pub(crate) enum Requester {
    /// A member itself. Its requests need no permissions.
    Member,
    /// A client.
    Client { user: String, auth_revision: u64 },
}

/// A decoded request.
pub(crate) enum Request {
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Compaction(CompactionRequest),
    LeaseGrant(LeaseGrantRequest),
    LeaseRevoke(LeaseRevokeRequest),
    LeaseCheckpoint(LeaseCheckpointRequest),
    Alarm(AlarmRequest),
    Membership(Vec<Member>),
    MemberAttributes(Member),
    ClusterVersion(Arc<str>),
    Downgrade(Downgrade),
    LogIn(Authenticate),
    Auth(AuthRequest),
    Follow(Box<Follow>),
    Copy(Box<Copied>),
    Promote { bump_revision: u64 },
    Demote,
    Timeline(Timeline),
    RoleStep(Step),
    RecordAuthors,
    Recovery(internal::HistoryLoss),
    SourceFacts(internal::SourceFacts),
}

/// A decoded `Follow`.
pub(crate) struct Follow {
    pub(crate) after: Option<Cursor>,
    pub(crate) end: Option<Cursor>,
    /// Without the records that concern only the source's members.
    pub(crate) commands: Vec<Command>,
    pub(crate) cluster_id: u64,
    pub(crate) loading: bool,
}

impl Request {
    /// Whether the request changes what a standby gets from its source: keys, leases, users or
    /// roles.
    pub(crate) fn changes_data(&self) -> bool {
        match self {
            Self::Put(_)
            | Self::DeleteRange(_)
            | Self::Txn(_)
            | Self::Compaction(_)
            | Self::LeaseGrant(_)
            | Self::LeaseRevoke(_)
            | Self::LeaseCheckpoint(_)
            | Self::Auth(_)
            | Self::Copy(_) => true,
            Self::Alarm(_)
            | Self::Membership(_)
            | Self::MemberAttributes(_)
            | Self::ClusterVersion(_)
            | Self::Downgrade(_)
            | Self::LogIn(_)
            | Self::Follow(_)
            | Self::Promote { .. }
            | Self::Demote
            | Self::Timeline(_)
            | Self::RoleStep(_)
            | Self::RecordAuthors
            | Self::Recovery(_)
            | Self::SourceFacts(_) => false,
        }
    }
}

impl Command {
    /// Removes all stamps, for a cluster whose format has none.
    pub(crate) fn drop_stamps(&mut self) {
        self.stamp = Stamp::default();
        match &mut self.request {
            Request::Follow(follow) => follow.commands.iter_mut().for_each(Self::drop_stamps),
            Request::Copy(copied) => copied.drop_stamps(),
            _ => {}
        }
    }
}

impl Requester {
    /// The client that made the request. `None` for a member.
    pub(crate) fn client(&self) -> Option<Caller<'_>> {
        match self {
            Self::Member => None,
            Self::Client {
                user,
                auth_revision,
            } => Some(Caller {
                user,
                auth_revision: *auth_revision,
            }),
        }
    }
}

impl Requests {
    /// Decodes the records of an entry.
    ///
    /// # Errors
    /// [`Fatal`] when this version cannot decode a record. The member must stop, because other
    /// members may have applied it.
    pub fn read(records: &[Record]) -> Result<Self, Fatal> {
        let mut commands = Vec::with_capacity(records.len());
        for record in records {
            commands.push(command(record)?);
        }
        Ok(Self {
            commands,
            format: Format::FIRST,
        })
    }

    /// Marks the entry as one of this format, which the cluster then uses.
    pub fn in_format(self, format: Format) -> Self {
        Self { format, ..self }
    }

    /// The request of an entry that changes the membership. `members` is the complete new list.
    /// Each member has its id, its peer URLs and its role, and the name that it has until it
    /// publishes one.
    pub fn membership(members: Vec<Member>) -> Self {
        let command = Command {
            request: Request::Membership(members),
            requester: Requester::Member,
            stamp: Stamp::default(),
        };
        Self {
            commands: vec![command],
            format: Format::FIRST,
        }
    }
}

fn command(record: &Record) -> Result<Command, Fatal> {
    let requester = if record.own {
        Requester::Member
    } else {
        Requester::Client {
            user: record.user.clone(),
            auth_revision: record.auth_revision,
        }
    };
    let request = request(record, &mut ())?;
    Ok(Command {
        request,
        requester,
        stamp: stamp::of(record),
    })
}

/// Sees the message in a record's payload.
pub(crate) trait Inspect {
    fn decoded(&mut self, message: &impl Message);
}

impl Inspect for () {
    fn decoded(&mut self, _: &impl Message) {}
}

pub(crate) fn request(record: &Record, inspect: &mut impl Inspect) -> Result<Request, Fatal> {
    Ok(match record.kind() {
        RecordKind::Put => Request::Put(decode(record, inspect)?),
        RecordKind::DeleteRange => Request::DeleteRange(decode(record, inspect)?),
        RecordKind::Txn => {
            let txn = nesting::decode_txn(&record.payload);
            let txn = txn.map_err(|error| undecodable(record, error))?;
            inspect.decoded(&txn);
            Request::Txn(txn)
        }
        RecordKind::Compaction => Request::Compaction(decode(record, inspect)?),
        RecordKind::LeaseGrant => Request::LeaseGrant(decode(record, inspect)?),
        RecordKind::LeaseRevoke => Request::LeaseRevoke(decode(record, inspect)?),
        RecordKind::LeaseCheckpoint => Request::LeaseCheckpoint(decode(record, inspect)?),
        RecordKind::Alarm => Request::Alarm(decode(record, inspect)?),
        RecordKind::MemberAttributes => Request::MemberAttributes(decode(record, inspect)?),
        RecordKind::ClusterVersion => {
            Request::ClusterVersion(member::text(&record.payload).ok_or(Fatal::VersionNotText)?)
        }
        RecordKind::Downgrade => Request::Downgrade(decode(record, inspect)?),
        RecordKind::Authenticate => Request::LogIn(decode(record, inspect)?),
        RecordKind::AuthEnable => {
            inspect.decoded(&());
            Request::Auth(AuthRequest::Enable)
        }
        RecordKind::AuthDisable => {
            inspect.decoded(&());
            Request::Auth(AuthRequest::Disable)
        }
        RecordKind::UserAdd => Request::Auth(AuthRequest::UserAdd(decode(record, inspect)?)),
        RecordKind::UserDelete => Request::Auth(AuthRequest::UserDelete(decode(record, inspect)?)),
        RecordKind::UserChangePassword => {
            Request::Auth(AuthRequest::UserChangePassword(decode(record, inspect)?))
        }
        RecordKind::UserGrantRole => {
            Request::Auth(AuthRequest::UserGrantRole(decode(record, inspect)?))
        }
        RecordKind::UserRevokeRole => {
            Request::Auth(AuthRequest::UserRevokeRole(decode(record, inspect)?))
        }
        RecordKind::RoleAdd => Request::Auth(AuthRequest::RoleAdd(decode(record, inspect)?)),
        RecordKind::RoleDelete => Request::Auth(AuthRequest::RoleDelete(decode(record, inspect)?)),
        RecordKind::RoleGrantPermission => {
            Request::Auth(AuthRequest::RoleGrantPermission(decode(record, inspect)?))
        }
        RecordKind::RoleRevokePermission => {
            Request::Auth(AuthRequest::RoleRevokePermission(decode(record, inspect)?))
        }
        RecordKind::Follow => Request::Follow(Box::new(follow(decode(record, inspect)?)?)),
        RecordKind::Copy => {
            let copied = Copied::read(decode(record, inspect)?);
            Request::Copy(Box::new(
                copied.map_err(|problem| invalid(record, problem))?,
            ))
        }
        RecordKind::RoleChange => {
            let RoleChange {
                role,
                bump_revision,
            } = decode(record, inspect)?;
            match Role::try_from(role) {
                Ok(Role::Primary) => Request::Promote { bump_revision },
                Ok(Role::Demoted) => Request::Demote,
                _ => return Err(invalid(record, "it neither promotes nor demotes")),
            }
        }
        RecordKind::Timeline => Request::Timeline(decode(record, inspect)?),
        RecordKind::RoleStep => {
            let RoleStep { step } = decode(record, inspect)?;
            Request::RoleStep(step.ok_or_else(|| invalid(record, "it has no step"))?)
        }
        RecordKind::RecordAuthors => {
            inspect.decoded(&());
            Request::RecordAuthors
        }
        RecordKind::Unspecified => match record.kind.try_into() {
            Ok(LaterRecordKind::Recovery) => Request::Recovery(decode(record, inspect)?),
            Ok(LaterRecordKind::SourceFacts) => Request::SourceFacts(decode(record, inspect)?),
            _ => return Err(Fatal::UnknownKind(record.kind)),
        },
    })
}

fn follow(message: internal::Follow) -> Result<Follow, Fatal> {
    let mut commands = Vec::with_capacity(message.records.len());
    for record in &message.records {
        if record.kind() == RecordKind::Follow {
            return Err(invalid(record, "it is inside another one"));
        }
        let command = command(record)?;
        if command.request.changes_data() || matches!(command.request, Request::Alarm(_)) {
            commands.push(command);
        }
    }
    Ok(Follow {
        after: message.after,
        end: message.end,
        commands,
        cluster_id: message.cluster_id,
        loading: message.loading,
    })
}

pub(super) fn kind_name(record: &Record) -> &'static str {
    match LaterRecordKind::try_from(record.kind) {
        Ok(LaterRecordKind::Unspecified) | Err(_) => record.kind().as_str_name(),
        Ok(later) => later.as_str_name(),
    }
}

fn invalid(record: &Record, problem: &'static str) -> Fatal {
    let kind = kind_name(record);
    Fatal::Invalid { kind, problem }
}

fn decode<M: Message + Default>(record: &Record, inspect: &mut impl Inspect) -> Result<M, Fatal> {
    let message = M::decode(record.payload.clone());
    let message = message.map_err(|error| undecodable(record, error.into()))?;
    inspect.decoded(&message);
    Ok(message)
}

fn undecodable(record: &Record, error: Undecodable) -> Fatal {
    Fatal::Undecodable {
        kind: kind_name(record),
        error,
    }
}
