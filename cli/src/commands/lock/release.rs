//! `lock --release`: takes a lock away from its holders.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, Instant};

use keystead_checklist::{Checklist, Outcome};
use keystead_client::{Client, LockClient, LockQueue};
use serde_json::json;

use super::foreign_keys;
use crate::command_error::Result;
use crate::context::Context;
use crate::output::coordination::text;
use crate::verdict::conclude;

/// How often the holders are listed while one remains.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Takes the lock away from the clients that hold it now, and waits until they are gone.
pub async fn release(context: &Context, name: &OsStr, grace: Option<Duration>) -> Result<()> {
    let Context {
        client, printer, ..
    } = context;
    let lock = find(client, name).await?;
    let holders = lock.as_ref().map_or(&[][..], |it| &it.holders);
    let mut handovers = Vec::new();
    for holder in holders {
        if let Some(handover) = client.force_release(holder, grace).await? {
            let time = keystead_duration::format(handover.grace());
            let holder = text(describe(holder).as_bytes(), false);
            let fields = json!({"holder": holder, "grace_seconds": handover.grace().as_secs_f64()});
            printer.text_or_json(&format!("{holder} has {time} to let go"), &fields)?;
            handovers.push(handover);
        }
    }
    for handover in &handovers {
        handover.wait().await?;
    }
    if !holders.is_empty() {
        confirm_gone(context, name, holders).await?;
    }

    let blocker = match lock.iter().flat_map(|lock| &lock.blockers).next() {
        Some(key) => Some(key.clone()),
        None => foreign_keys::first(client, name.as_bytes()).await?,
    };
    let shown = name.display();
    let line = match (handovers.is_empty(), &blocker) {
        (false, None) => format!("released {shown}"),
        (false, Some(key)) => format!(
            "released {shown}, but {}",
            foreign_keys::explain(name.as_bytes(), key)
        ),
        (true, None) => format!("{shown} is not held"),
        (true, Some(key)) => format!(
            "{shown} has no holder; its waiters are blocked by the key {}, which is below its name",
            text(key, false)
        ),
    };
    let mut fields = json!({"name": shown.to_string(), "released": handovers.len()});
    if let Some(key) = blocker {
        fields["blocker"] = String::from_utf8_lossy(&key).into();
    }
    printer.text_or_json(&line, &fields)
}

async fn find(client: &Client, name: &OsStr) -> Result<Option<LockQueue>> {
    // A role may allow only the keys below the name.
    let locks = client.locks([name.as_bytes(), b"/"].concat()).await?;
    Ok(locks.into_iter().find(|lock| lock.name == name.as_bytes()))
}

/// A holder whose lease has expired gets no handover, but its key stays until the leader has revoked
/// the lease, or until an earlier release has ended.
async fn confirm_gone(context: &Context, name: &OsStr, holders: &[LockClient]) -> Result<()> {
    let began = Instant::now();
    loop {
        let mut checklist = Checklist::of(holders.iter().map(describe));
        let lock = find(&context.client, name).await?;
        for holder in holders {
            let mut remaining = lock.iter().flat_map(|it| &it.holders);
            let outcome = match remaining.any(|it| it.fencing_token == holder.fencing_token) {
                true => Outcome::Failed("its key still exists".to_owned()),
                false => Outcome::Confirmed,
            };
            checklist.record(describe(holder), outcome);
        }
        if checklist.verdict().is_ok() || began.elapsed() >= context.timeout {
            return conclude(&checklist, "the lock is still held; repeat the command").map(drop);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn describe(holder: &LockClient) -> String {
    match &holder.process {
        Some(it) => format!("{} ({}) on {}", it.program, it.pid, it.host),
        None => format!("the holder of {}", String::from_utf8_lossy(&holder.key)),
    }
}
