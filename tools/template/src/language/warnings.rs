//! Reports doubtful conversions, once for each line. A filter cannot ask the engine for its line,
//! so the source gets a filter before each conversion that records it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use minijinja::machinery::{self, Token};
use minijinja::{Environment, Error, Value};

/// The name of the filter that records the line.
const LINE: &str = "__line";

/// The warnings of one template, across its renderings.
#[derive(Debug)]
pub(super) struct Warnings {
    template: Arc<str>,
    notify: fn(&str),
    line: AtomicUsize,
    reported: Mutex<BTreeSet<(usize, &'static str)>>,
}

impl Warnings {
    pub(super) fn new(template: Arc<str>, notify: fn(&str)) -> Arc<Warnings> {
        Arc::new(Warnings {
            template,
            notify,
            line: AtomicUsize::default(),
            reported: Mutex::default(),
        })
    }

    pub(super) fn report(&self, message: &'static str) {
        let line = self.line.load(Ordering::Relaxed);
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.insert((line, message)) {
            (self.notify)(&format!("warning: {}:{line}: {message}", self.template));
        }
    }
}

pub(super) fn add(environment: &mut Environment, warnings: Arc<Warnings>) {
    environment.add_filter(LINE, move |value: Value, line: usize| {
        warnings.line.store(line, Ordering::Relaxed);
        value
    });
}

/// Inserts the filter before each conversion, and before `map`, which can apply one.
pub(super) fn prepare(environment: &Environment, source: &str) -> Result<String, Error> {
    let (mut prepared, mut copied) = (String::new(), 0);
    let (mut is_filter, mut is_keyword) = (false, false);
    for token in machinery::tokenize(source, false, environment.syntax().clone()) {
        let (token, span) = token?;
        if is_filter && matches!(token, Token::Ident("bool" | "int" | "float" | "map")) {
            let start = span.start_offset as usize;
            prepared += &format!("{}{LINE}({})|", &source[copied..start], span.start_line);
            copied = start;
        }
        is_filter = matches!(
            (&token, is_keyword),
            (Token::Pipe, _) | (Token::Ident("filter"), true)
        );
        is_keyword = matches!(token, Token::BlockStart);
    }
    Ok(prepared + &source[copied..])
}
