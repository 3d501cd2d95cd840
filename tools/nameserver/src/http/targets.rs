//! The list of targets for Prometheus's HTTP discovery. It shows one revision, and is written chunk
//! by chunk while the client reads, so that a large registry neither fills the memory nor delays
//! DNS.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::iter;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use keystead_catalog::Instance;
use serde_json::{Map, Value, json};
use tokio::task::yield_now;

use crate::registry::{Catalog, Service};

/// The targets in one piece of the body. They take about half a millisecond.
const CHUNK_TARGETS: usize = 128;

#[derive(Debug, thiserror::Error)]
#[error("unknown parameter {0:?}: the only one is service")]
pub(super) struct UnknownParameter(String);

/// The endpoints of the services that `query` names, or of all, as a JSON array.
pub(super) fn list(
    catalog: &Catalog,
    query: &str,
) -> Result<
    StreamBody<impl Stream<Item = Result<Frame<Bytes>, Infallible>> + Send + use<>>,
    UnknownParameter,
> {
    let wanted = wanted_services(query)?;
    let is_wanted = |it: &&Arc<Service>| wanted.is_empty() || wanted.contains(&*it.name);
    let services: Vec<_> = catalog.services().filter(is_wanted).cloned().collect();
    let groups = services.into_iter().flat_map(groups).enumerate();
    let lines = groups.map(|(number, group)| match number {
        0 => format!("\n{group}"),
        _ => format!(",\n{group}"),
    });
    let array = iter::once("[".to_owned())
        .chain(lines)
        .chain(["\n]\n".to_owned()]);
    let chunks = stream::iter(array).chunks(CHUNK_TARGETS).then(frame);
    Ok(StreamBody::new(chunks))
}

async fn frame(lines: Vec<String>) -> Result<Frame<Bytes>, Infallible> {
    yield_now().await;
    Ok(Frame::data(lines.concat().into()))
}

fn wanted_services(query: &str) -> Result<BTreeSet<String>, UnknownParameter> {
    form_urlencoded::parse(query.as_bytes())
        .map(|(name, value)| match &*name {
            "service" => Ok(value.into_owned()),
            _ => Err(UnknownParameter(name.into_owned())),
        })
        .collect()
}

fn groups(service: Arc<Service>) -> impl Iterator<Item = Value> {
    (0..service.instances.len()).filter_map(move |at| group(&service.name, &service.instances[at]))
}

/// Each endpoint is a group of its own, because its labels are its own. `None` if its address has
/// no host.
fn group(service: &str, instance: &Instance) -> Option<Value> {
    let location = instance.location.as_ref().ok()?;
    let health = if instance.is_healthy {
        "healthy"
    } else {
        "failing"
    };
    let mut labels = metadata_labels(&instance.metadata);
    labels.insert("__meta_keystead_service".into(), service.into());
    labels.insert("__meta_keystead_address".into(), (*instance.address).into());
    labels.insert("__meta_keystead_health".into(), health.into());
    if !instance.tags.is_empty() {
        // With a comma at each end, a pattern matches a tag in any position, as with Consul's
        // label.
        let tags = format!(",{},", instance.tags.join(","));
        labels.insert("__meta_keystead_tags".into(), tags.into());
    }
    if instance.is_in_maintenance {
        labels.insert("__meta_keystead_maintenance".into(), "true".into());
    }
    if location.is_https {
        labels.insert("__scheme__".into(), "https".into());
    }
    Some(json!({"targets": [location.to_string()], "labels": labels}))
}

/// The strings, numbers and booleans of the metadata. As in Prometheus's own discoveries, a
/// character that the name of a label cannot have becomes `_`.
fn metadata_labels(metadata: &str) -> Map<String, Value> {
    let fields: Map<String, Value> = serde_json::from_str(metadata).unwrap_or_default();
    let label = |(name, value): (String, Value)| {
        let text = match value {
            Value::String(text) => text,
            Value::Number(_) | Value::Bool(_) => value.to_string(),
            _ => return None,
        };
        let name = name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        Some((format!("__meta_keystead_metadata_{name}"), text.into()))
    };
    fields.into_iter().filter_map(label).collect()
}
