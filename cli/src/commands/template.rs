//! `template`: renders a file from services and keys, once or until it is stopped.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use keystead_client::text_file;
use keystead_supervisor::{StopSignals, check_installed};
use keystead_template::{Error, Hook, Output, Template, render};
use rustix::process::Signal;
use tokio::sync::watch;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::output::Format;
use crate::{service_log, terminal};

/// Far more than people write.
const MAX_TEMPLATE_BYTES: u64 = 4 << 20;

/// Renders a file from services and keys, keeps it up to date, and reloads the application that
/// reads it
#[derive(Args)]
#[command(after_help = "\
The template uses Jinja syntax, with the functions service(NAME), services(PREFIX), key(NAME) and keys(PREFIX). The filters nginx, haproxy, yaml and shell quote a value. SIGHUP reloads the template.

Example: keystead template api.conf.j2 /etc/nginx/conf.d/api.conf -- nginx -s reload")]
pub struct TemplateCommand {
    /// The template
    template: PathBuf,
    /// The file to keep up to date. Without it, the text is printed once
    file: Option<PathBuf>,
    /// The command to run after the file has changed, and its arguments. It is run without a shell
    #[arg(last = true, requires = "file")]
    reload: Vec<OsString>,
    /// A shell command that must succeed before the file is replaced. $1 is a temporary file with
    /// the new text
    #[arg(long, value_name = "SCRIPT", value_parser = check_script, requires = "file")]
    check_command: Option<String>,
    /// Bring the file up to date once, and exit
    #[arg(long)]
    once: bool,
    /// Render when nothing has changed for this long, or at the latest after four times as long
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse, default_value = "250ms")]
    settle: Duration,
    /// The file's permissions, such as 640 [default: its current permissions, or 600 for a new
    /// file]
    #[arg(long, value_name = "OCTAL", value_parser = mode, requires = "file")]
    mode: Option<u32>,
    /// Timeout after which a check or reload command is killed
    #[arg(long, value_name = "DURATION", value_parser = time_limit, default_value = "30s")]
    reload_timeout: Duration,
}

impl TemplateCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        let template = load(&self.template)?;
        let Some(file) = self.file else {
            if context.has_format_option && context.printer.format != Format::Simple {
                return Err(context.printer.unsupported());
            }
            let text = render(&context.client, template).await?;
            let mut out = terminal::Output::new(io::stdout().is_terminal());
            return Ok(out.write_all(text.as_bytes()).and_then(|()| out.flush())?);
        };
        if fs::canonicalize(&file).is_ok_and(|it| fs::canonicalize(&self.template).ok() == Some(it))
        {
            return Err(CommandError::arguments(
                "the file would replace its template",
            ));
        }
        let mut output = Output::new(file);
        output.mode = self.mode;
        output.settle = self.settle;
        output.check = self.check_command.map(|script| Hook {
            program: "/bin/sh".into(),
            arguments: ["-c", &script, "sh"].map(OsString::from).into(),
            timeout: self.reload_timeout,
        });
        if let [program, arguments @ ..] = &self.reload[..] {
            check_reload(program)?;
            output.reload = Some(Hook {
                program: program.clone(),
                arguments: arguments.to_vec(),
                timeout: self.reload_timeout,
            });
        }
        if self.once {
            return Ok(output.update(&context.client, template).await?);
        }
        let mut signals = StopSignals::listen()?;
        signals.include_hangup()?;
        service_log::start("keystead_template")?;
        let (templates, latest) = watch::channel(template);
        tokio::select! {
            ended = output.follow(&context.client, latest) => Ok(ended?),
            () = load_on_hangup(&self.template, signals, templates) => Ok(()),
        }
    }
}

fn load(path: &Path) -> Result<Template> {
    let name = path.display().to_string();
    let refuse =
        |cause: &str| CommandError::new(Exit::Error, format!("cannot read {name}: {cause}"));
    let mut bytes = Vec::new();
    let file = File::open(path).map(|file| file.take(MAX_TEMPLATE_BYTES + 1));
    let read = file.and_then(|mut file| file.read_to_end(&mut bytes));
    if read.map_err(|error| refuse(&error.to_string()))? as u64 > MAX_TEMPLATE_BYTES {
        let limit = MAX_TEMPLATE_BYTES >> 20;
        return Err(refuse(&format!("a template may have at most {limit} MiB")));
    }
    let text = text_file::decode(&bytes).ok_or_else(|| refuse("it is neither UTF-8 nor UTF-16"))?;
    Ok(Template::new(&name, &text)?)
}

/// Returns at a signal that asks the command to stop.
async fn load_on_hangup(path: &Path, mut signals: StopSignals, templates: watch::Sender<Template>) {
    while signals.next_signal().await == Signal::HUP {
        match load(path) {
            Ok(template) => drop(templates.send_replace(template)),
            Err(error) => tracing::warn!(error = error.message(), "the old template stays in use"),
        }
    }
}

/// Users of other tools give the whole command as one word.
fn check_reload(program: &OsString) -> Result<()> {
    let checked = check_installed(program).map_err(CommandError::from);
    checked.map_err(|error| match program.as_encoded_bytes().contains(&b' ') {
        true => error.map_message(|it| format!("{it}; pass each argument separately")),
        false => error,
    })
}

/// A check such as `nginx -t` would test the old file, and so accept every new one.
fn check_script(text: &str) -> Result<String, &'static str> {
    match ["$1", "${1", "$@"].iter().any(|it| text.contains(it)) {
        true => Ok(text.to_owned()),
        false => {
            Err("the command must read the new file, whose path is $1; put it in single quotes")
        }
    }
}

fn mode(text: &str) -> Result<u32, &'static str> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|&it| it <= 0o777);
    mode.ok_or("expected an octal number up to 777, such as 640")
}

fn time_limit(text: &str) -> Result<Duration, String> {
    match keystead_duration::parse(text)? {
        Duration::ZERO => Err("it must be more than 0".to_owned()),
        limit => Ok(limit),
    }
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        let message = error.to_string();
        match error {
            Error::Read { cause, .. } => CommandError::from(cause).map_message(|_| message),
            Error::Write { .. } => CommandError::new(Exit::Io, message),
            _ => CommandError::new(Exit::Error, message),
        }
    }
}
