//! Validates a file that is stored unchanged under one key. The application parses it, so the rules
//! are those of the format, and not those of flattening.

use bytes::Bytes;
use serde::de::IgnoredAny;

use super::keys::{Keys, MAX_BYTES};
use super::tree::Node;
use super::{Format, decode, dotenv, json, properties, toml, with_hint};
use crate::error::Error;
use crate::file::{File, Origin};
use crate::lists::Lists;

const EMPTY: &str = "the file is empty";

/// Like [`read_file`](super::read_file), but the result has only `key`, with `bytes` as its value.
/// A file of an unknown format may have any contents.
///
/// # Errors
/// [`Error::Syntax`], [`Error::Yaml`] and [`Error::Unusable`].
pub fn read_whole_file(
    name: &str,
    bytes: Bytes,
    format: Option<Format>,
    key: Bytes,
) -> Result<(File, Vec<String>), Error> {
    if key.is_empty() || key.ends_with(b"/") {
        return refuse("--key needs a whole key, such as config/app.yml");
    }
    if bytes.len() > MAX_BYTES {
        return refuse("the file is too large for one key");
    }
    let key_name = String::from_utf8_lossy(&key).to_ascii_lowercase();
    let is_guess = format.is_none() && last_format(name).or(last_format(&key_name)).is_none();
    let format = format.map_or_else(|| format_of(name, &key_name), |it| Ok(Some(it)))?;
    let warnings = match format {
        // An inner extension fits `app.yml.example`, but not `app.yml.tmpl` or `app.json.gz`.
        Some(format) if is_guess => check_text(&bytes, format, &key_name).map_err(|error| {
            Error::Unusable(format!(
                "{error}; if the file's name is misleading, `import - --key KEY < FILE` stores it without validation"
            ))
        })?,
        Some(format) => check_text(&bytes, format, &key_name)?,
        None if bytes.is_empty() => return refuse(EMPTY),
        None => Vec::new(),
    };

    let file = File {
        prefix: None,
        keys: [(key, bytes)].into(),
        lists: Lists::default(),
        origin: Origin::Configuration,
    };
    Ok((file, warnings))
}

/// Applications choose their parser by the key's extension, so it must not contradict the file's.
fn format_of(name: &str, key: &str) -> Result<Option<Format>, Error> {
    match (Format::of_file(name), last_format(key)) {
        (Some(file), Some(key)) if file != key => {
            refuse("the file and the key have different extensions; rename one, or add --format")
        }
        (of_file, of_key) => Ok(of_file.or(of_key)),
    }
}

/// The format of a name's last extension.
fn last_format(name: &str) -> Option<Format> {
    Format::of_extension(&name.rsplit_once('.')?.1.to_ascii_lowercase())
}

/// Decodes and validates the file, and returns the warnings.
fn check_text(bytes: &[u8], format: Format, key: &str) -> Result<Vec<String>, Error> {
    let mut keys = Keys::default();
    let text = decode(bytes, Some(format), &mut keys)?;
    if keys.warnings.is_empty() && text.as_bytes() != bytes {
        let warning = "the file is stored with its byte order mark, which many parsers reject; save it as plain UTF-8";
        keys.warnings.push(warning.to_owned());
    }
    if text.trim().is_empty() {
        return refuse(EMPTY);
    }
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    validate(&text, format, key, &mut keys).map_err(|it| with_hint(it, &text))?;
    Ok(keys.warnings)
}

fn validate(text: &str, format: Format, key: &str, keys: &mut Keys) -> Result<(), Error> {
    match format {
        Format::Env => {
            // Docker takes a name alone from its own environment.
            let bare_name = dotenv::read(text, keys)?;
            keys.warnings.extend(bare_name.map(|it| it.to_string()));
            Ok(())
        }
        Format::Properties => properties::read(text, keys).map(drop),
        Format::Toml => toml::parse(text).map(drop),
        Format::Yaml => keystead_yaml::documents(text)?
            .into_iter()
            .map(Node::from)
            .try_for_each(refuse_scalar),
        Format::Json => {
            refuse_scalar(json::parse(text)?)?;
            match serde_json::from_str::<IgnoredAny>(text) {
                Err(error) if !key.ends_with(".jsonc") => Err(Error::syntax(
                    error.line().max(1),
                    "not standard JSON; comments and trailing commas need a key that ends in .jsonc",
                )),
                _ => Ok(()),
            }
        }
        Format::Export | Format::Consul | Format::Etcdctl => {
            refuse("--key needs the format json, yaml, toml, env or properties")
        }
    }
}

/// Almost any text is a valid scalar in YAML.
fn refuse_scalar(root: Node) -> Result<(), Error> {
    match root.items() {
        Some(_) => Ok(()),
        None => root.top_level().map(drop),
    }
}

fn refuse<T>(cause: &str) -> Result<T, Error> {
    Err(Error::Unusable(cause.to_owned()))
}
