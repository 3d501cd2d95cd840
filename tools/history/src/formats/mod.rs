//! Reads the files that `import` accepts, and selects their format by name and shape.
//!
//! ```text
//! JSON, YAML, TOML ──► tree ──► paths, or the entries of `dumps` ─┐
//! `dotenv`, `properties` ─────────────────────────────────────────┴─► Keys ─► File
//! ```
//! `whole` uses the same parsers only to validate a file.
//! No error quotes a value, because configuration files hold passwords.

mod dotenv;
mod dumps;
mod json;
mod keys;
mod properties;
#[cfg(test)]
mod tests;
mod toml;
mod tree;
pub(crate) mod whole;

use std::str::FromStr;

use keystead_client::text_file;

use crate::error::Error;
use crate::file::{File, Origin};
use keys::{Keys, MAX_BYTES};
use tree::Node;

const STORE_WHOLE: &str = "--key KEY stores the file whole, with all its documents";
const NO_PREFIX: &str =
    "the file has \"keys\" but no \"prefix\"; for an export, add --format export";

/// The format of a file to import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The output of `keystead export`, or the same structure in YAML.
    Export,
    /// Nested objects.
    Json,
    /// Nested maps.
    Yaml,
    /// Nested tables.
    Toml,
    /// A `.env` file.
    Env,
    /// Java's properties.
    Properties,
    /// The output of `consul kv export`.
    Consul,
    /// The output of `etcdctl get -w json`.
    Etcdctl,
}

impl FromStr for Format {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Format, Self::Err> {
        match name.to_ascii_lowercase().as_str() {
            "export" => Ok(Format::Export),
            "consul" => Ok(Format::Consul),
            "etcdctl" => Ok(Format::Etcdctl),
            other => Format::of_extension(other)
                .ok_or("expected json, yaml, toml, env, properties, consul, etcdctl or export"),
        }
    }
}

impl Format {
    fn of_extension(extension: &str) -> Option<Format> {
        match extension {
            "json" | "jsonc" => Some(Format::Json),
            "yaml" | "yml" => Some(Format::Yaml),
            "toml" => Some(Format::Toml),
            "env" => Some(Format::Env),
            "properties" => Some(Format::Properties),
            _ => None,
        }
    }

    /// The last known extension counts, as in `.env.production` and `app.yml.example`.
    fn of_file(name: &str) -> Option<Format> {
        let extensions = name.split_once('.')?.1.to_ascii_lowercase();
        extensions.rsplit('.').find_map(Format::of_extension)
    }
}

/// Reads the file with this name, which excludes its directory. Also returns warnings for the user.
///
/// # Errors
/// [`Error::Syntax`], [`Error::Unusable`], and those of [`File::parse`].
pub fn read_file(
    name: &str,
    bytes: &[u8],
    format: Option<Format>,
) -> Result<(File, Vec<String>), Error> {
    let syntax = format.or(Format::of_file(name));
    let mut keys = Keys::new(name);
    let text = decode(bytes, syntax, &mut keys)?;

    // An export may have any name and size.
    let export_error = match format {
        Some(Format::Export) => return Ok((File::parse(&text)?, Vec::new())),
        // Users pass `--format json` for exports too. One that states its prefix stays an export.
        Some(Format::Json | Format::Yaml) => match File::parse(&text) {
            Ok(file) if file.prefix.is_some() => return Ok((file, Vec::new())),
            _ => None,
        },
        Some(_) => None,
        None => match File::parse(&text) {
            Ok(file) if file.prefix.is_some() => return Ok((file, keys.warnings)),
            // Without a prefix, it may be an export, or a configuration with one section `keys`.
            Ok(_) => Some(Error::Unusable(NO_PREFIX.to_owned())),
            Err(error) => Some(error),
        },
    };
    if bytes.len() > MAX_BYTES {
        let cause = export_error.map(|it| format!(", and this is none: {it}"));
        let (limit, cause) = (MAX_BYTES >> 20, cause.unwrap_or_default());
        return Err(Error::Unusable(format!(
            "only an export may exceed {limit} MiB{cause}"
        )));
    }

    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let origin = read_text(&text, syntax, export_error, &mut keys);
    keys.finish(origin.map_err(|it| with_hint(it, &text))?)
}

/// `export_error` is `None` if the user has chosen the format.
fn read_text(
    text: &str,
    syntax: Option<Format>,
    export_error: Option<Error>,
    keys: &mut Keys,
) -> Result<Origin, Error> {
    use Origin::{Configuration, Dump, Unknown};
    let root = match syntax {
        Some(Format::Env) => {
            let bare_name = dotenv::read(text, keys)?;
            return bare_name.map_or(Ok(Configuration), Err);
        }
        Some(Format::Properties) => {
            let Some(line) = properties::read(text, keys)? else {
                return Ok(Configuration);
            };
            return Err(Error::syntax(
                line,
                format!("a second document follows; {STORE_WHOLE}"),
            ));
        }
        Some(Format::Toml) => return toml::parse(text)?.flatten(keys).and(Ok(Configuration)),
        _ => json_or_yaml(text, syntax)?,
    };
    if syntax == Some(Format::Consul) || dumps::is_consul(&root) {
        return dumps::read_consul(&root, keys).and(Ok(Dump));
    }
    if dumps::resembles_consul(&root) {
        let cause =
            "expected a map of keys, but found a list; for Consul's keys, add --format consul";
        return Err(Error::syntax(root.line, cause));
    }
    let may_be_etcdctl = export_error.is_some() || root.get("kvs").is_some();
    if syntax == Some(Format::Etcdctl) || (may_be_etcdctl && dumps::is_etcdctl(&root)) {
        return dumps::read_etcdctl(&root, keys).and(Ok(Dump));
    }
    if let Some(error) = export_error
        && resembles_export(&root)?
    {
        return Err(Error::Unusable(format!(
            "{error}; if the file is not an export, add --format json or --format yaml"
        )));
    }
    root.flatten(keys)?;
    Ok(syntax.map_or(Unknown, |_| Configuration))
}

/// Points out what an editor or a web page has left in the line of an error.
fn with_hint(error: Error, text: &str) -> Error {
    let (line, cause, is_yaml) = match &error {
        Error::Syntax { line, cause } => (*line, cause, false),
        Error::Yaml(yaml) => (yaml.line, &yaml.message, true),
        _ => return error,
    };
    let hint = match text.lines().nth(line - 1).unwrap_or_default() {
        it if it.starts_with("```") => "remove the Markdown fence",
        it if is_yaml && it.trim_start_matches(' ').starts_with('\t') => {
            "indent with spaces, not tabs"
        }
        it if !is_yaml && it.contains('\u{a0}') => "the line has a no-break space",
        _ => return error,
    };
    Error::syntax(line, format!("{cause}; {hint}"))
}

fn decode(bytes: &[u8], syntax: Option<Format>, keys: &mut Keys) -> Result<String, Error> {
    let line_after = |text: &str| text.matches('\n').count() + 1;
    let has_mark = matches!(bytes, [0xef | 0xfe | 0xff, 0xbb | 0xfe | 0xff, ..]);
    let text = match text_file::decode(bytes) {
        Some(text) => text,
        None if syntax == Some(Format::Properties) && !has_mark => {
            keys.warnings
                .push("the file is not UTF-8, so it is read as Latin-1".to_owned());
            bytes.iter().copied().map(char::from).collect()
        }
        None => {
            let valid = bytes.utf8_chunks().next().map_or("", |it| it.valid());
            let cause = "the file is neither UTF-8 nor UTF-16; save it as UTF-8";
            return Err(Error::syntax(line_after(valid), cause));
        }
    };
    match text.split_once('\0') {
        Some((before, _)) => Err(Error::syntax(
            line_after(before),
            "the file has a NUL byte, as UTF-16 without a byte order mark does; save it as UTF-8",
        )),
        None => Ok(text),
    }
}

fn json_or_yaml(text: &str, syntax: Option<Format>) -> Result<Node, Error> {
    let (guess, parsed) = match syntax {
        Some(Format::Yaml) => return yaml(text),
        Some(_) => return json::parse(text),
        None if text.trim_start().starts_with(['{', '[']) => ("JSON", json::parse(text)),
        None => ("YAML", yaml(text).and_then(refuse_assignments)),
    };
    parsed.map_err(|error| {
        Error::Unusable(format!(
            "{error}; the file was read as {guess}; --format selects another format, and --key KEY stores any file whole"
        ))
    })
}

fn yaml(text: &str) -> Result<Node, Error> {
    keystead_yaml::tree(text)
        .map(Node::from)
        .or_else(|mut error| {
            if keystead_yaml::documents(text)?.len() > 1 {
                error.message += &format!("; {STORE_WHOLE}");
            }
            Err(error.into())
        })
}

/// `GREETING=hello: world` is valid YAML too.
fn refuse_assignments(root: Node) -> Result<Node, Error> {
    match root
        .top_level()?
        .iter()
        .find(|(name, _)| name.contains('='))
    {
        Some((_, node)) => Err(Error::syntax(node.line, "a key contains `=`")),
        None => Ok(root),
    }
}

/// An export with a mistake in a name or in its indentation must not become keys such as `keys/a`.
fn resembles_export(root: &Node) -> Result<bool, Error> {
    let entries = root.top_level()?;
    let known = ["prefix", "keys"]
        .iter()
        .filter_map(|it| root.get(it))
        .count();
    let has_paths = entries.iter().any(|(name, _)| name.contains('/'));
    Ok(known == 2 || (known == 1 && (entries.len() <= 2 || has_paths)))
}
