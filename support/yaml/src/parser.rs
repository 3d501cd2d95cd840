//! The boundary to libyaml, whose port to Rust keeps the interface of C.
//!
//! Its serde wrapper is not used: that confuses anchors of the same name, and checks the depth only
//! after the whole text is parsed, which takes time quadratic in that depth.

#![allow(unsafe_code, reason = "libyaml's API")]

use std::ffi::CStr;
use std::mem::MaybeUninit;
use std::slice;

use libyaml_rs as libyaml;

use crate::error::UnlocatedError;

/// Reads one event at a time.
pub(crate) struct Parser<'a> {
    /// An initialized parser that this value owns. It points to itself and to the text.
    raw: *mut libyaml::yaml_parser_t,
    text: &'a str,
}

pub(crate) struct Event {
    pub kind: Kind,
    pub line: usize,
    /// The anchor that a node defines, or that an alias refers to.
    pub anchor: Option<String>,
    pub tag: Option<String>,
}

pub(crate) enum Kind {
    /// Of the text or of a document.
    Start,
    Scalar {
        text: String,
        is_plain: bool,
    },
    Alias,
    ListStart,
    MapStart,
    CollectionEnd,
    DocumentEnd,
    /// It is repeated after the end, and after an error.
    TextEnd,
}

impl<'a> Parser<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        let raw = Box::into_raw(Box::<libyaml::yaml_parser_t>::new_uninit()).cast();
        // SAFETY: The allocation has the parser's type and does not move. The text outlives `Self`.
        unsafe {
            assert!(libyaml::yaml_parser_initialize(raw).ok, "out of memory");
            libyaml::yaml_parser_set_input_string(raw, text.as_ptr(), text.len() as u64);
        }
        Parser { raw, text }
    }

    pub(crate) fn next_event(&mut self) -> Result<Event, UnlocatedError> {
        let mut raw_event = MaybeUninit::uninit();
        // SAFETY: The parser is initialized. Success initializes the event, which is copied and
        // then freed once.
        unsafe {
            if !libyaml::yaml_parser_parse(self.raw, raw_event.as_mut_ptr()).ok {
                return Err(self.error());
            }
            let event = copy_event(raw_event.assume_init_ref());
            libyaml::yaml_event_delete(raw_event.as_mut_ptr());
            Ok(event)
        }
    }

    /// The messages of libyaml are constants, so they quote nothing.
    fn error(&self) -> UnlocatedError {
        // SAFETY: The parser is initialized, and nothing changes it while `self` is borrowed.
        let parser = unsafe { &*self.raw };
        // SAFETY: Both are null or static C strings.
        let [problem, context] =
            [parser.problem, parser.context].map(|it| unsafe { copy_string(it.cast()) });
        let mut message = problem.unwrap_or_default();
        if let Some(context) = context {
            message += &format!(", {context} at line {}", parser.context_mark.line + 1);
        }
        let line = match parser.error {
            // A forbidden character has only an offset.
            libyaml::YAML_READER_ERROR => {
                let before = self.text.bytes().take(parser.problem_offset as usize);
                before.filter(|it| *it == b'\n').count()
            }
            _ => parser.problem_mark.line as usize,
        };
        UnlocatedError::new(line + 1, message)
    }
}

impl Drop for Parser<'_> {
    fn drop(&mut self) {
        // SAFETY: `new` has allocated and initialized the parser, and it is not used again.
        unsafe {
            libyaml::yaml_parser_delete(self.raw);
            drop(Box::from_raw(
                self.raw.cast::<MaybeUninit<libyaml::yaml_parser_t>>(),
            ));
        }
    }
}

/// # Safety
/// The parser has returned the event, and it has not been freed.
unsafe fn copy_event(event: &libyaml::yaml_event_t) -> Event {
    let (data, none) = (&event.data, std::ptr::null_mut());
    // SAFETY: Each arm reads the member of the union that belongs to the event's type. A scalar's
    // value is allocated even if it is empty. Anchors and tags are null or C strings.
    unsafe {
        let (kind, anchor, tag) = match event.type_ {
            libyaml::YAML_SCALAR_EVENT => {
                let bytes = slice::from_raw_parts(data.scalar.value, data.scalar.length as usize);
                let kind = Kind::Scalar {
                    text: String::from_utf8_lossy(bytes).into_owned(),
                    is_plain: data.scalar.style == libyaml::YAML_PLAIN_SCALAR_STYLE,
                };
                (kind, data.scalar.anchor, data.scalar.tag)
            }
            libyaml::YAML_ALIAS_EVENT => (Kind::Alias, data.alias.anchor, none),
            libyaml::YAML_SEQUENCE_START_EVENT => (
                Kind::ListStart,
                data.sequence_start.anchor,
                data.sequence_start.tag,
            ),
            libyaml::YAML_MAPPING_START_EVENT => (
                Kind::MapStart,
                data.mapping_start.anchor,
                data.mapping_start.tag,
            ),
            libyaml::YAML_SEQUENCE_END_EVENT | libyaml::YAML_MAPPING_END_EVENT => {
                (Kind::CollectionEnd, none, none)
            }
            libyaml::YAML_STREAM_START_EVENT | libyaml::YAML_DOCUMENT_START_EVENT => {
                (Kind::Start, none, none)
            }
            libyaml::YAML_DOCUMENT_END_EVENT => (Kind::DocumentEnd, none, none),
            _ => (Kind::TextEnd, none, none),
        };
        Event {
            kind,
            line: event.start_mark.line as usize + 1,
            anchor: copy_string(anchor),
            tag: copy_string(tag),
        }
    }
}

/// # Safety
/// `string` is null or a C string.
unsafe fn copy_string(string: *const u8) -> Option<String> {
    // SAFETY: It is not null, so it is a C string.
    (!string.is_null()).then(|| {
        unsafe { CStr::from_ptr(string.cast()) }
            .to_string_lossy()
            .into_owned()
    })
}
