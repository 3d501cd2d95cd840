//! A template in Jinja's language, with `functions` that read the cluster and the filters of `quoting`. Nothing here
//! does I/O: the keys come from the caller's source.

mod endpoints;
mod functions;
mod quoting;
#[cfg(test)]
mod tests;

use std::error::Error as _;
use std::sync::Arc;

use keystead_client::{KeyRange, KeyValue};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::ValueKind;
use minijinja::{AutoEscape, Environment, ErrorKind, UndefinedBehavior, Value, escape_formatter};

use crate::error::Error;

/// The steps of one rendering, which end a runaway loop after some seconds. An endpoint takes about a hundred.
const MAX_STEPS: u64 = 100_000_000;

/// Returns the keys of a range; `None` if they cannot be read.
pub(crate) type Source = Arc<dyn Fn(KeyRange) -> Option<Arc<[KeyValue]>> + Send + Sync>;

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
    /// Checks a template. Errors call it `name`. Its lines end with a line feed, however they were saved.
    ///
    /// # Errors
    /// [`Error::Template`].
    pub fn new(name: &str, text: &str) -> Result<Template, Error> {
        let template = Template {
            name: name.into(),
            text: text.replace("\r\n", "\n").into(),
        };
        let environment = environment();
        let compiled = environment.template_from_named_str(name, &template.text);
        compiled.map(drop).map_err(|it| template.error(&it))?;
        Ok(template)
    }

    /// Renders the template on this thread, which `source` may block.
    pub(crate) fn render(&self, source: &Source) -> Result<String, Error> {
        let mut environment = environment();
        functions::add(&mut environment, source);
        let text = environment.render_named_str(&self.name, &self.text, ());
        text.map_err(|it| self.error(&it))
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
        let reason = match (error.kind(), error.detail()) {
            (ErrorKind::InvalidOperation, Some(detail)) => detail.to_owned(),
            (kind, Some(detail)) => format!("{kind}: {detail}"),
            (kind, None) => kind.to_string(),
        };
        Error::Template { place, reason }
    }
}

/// A line with only a tag leaves nothing behind, and a missing value is an error instead of an empty text.
fn environment() -> Environment<'static> {
    let mut syntax = SyntaxConfig::builder();
    syntax
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true);
    let mut environment = Environment::new();
    environment.set_syntax(syntax.build().expect("the delimiters are the usual ones"));
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.set_fuel(Some(MAX_STEPS));
    // With this, errors name the value that is undefined.
    environment.set_debug(true);
    environment.set_formatter(|out, state, value| match value.kind() {
        ValueKind::None | ValueKind::Bool => {
            escape_formatter(out, state, &Value::from(text_of(value)?))
        }
        _ => escape_formatter(out, state, value),
    });
    quoting::add(&mut environment);
    environment
}

/// A value as configuration files spell it. Jinja would write `True` and `None`.
fn text_of(value: &Value) -> Result<String, minijinja::Error> {
    match value.kind() {
        ValueKind::Undefined => Err(ErrorKind::UndefinedError.into()),
        ValueKind::None => Err(mistake("the value is null, so it has no text")),
        ValueKind::Bool => Ok(value.is_true().to_string()),
        _ => Ok(value.to_string()),
    }
}

fn mistake(reason: impl Into<String>) -> minijinja::Error {
    minijinja::Error::new(ErrorKind::InvalidOperation, reason.into())
}

fn not_ready(reason: String) -> minijinja::Error {
    minijinja::Error::from(ErrorKind::InvalidOperation).with_source(NotReady(reason))
}
