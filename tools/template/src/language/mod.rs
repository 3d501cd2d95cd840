//! A template in Jinja's language, with `functions` that read the cluster, the filters of
//! `quoting`, and the rules of `text`. Nothing here does I/O: the keys come from the caller's
//! source.

mod conversions;
mod endpoints;
mod functions;
mod json;
mod key_map;
mod line_breaks;
mod nesting;
mod operators;
mod quoting;
mod tag_lines;
#[cfg(test)]
mod tests;
mod text;

use std::error::Error as _;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;

use keystead_client::{KeyRange, KeyValue};
use minijinja::syntax::SyntaxConfig;
use minijinja::{AutoEscape, Environment, ErrorKind};

use crate::error::Error;

/// The data that one rendering may create, including what it has dropped again.
const MAX_MEMORY_BYTES: u64 = 256 << 20;
/// MiniJinja has one budget for time and memory. A unit pays for one instruction or for this much
/// data.
const BYTES_PER_FUEL: u64 = 64;
/// A loop can nest half a million lists within that budget, and they are freed recursively. Only
/// the pages in use take memory.
const STACK_BYTES: usize = 256 << 20;

const GO_TEMPLATE: &str = "this looks like a Go template, but the syntax is Jinja's; \
                           see \"Coming from Consul or ZooKeeper\" (docs/consul.md)";

/// Returns the keys of a range; `None` if they cannot be read.
pub(crate) type RangeReader = Arc<dyn Fn(KeyRange) -> Option<Arc<[KeyValue]>> + Send + Sync>;

/// A template whose syntax has been checked.
#[derive(Clone, Debug)]
pub struct Template {
    name: Arc<str>,
    text: Arc<str>,
}

/// The cause of an error that a later change of the keys can end.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct NotReady(String);

impl Template {
    /// Checks a template. Errors call it `name`.
    ///
    /// # Errors
    /// [`Error::Template`].
    pub fn new(name: &str, text: &str) -> Result<Template, Error> {
        let mut template = Template {
            name: name.into(),
            text: text.into(),
        };
        let environment = environment();
        if let Some((line, reason)) = nesting::excess(&environment, &template.text) {
            let place = format!("{name}:{line}");
            return Err(Error::Template { place, reason });
        }
        let prepared = template.with_large_stack(|| {
            environment.template_from_named_str(name, &template.text)?;
            let trimmed = tag_lines::prepare(&environment, &template.text)?;
            operators::prepare(&environment, &trimmed)
        })?;
        template.text = prepared.into();
        Ok(template)
    }

    /// Renders the template. This thread waits for that, and `source` may block.
    pub(crate) fn render(&self, source: &RangeReader) -> Result<String, Error> {
        self.with_large_stack(|| {
            let mut environment = environment();
            functions::add(&mut environment, source);
            operators::render(&environment, &self.name, &self.text)
        })
    }

    fn with_large_stack(
        &self,
        work: impl FnOnce() -> Result<String, minijinja::Error> + Send,
    ) -> Result<String, Error> {
        // An error holds the template's values, so it must be freed on that stack too.
        let work = || work().map_err(|it| self.error(&it));
        thread::scope(|scope| {
            let thread = thread::Builder::new().stack_size(STACK_BYTES);
            let thread = thread.spawn_scoped(scope, work);
            let failed = |it| self.error(&mistake(format!("cannot start a thread: {it}")));
            let ended = thread.map_err(failed)?.join();
            ended.unwrap_or_else(|it| resume_unwind(it))
        })
    }

    fn error(&self, error: &minijinja::Error) -> Error {
        let place = match error.line() {
            Some(line) => format!("{}:{line}", self.name),
            None => self.name.to_string(),
        };
        if let Some(NotReady(reason)) = error.source().and_then(|it| it.downcast_ref()) {
            let reason = reason.clone();
            return Error::NotReady { place, reason };
        }
        let line = error
            .line()
            .and_then(|it| self.text.lines().nth(it.saturating_sub(1)));
        let reason = match (error.kind(), error.detail()) {
            (ErrorKind::OutOfFuel, _) => format!(
                "the rendering exceeds its limit of {} MiB of data or {} million steps",
                MAX_MEMORY_BYTES >> 20,
                MAX_MEMORY_BYTES / BYTES_PER_FUEL / 1_000_000
            ),
            (kind @ ErrorKind::SyntaxError, Some(detail)) if line.is_some_and(has_go_syntax) => {
                format!("{kind}: {detail}; {GO_TEMPLATE}")
            }
            (ErrorKind::InvalidOperation, Some(detail)) => detail.to_owned(),
            (kind, Some(detail)) => format!("{kind}: {detail}"),
            (kind, None) => kind.to_string(),
        };
        Error::Template { place, reason }
    }
}

/// Recognises `{{ .Port }}`, `{{ range ... }}` and a call without parentheses: `{{ key "a" }}`.
fn has_go_syntax(line: &str) -> bool {
    line.split("{{").skip(1).any(|action| {
        let mut words = action.trim_start_matches('-').split_whitespace();
        let (first, second) = (words.next().unwrap_or(""), words.next().unwrap_or(""));
        first.starts_with(['.', '$', '/'])
            || matches!(first, "range" | "with" | "if")
            || (first.chars().all(char::is_alphabetic) && second.starts_with(['"', '$']))
    })
}

fn environment() -> Environment<'static> {
    let mut syntax = SyntaxConfig::builder();
    syntax.keep_trailing_newline(true);
    let mut environment = Environment::new();
    environment.set_syntax(syntax.build().expect("the delimiters are the usual ones"));
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.set_fuel(Some(MAX_MEMORY_BYTES / BYTES_PER_FUEL));
    // With this, errors name the value that is undefined.
    environment.set_debug(true);
    text::add(&mut environment);
    conversions::add(&mut environment);
    nesting::add(&mut environment);
    operators::add(&mut environment);
    quoting::add(&mut environment);
    environment
}

fn mistake(reason: impl Into<String>) -> minijinja::Error {
    minijinja::Error::new(ErrorKind::InvalidOperation, reason.into())
}

fn not_ready(reason: String) -> minijinja::Error {
    minijinja::Error::from(ErrorKind::InvalidOperation).with_source(NotReady(reason))
}
