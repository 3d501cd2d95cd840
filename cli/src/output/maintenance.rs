//! The results of `maintenance start` and `end`, which etcdctl does not have: lines or JSON, and
//! warnings on stderr.

use keystead_client::{MaintenanceEnded, MaintenanceStarted, MaintenanceTarget, RegistryEntry};
use serde_json::Value;

use super::Printer;
use super::coordination::text;
use super::registry::target_json;
use crate::command_error::Result;
use crate::terminal::notice;

impl Printer {
    /// Prints the result of `maintenance start`.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn print_maintenance_started(
        &self,
        target: &MaintenanceTarget,
        started: &MaintenanceStarted,
    ) -> Result<()> {
        let mut lines = format!("{} is in maintenance", name(target));
        if matches!(target, MaintenanceTarget::Host { .. }) {
            let covered = started.covered.iter().map(instance);
            lines.extend(covered.map(|it| format!("\n{} is out of rotation", name(&it))));
        }
        let mut fields = target_json(target, self.hex);
        fields["out_of_rotation"] = self.instances_json(&started.covered);
        fields["unaware"] = self.instances_json(&started.unaware);
        self.text_or_json(&lines, &fields)?;
        for entry in &started.unaware {
            notice(&format!(
                "warning: the client of {} does not follow maintenance; if it registers again, repeat this command",
                name(&instance(entry))
            ));
        }
        Ok(())
    }

    /// Prints the result of `maintenance end`.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn print_maintenance_ended(
        &self,
        target: &MaintenanceTarget,
        ended: &MaintenanceEnded,
    ) -> Result<()> {
        let line = match ended.was_marked {
            true => format!("the maintenance of {} has ended", name(target)),
            false => format!("{} had no maintenance of its own to end", name(target)),
        };
        let remaining = ended.remaining.iter().map(|mark| &mark.target);
        let mut fields = target_json(target, self.hex);
        fields["ended"] = ended.was_marked.into();
        fields["still_in_maintenance"] = remaining
            .clone()
            .map(|it| target_json(it, self.hex))
            .collect();
        fields["need_restart"] = self.instances_json(&ended.need_restart);
        self.text_or_json(&line, &fields)?;
        for target in remaining {
            notice(&format!("{} is still in maintenance", name(target)));
        }
        for entry in &ended.need_restart {
            notice(&format!(
                "warning: {} returns only when its process restarts, because its client does not follow maintenance",
                name(&instance(entry))
            ));
        }
        Ok(())
    }

    fn instances_json(&self, entries: &[RegistryEntry]) -> Value {
        entries
            .iter()
            .map(|it| target_json(&instance(it), self.hex))
            .collect()
    }
}

fn name(target: &MaintenanceTarget) -> String {
    match target {
        MaintenanceTarget::Instance { service, address } => {
            format!(
                "{} of {}",
                text(address.as_bytes(), false),
                text(service, false)
            )
        }
        MaintenanceTarget::Host { host, .. } => {
            format!("the host {}", text(host.as_bytes(), false))
        }
    }
}

fn instance(entry: &RegistryEntry) -> MaintenanceTarget {
    MaintenanceTarget::Instance {
        service: entry.service.clone(),
        address: entry.endpoint.address.clone(),
    }
}
