//! The functions with which a template gets its data.

use std::env;
use std::sync::Arc;

use keystead_client::{KeyRange, KeyValue};
use minijinja::value::{Kwargs, Serde};
use minijinja::{Environment, Error, Value};

use super::endpoints::{by_service, describe};
use super::{Source, mistake, not_ready};

pub(super) fn add(environment: &mut Environment, source: &Source) {
    let from = source.clone();
    environment.add_function("service", move |name: &str, options: Kwargs| {
        service(&from, name, &options)
    });
    let from = source.clone();
    environment.add_function("services", move |prefix: &str| services(&from, prefix));
    let from = source.clone();
    environment.add_function("key", move |name: &str, options: Kwargs| {
        key(&from, name, &options)
    });
    let from = source.clone();
    environment.add_function("keys", move |prefix: &str| keys(&from, prefix));
    environment.add_function("env", variable);
    environment.add_function("fail", |reason: String| Err::<(), _>(not_ready(reason)));
    environment.add_filter("fromjson", from_json);
}

/// The healthy endpoints of one service. Like a resolver, it needs only the permission to read `NAME/`.
fn service(source: &Source, name: &str, options: &Kwargs) -> Result<Value, Error> {
    let tag: Option<&str> = options.get("tag")?;
    // An undefined tag would select the endpoints of every tag.
    if tag.is_none() && options.has("tag") {
        return Err(mistake("the tag has no value"));
    }
    options.assert_all_used()?;
    if name.is_empty() || name.ends_with('/') {
        return Err(mistake(format!("{name:?} is not the name of a service")));
    }
    let kvs = read(source, KeyRange::prefix(format!("{name}/")))?;
    let mut endpoints = by_service(&kvs).remove(name).unwrap_or_default();
    endpoints.retain(|it| tag.is_none_or(|tag| it.has_tag(tag)));
    Ok(describe(&endpoints))
}

/// The services below a prefix, under the rest of their names.
fn services(source: &Source, prefix: &str) -> Result<Value, Error> {
    let mut prefix = prefix.to_owned();
    if !prefix.is_empty() && !prefix.ends_with('/') {
        prefix.push('/');
    }
    let kvs = read(source, KeyRange::prefix(prefix.clone()))?;
    let services = by_service(&kvs);
    let services = services.iter().filter_map(|(name, endpoints)| {
        let name = Value::from(name.strip_prefix(&prefix)?);
        let fields = [("name", name), ("endpoints", describe(endpoints))];
        Some(Value::from_pairs(fields))
    });
    Ok(services.collect())
}

fn key(source: &Source, name: &str, options: &Kwargs) -> Result<Value, Error> {
    let default = default_of(options)?;
    if name.is_empty() {
        return Err(mistake("the name of the key is empty"));
    }
    match read(source, KeyRange::key(name.to_owned()))?.first() {
        Some(kv) => value_of(kv),
        None => default.ok_or_else(|| not_ready(format!("the key {name:?} does not exist"))),
    }
}

/// The values below a prefix, by the rest of their keys.
fn keys(source: &Source, prefix: &str) -> Result<Value, Error> {
    let kvs = read(source, KeyRange::prefix(prefix.to_owned()))?;
    let pairs = kvs.iter().map(|kv| {
        let rest = String::from_utf8_lossy(&kv.key[prefix.len()..]).into_owned();
        // A value that is not text fails only the templates that use it.
        (rest, value_of(kv).unwrap_or_else(Value::from))
    });
    Ok(Value::from_pairs(pairs))
}

fn variable(name: &str, options: Kwargs) -> Result<Value, Error> {
    let default = default_of(&options)?;
    let value = match env::var(name) {
        Err(env::VarError::NotPresent) => default.ok_or("not set"),
        found => found.map(Value::from).map_err(|_| "not UTF-8"),
    };
    value.map_err(|fault| mistake(format!("the environment variable {name} is {fault}")))
}

fn from_json(text: &str) -> Result<Value, Error> {
    let parsed = serde_json::from_str::<serde_json::Value>(text.trim_start_matches('\u{feff}'));
    let parsed = parsed.map_err(|error| mistake(format!("the text is not JSON: {error}")))?;
    Ok(Value::from(Serde(parsed)))
}

fn default_of(options: &Kwargs) -> Result<Option<Value>, Error> {
    let default = options.has("default").then(|| options.get("default"));
    options.assert_all_used()?;
    default.transpose()
}

fn read(source: &Source, range: KeyRange) -> Result<Arc<[KeyValue]>, Error> {
    source(range).ok_or_else(|| mistake("the keys could not be read"))
}

fn value_of(kv: &KeyValue) -> Result<Value, Error> {
    str::from_utf8(&kv.value).map(Value::from).map_err(|_| {
        let key = String::from_utf8_lossy(&kv.key);
        mistake(format!("the value of {key:?} is not UTF-8"))
    })
}
