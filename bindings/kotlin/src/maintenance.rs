//! Maintenance of a member: status, defragmentation, alarms, snapshots.

use keystead_facade::words::Word as _;
use keystead_facade::{Alarm, AlarmKind, Client, Result};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Maintenance.disarm" => {
            let member_id = args.member_id()?;
            let kind = AlarmKind::from_word(args.word()?)?;
            client.disarm(Alarm { member_id, kind }).into()
        }
        "Maintenance.saveSnapshot" => client.save_snapshot(args.text()?.into()).into(),
        _ => return Ok(None),
    }))
}
