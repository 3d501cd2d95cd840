//! `register --file`: keeps all endpoints in a YAML file registered, and reloads the file when it changes.
//!
//! `source` reads the file, `format` parses it, and `roster` holds the registrations.

mod format;
mod roster;
mod source;

use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::sleep;

use crate::child::StopSignals;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::terminal::notice;
use roster::Roster;
use source::Source;

/// Only reads the file.
///
/// # Errors
/// Its first mistake.
pub(super) async fn validate(context: &Context, path: PathBuf) -> Result<()> {
    let name = path.display().to_string();
    let entries = Source::new(path).load().await.map_err(mistake)?;
    let line = format!("{name} is valid: {} listed", entries.len());
    context
        .printer
        .text_or_json(&line, &serde_json::json!({ "endpoints": entries.len() }))
}

/// Runs until a signal stops it. Then it withdraws all endpoints and waits for `drain`.
///
/// # Errors
/// The file has a mistake at the start, or the cluster refuses all of its endpoints.
pub(super) async fn run(context: &Context, path: PathBuf, drain: Duration) -> Result<()> {
    let mut signals = StopSignals::listen()?;
    signals.include_hangup()?;
    let name = path.display().to_string();
    let mut source = Source::new(path);
    let mut roster = Roster::new(context.client.clone());
    let mut loaded = Ok(source.load().await.map_err(mistake)?);
    loop {
        notice(&match loaded {
            Ok(entries) => format!("loaded {name}: {}", roster.update(entries)),
            Err(mistake) => format!("error: {mistake}; the registrations stay as they are"),
        });
        loaded = tokio::select! {
            content = source.changed() => source.parse(content).await,
            signal = signals.next_signal() => match signal {
                Signal::HUP => source.load().await,
                _ => break,
            },
            refusal = roster.refused_entirely() => return Err(refusal),
        };
    }
    let leaving = async {
        roster.leave().await;
        sleep(drain).await;
    };
    tokio::select! {
        () = leaving => {}
        () = signals.interrupted() => {}
    }
    Ok(())
}

fn mistake(message: String) -> CommandError {
    CommandError::new(Exit::Error, message)
}
