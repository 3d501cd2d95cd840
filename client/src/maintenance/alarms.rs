//! Lists and disarms alarms, which restrict writes to the cluster.

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmResponse, AlarmType};

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// The kind of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AlarmKind {
    /// The store has reached its size limit. Only deletes and compactions are accepted.
    NoSpace,
    /// The member's data is damaged or differs from that of other members.
    Corrupt,
}

/// An alarm of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_structs)]
pub struct Alarm {
    /// The member that raised it.
    pub member_id: u64,
    /// The kind of alarm.
    pub kind: AlarmKind,
}

/// The response to both operations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Alarms {
    /// The response header.
    pub header: Header,
    /// The raised alarms, or those that were disarmed.
    pub alarms: Vec<Alarm>,
}

impl AlarmKind {
    fn of(alarm: AlarmType) -> Option<AlarmKind> {
        match alarm {
            AlarmType::None => None,
            AlarmType::Nospace => Some(AlarmKind::NoSpace),
            AlarmType::Corrupt => Some(AlarmKind::Corrupt),
        }
    }
}

impl From<AlarmKind> for AlarmType {
    fn from(kind: AlarmKind) -> AlarmType {
        match kind {
            AlarmKind::NoSpace => AlarmType::Nospace,
            AlarmKind::Corrupt => AlarmType::Corrupt,
        }
    }
}

impl Alarms {
    fn new(response: AlarmResponse) -> Alarms {
        let alarm = |alarm: AlarmMember| {
            Some(Alarm {
                member_id: alarm.member_id,
                kind: AlarmKind::of(alarm.alarm())?,
            })
        };
        Alarms {
            header: response.header.into(),
            alarms: response.alarms.into_iter().filter_map(alarm).collect(),
        }
    }
}

impl Client {
    /// Lists the raised alarms of all members.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn alarms(&self) -> Result<Alarms> {
        let request = AlarmRequest {
            action: AlarmAction::Get.into(),
            member_id: 0,
            alarm: AlarmType::None.into(),
        };
        let response = self.call(&rpc::ALARMS, &request).await?;
        Ok(Alarms::new(response))
    }

    /// Disarms an alarm. The response is empty if the alarm was not raised.
    ///
    /// # Errors
    /// See [`Client::put_with`]. It is safe to repeat the call.
    pub async fn disarm(&self, alarm: Alarm) -> Result<Alarms> {
        let request = AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id: alarm.member_id,
            alarm: AlarmType::from(alarm.kind).into(),
        };
        let response = self.call(&rpc::DISARM, &request).await?;
        Ok(Alarms::new(response))
    }
}
