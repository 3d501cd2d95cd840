//! Renders, writes and reloads: once, or again after each change. It decides which errors are
//! fatal, and when the others are retried.

use std::io;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::time::Duration;

use keystead_client::{Client, Kind};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::changes;
use crate::destination::Destination;
use crate::error::Error;
use crate::hook::Hook;
use crate::language::Template;
use crate::snapshot::Snapshot;

/// The pause after a failure. It doubles while the failures go on, unless the cluster is their
/// cause.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// A file to render, and what to do when it changes.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> Result<(), keystead_template::Error> {
/// # use keystead_template::{Output, Template};
/// let template = Template::new("color", "color = {{ key('config/color') | yaml }}\n")?;
/// Output::new("color.toml").update(&client, template).await
/// # }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Output {
    /// The file. Its directory must exist.
    pub path: PathBuf,
    /// Its permissions. Without them it keeps those that it has, and a new file is private.
    pub mode: Option<u32>,
    /// The command that must accept each new text. Its last argument is the path of a temporary
    /// file with that text.
    pub check: Option<Hook>,
    /// The command to run after each change of the file.
    pub reload: Option<Hook>,
    /// How long the keys must stay unchanged before [`Output::follow`] renders again.
    pub settle: Duration,
}

impl Output {
    /// A file without commands, which follows changes without a delay.
    pub fn new(path: impl Into<PathBuf>) -> Output {
        Output {
            path: path.into(),
            mode: None,
            check: None,
            reload: None,
            settle: Duration::ZERO,
        }
    }

    /// Renders the file once. Runs the reload command if the file has changed, or if an earlier
    /// reload is still due.
    ///
    /// # Errors
    /// Every kind of [`Error`].
    pub async fn update(&self, client: &Client, template: Template) -> Result<(), Error> {
        let text = Snapshot::default().render(client, template).await?;
        self.write(text).await?;
        self.reload_if_due().await
    }

    /// Keeps the file up to date until the future is dropped or the client is closed. It renders
    /// the latest of `templates`. The cluster need not be reachable.
    ///
    /// # Errors
    /// Before the file has been up to date once: a mistake in the template, a read that the cluster
    /// refuses, a failed check, or a file that cannot be written. All other errors are logged and
    /// tried again.
    pub async fn follow(
        &self,
        client: &Client,
        mut templates: watch::Receiver<Template>,
    ) -> Result<(), Error> {
        let mut has_written = false;
        let mut failures = Failures::default();
        loop {
            let template = templates.borrow_and_update().clone();
            let mut snapshot = Snapshot::default();
            let written = match snapshot.render(client, template).await {
                Ok(text) => self.write(text).await,
                Err(error) => Err(error),
            };
            let written = match written {
                Err(Error::Read { cause, .. }) if cause.kind == Kind::Closed => return Ok(()),
                Err(error) if !has_written && needs_operator(&error) => return Err(error),
                written => written,
            };
            has_written |= written.is_ok();
            let pause = failures.report(written.and(self.reload_if_due().await));
            let (ranges, revision) = snapshot.into_ranges();
            tokio::select! {
                () = changes::settled(client, ranges, revision, self.settle) => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                Ok(()) = templates.changed() => {}
            }
        }
    }

    async fn write(&self, text: String) -> Result<(), Error> {
        let (mode, reloads) = (self.mode, self.reload.is_some());
        let Some(staged) = self.on_disk(move |it| it.stage(&text, mode)).await? else {
            return Ok(());
        };
        if let Some(check) = &self.check {
            check
                .run(Some(staged.path().as_os_str()))
                .await
                .map_err(Error::Check)?;
        }
        self.on_disk(move |it| it.replace(staged, reloads)).await?;
        tracing::info!(path = ?self.path, "wrote the file");
        Ok(())
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        step: impl FnOnce(Destination) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let destination = self.destination()?;
        let done = spawn_blocking(move || step(destination)).await;
        let done = done.unwrap_or_else(|it| resume_unwind(it.into_panic()));
        done.map_err(|cause| self.cannot_write(cause))
    }

    async fn reload_if_due(&self) -> Result<(), Error> {
        let destination = self.destination()?;
        let Some(reload) = self.reload.as_ref().filter(|_| destination.is_reload_due()) else {
            return Ok(());
        };
        reload.run(None).await.map_err(Error::Reload)?;
        tracing::info!("ran the reload command");
        destination.reloaded().map_err(|it| self.cannot_write(it))
    }

    fn destination(&self) -> Result<Destination, Error> {
        Destination::at(&self.path).map_err(|cause| self.cannot_write(cause))
    }

    fn cannot_write(&self, cause: io::Error) -> Error {
        let path = self.path.clone();
        Error::Write { path, cause }
    }
}

/// Whether waiting is unlikely to help.
fn needs_operator(error: &Error) -> bool {
    match error {
        Error::Read { cause, .. } => matches!(
            cause.kind,
            Kind::Unauthenticated | Kind::PermissionDenied | Kind::InvalidArgument | Kind::File
        ),
        Error::NotReady { .. } => false,
        _ => true,
    }
}

/// The attempts that have failed in a row.
#[derive(Default)]
struct Failures {
    /// The last one's error, which is not logged twice.
    logged: Option<String>,
    pause: Duration,
}

impl Failures {
    /// Logs what is new about an attempt. Returns the pause before the next one, if it has failed.
    fn report(&mut self, outcome: Result<(), Error>) -> Option<Duration> {
        let Err(failure) = outcome else {
            if self.logged.is_some() {
                tracing::info!("the file is current and in use");
            }
            *self = Failures::default();
            return None;
        };
        let error = failure.to_string();
        if self.logged.as_ref() != Some(&error) {
            tracing::warn!(error, "the update failed and will be tried again");
            self.logged = Some(error);
        }
        self.pause = match failure {
            Error::Read { .. } => FIRST_PAUSE,
            _ => (self.pause * 2).clamp(FIRST_PAUSE, MAX_PAUSE),
        };
        Some(self.pause)
    }
}
