//! The progress bar of work on snapshot files. It is drawn only on a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use keystead_server::snapshot::Progress;
use tokio::task::spawn_blocking;

use crate::command_error::{CommandError, Exit, Result};

/// How often to draw the progress of work on a file.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Runs blocking work on a file, and draws its progress.
pub async fn with_bar<T, E>(
    work: impl FnOnce(&Progress) -> std::result::Result<T, E> + Send + 'static,
) -> Result<T>
where
    T: Send + 'static,
    E: std::error::Error + Send + 'static,
{
    let bar = bytes_bar();
    let progress = Progress::default();
    let counted = progress.clone();
    let mut working = spawn_blocking(move || work(&counted));
    let mut draw = tokio::time::interval(DRAW_INTERVAL);
    let done = loop {
        tokio::select! {
            done = &mut working => break done,
            _ = draw.tick() => {
                bar.set_length(progress.total());
                bar.set_position(progress.done());
            }
        }
    };
    bar.finish_and_clear();
    let failed = |error: String| CommandError::new(Exit::Error, error);
    done.map_err(|panic| failed(panic.to_string()))?
        .map_err(|error| failed(error.to_string()))
}

/// A bar that counts bytes. Its length is not known yet.
pub fn bytes_bar() -> ProgressBar {
    let template =
        "{spinner} {bytes} of {total_bytes} {wide_bar:.cyan} {bytes_per_sec}, {eta} left";
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    ProgressBar::no_length().with_style(style)
}
