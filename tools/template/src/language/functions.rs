//! The functions with which a template gets its data.

use std::env;
use std::sync::Arc;

use keystead_client::{KeyRange, KeyValue};
use minijinja::value::Kwargs;
use minijinja::{Environment, Error, State, Value};

use super::endpoints::{by_service, describe};
use super::{BYTES_PER_FUEL, RangeReader, json, key_map, mistake, not_ready};

pub(super) fn add(environment: &mut Environment, source: &RangeReader) {
    let from = source.clone();
    environment.add_function(
        "service",
        move |state: &State, name: &str, options: Kwargs| service(state, &from, name, &options),
    );
    let from = source.clone();
    environment.add_function("services", move |state: &State, prefix: &str| {
        services(state, &from, prefix)
    });
    let from = source.clone();
    environment.add_function("key", move |state: &State, name: &str, options: Kwargs| {
        key(state, &from, name, &options)
    });
    let from = source.clone();
    environment.add_function("keys", move |state: &State, prefix: &str| {
        keys(state, &from, prefix)
    });
    environment.add_function("env", variable);
    environment.add_function("fail", |reason: String| Err::<(), _>(not_ready(reason)));
    environment.add_filter("fromjson", json::parse);
}

/// The healthy endpoints of one service. Like a resolver, it needs only the permission to read
/// `NAME/`.
fn service(
    state: &State,
    source: &RangeReader,
    name: &str,
    options: &Kwargs,
) -> Result<Value, Error> {
    let tag: Option<&str> = options.get("tag")?;
    // An undefined tag would select the endpoints of every tag.
    if tag.is_none() && options.has("tag") {
        return Err(mistake("the tag has no value"));
    }
    options.assert_all_used()?;
    if name.is_empty() || name.ends_with('/') {
        return Err(mistake(format!("{name:?} is not the name of a service")));
    }
    let kvs = read(state, source, KeyRange::prefix(format!("{name}/")))?;
    let mut endpoints = by_service(&kvs).remove(name).unwrap_or_default();
    endpoints.retain(|it| tag.is_none_or(|tag| it.has_tag(tag)));
    describe(state, &endpoints)
}

/// The services below a prefix, under the rest of their names.
fn services(state: &State, source: &RangeReader, prefix: &str) -> Result<Value, Error> {
    let mut prefix = prefix.to_owned();
    if !prefix.is_empty() && !prefix.ends_with('/') {
        prefix.push('/');
    }
    let kvs = read(state, source, KeyRange::prefix(prefix.clone()))?;
    let services = by_service(&kvs);
    let services = services.iter().filter_map(|(name, endpoints)| {
        let name = Value::from(name.strip_prefix(&prefix)?);
        let fields =
            describe(state, endpoints).map(|endpoints| [("name", name), ("endpoints", endpoints)]);
        Some(fields.map(Value::from_pairs))
    });
    services.collect()
}

fn key(state: &State, source: &RangeReader, name: &str, options: &Kwargs) -> Result<Value, Error> {
    let default = default_of(options)?;
    if name.is_empty() {
        return Err(mistake("the name of the key is empty"));
    }
    match read(state, source, KeyRange::key(name.to_owned()))?.first() {
        Some(kv) => value_of(kv),
        None => default.ok_or_else(|| {
            not_ready(format!(
                "the key {name:?} does not exist, and key() has no default=VALUE"
            ))
        }),
    }
}

/// The values below a prefix, by the rest of their keys.
fn keys(state: &State, source: &RangeReader, prefix: &str) -> Result<Value, Error> {
    let kvs = read(state, source, KeyRange::prefix(prefix.to_owned()))?;
    if let Some(kv) = kvs.iter().find(|kv| is_neighbour(prefix, &kv.key)) {
        let (key, directory) = (String::from_utf8_lossy(&kv.key), format!("{prefix}/"));
        return Err(mistake(format!(
            "the prefix {prefix:?} also matches {key:?}; write keys({directory:?})"
        )));
    }
    Ok(key_map::of(kvs.iter().map(|kv| {
        let rest = String::from_utf8_lossy(&kv.key[prefix.len()..]).into_owned();
        // A value that is not text fails only the templates that use it.
        (rest, value_of(kv).unwrap_or_else(Value::from))
    })))
}

/// Whether the prefix ends inside a name of the key, as `app` does in `app2/db`. The items of the
/// list `app` belong to it.
fn is_neighbour(prefix: &str, key: &[u8]) -> bool {
    prefix.ends_with(|it: char| !it.is_ascii_punctuation())
        && !matches!(key.get(prefix.len()), None | Some(b'/' | b'['))
}

fn variable(name: &str, options: Kwargs) -> Result<Value, Error> {
    let default = default_of(&options)?;
    let value = match env::var(name) {
        Err(env::VarError::NotPresent) => default.ok_or("not set, and env() has no default=VALUE"),
        found => found.map(Value::from).map_err(|_| "not UTF-8"),
    };
    value.map_err(|fault| mistake(format!("the environment variable {name} is {fault}")))
}

fn default_of(options: &Kwargs) -> Result<Option<Value>, Error> {
    let default = options.has("default").then(|| options.get("default"));
    options.assert_all_used()?;
    default.transpose()
}

/// Charges for the keys, because the caller copies them.
fn read(state: &State, source: &RangeReader, range: KeyRange) -> Result<Arc<[KeyValue]>, Error> {
    let kvs = source(range).ok_or_else(|| mistake("the keys could not be read"))?;
    let size_bytes: usize = kvs
        .iter()
        .map(|kv| size_of::<KeyValue>() + kv.key.len() + kv.value.len())
        .sum();
    state.consume_fuel(size_bytes as u64 / BYTES_PER_FUEL)?;
    Ok(kvs)
}

fn value_of(kv: &KeyValue) -> Result<Value, Error> {
    str::from_utf8(&kv.value).map(Value::from).map_err(|_| {
        let key = String::from_utf8_lossy(&kv.key);
        mistake(format!("the value of {key:?} is not UTF-8"))
    })
}
