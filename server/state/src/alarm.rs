//! Raised alarms, and which requests they block.
//!
//! One member raises an alarm. It applies to the whole cluster until it is disarmed. A standby also
//! keeps the alarms of its source, in the table SOURCE_ALARM of the same form, because they decide
//! about the source's records.
//!
//! ```text
//! table ALARM   key:   member id, 8 bytes | kind of alarm, 4 bytes; both big endian
//!               value: version 1, 1 byte
//! ```

use std::collections::BTreeSet;

use keystead_mvcc::{Store, Table, Writer};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmResponse, AlarmType};

use crate::header::header;
use crate::table::{ALARM, MalformedEntry};
use crate::{OpenError, Refusal};

const VALUE: [u8; 1] = [1];

/// The raised alarms, by member and kind.
pub(crate) struct Alarms {
    table: Table,
    raised: BTreeSet<(u64, i32)>,
}

/// An alarm that was raised or disarmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlarmChange {
    /// The member that the alarm is about; 0 if unknown.
    pub member_id: u64,
    /// The kind, a value of `AlarmType`.
    pub alarm: i32,
    /// Whether it was raised. False if it was disarmed.
    pub raised: bool,
}

/// What a request does to the store, which decides whether an alarm blocks it. Requests about
/// alarms, members or the cluster version are never blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// It needs space.
    Grows,
    /// It changes the state but needs no space.
    Changes,
}

impl Alarms {
    pub(crate) fn load(store: &Store, table: Table) -> Result<Self, OpenError> {
        let mut raised = BTreeSet::new();
        for (key, value) in store.table(table)? {
            let alarm = decode_key(&key).filter(|_| *value == VALUE);
            raised.insert(alarm.ok_or_else(|| MalformedEntry::new(table, &key))?);
        }
        Ok(Self { table, raised })
    }

    /// Replaces all alarms.
    pub(crate) fn replace(&mut self, writer: &mut Writer, alarms: &[AlarmMember]) {
        for subject in std::mem::take(&mut self.raised) {
            writer.set(self.table, &encode_key(subject), None);
        }
        for alarm in alarms {
            let subject = (alarm.member_id, alarm.alarm);
            writer.set(self.table, &encode_key(subject), Some(&VALUE));
            self.raised.insert(subject);
        }
    }

    /// The alarms of one kind, or all of them for `None`, by member.
    pub(crate) fn list(&self, kind: i32) -> Vec<AlarmMember> {
        let matches = |&&(_, alarm): &&(u64, i32)| kind == AlarmType::None as i32 || kind == alarm;
        self.raised
            .iter()
            .filter(matches)
            .map(|&(member_id, alarm)| AlarmMember { member_id, alarm })
            .collect()
    }

    /// Refuses a request that a raised alarm blocks. CORRUPT takes precedence over NOSPACE.
    pub(crate) fn admit(&self, effect: Effect) -> Result<(), Refusal> {
        if self.raised.is_empty() {
            return Ok(());
        }
        let raised = |kind: AlarmType| self.raised.iter().any(|&(_, alarm)| alarm == kind as i32);
        if raised(AlarmType::Corrupt) {
            return Err(Refusal::Corrupt);
        }
        if effect == Effect::Grows && raised(AlarmType::Nospace) {
            return Err(Refusal::NoSpace);
        }
        Ok(())
    }
}

/// Lists, raises or disarms alarms. The response contains the alarm that was raised, even if it was
/// raised before, or the one that was disarmed. It is empty when there was nothing to disarm, or
/// when the kind or the action is unknown.
pub(crate) fn alarm(
    writer: &mut Writer,
    alarms: &mut Alarms,
    request: &AlarmRequest,
    changes: &mut Vec<AlarmChange>,
) -> AlarmResponse {
    let subject = (request.member_id, request.alarm);
    let member = AlarmMember {
        member_id: request.member_id,
        alarm: request.alarm,
    };
    let table = alarms.table;
    let mut changed = |raised, value| {
        writer.set(table, &encode_key(subject), value);
        changes.push(AlarmChange {
            member_id: request.member_id,
            alarm: request.alarm,
            raised,
        });
    };
    let listed = match AlarmAction::try_from(request.action) {
        Ok(AlarmAction::Get) => alarms.list(request.alarm),
        Ok(AlarmAction::Activate) if request.alarm != AlarmType::None as i32 => {
            if alarms.raised.insert(subject) {
                changed(true, Some(&VALUE[..]));
            }
            vec![member]
        }
        Ok(AlarmAction::Deactivate) if alarms.raised.remove(&subject) => {
            changed(false, None);
            vec![member]
        }
        Ok(AlarmAction::Activate | AlarmAction::Deactivate) | Err(_) => Vec::new(),
    };
    AlarmResponse {
        header: Some(header(writer.revision())),
        alarms: listed,
    }
}

fn encode_key((member_id, kind): (u64, i32)) -> [u8; 12] {
    let mut key = [0; 12];
    key[..8].copy_from_slice(&member_id.to_be_bytes());
    key[8..].copy_from_slice(&kind.to_be_bytes());
    key
}

/// Encodes an entry of table ALARM: the table, key and value.
pub(crate) fn encode_entry(alarm: &AlarmMember) -> (Table, Vec<u8>, Vec<u8>) {
    let key = encode_key((alarm.member_id, alarm.alarm));
    (ALARM, key.to_vec(), VALUE.to_vec())
}

pub(crate) fn decode_key(key: &[u8]) -> Option<(u64, i32)> {
    let (member_id, kind) = key.split_first_chunk::<8>()?;
    Some((
        u64::from_be_bytes(*member_id),
        i32::from_be_bytes(kind.try_into().ok()?),
    ))
}
