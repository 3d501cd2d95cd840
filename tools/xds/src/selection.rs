//! What a resource name selects: `services/db`, or with tags `services/db;tag=primary;tag=v17`.

use std::sync::Arc;

use keystead_catalog::Instance;

/// gRPC does not send the query of a target, so the tags are part of its path.
const BEFORE_TAG: &str = ";tag=";

/// Everything on which an assignment depends, apart from the registry. It sorts by service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Selection {
    /// The service without the registry's prefix.
    pub service: Arc<str>,
    /// The whole name of the resource.
    pub name: Arc<str>,
    /// The client's zone. Empty if it has none.
    pub zone: Arc<str>,
}

impl Selection {
    /// `None` if the name is not below `prefix`.
    pub(crate) fn parse(prefix: &str, name: &Arc<str>, zone: &Arc<str>) -> Option<Selection> {
        Some(Selection {
            service: without_tags(name.strip_prefix(prefix)?).into(),
            name: name.clone(),
            zone: zone.clone(),
        })
    }

    pub(crate) fn includes(&self, instance: &Instance) -> bool {
        let mut tags = self.name.split(BEFORE_TAG).skip(1);
        tags.all(|tag| instance.tags.iter().any(|it| **it == *tag))
    }
}

/// A gRPC target may omit the prefix. gRPC uses the target as the authority of its calls, and only
/// one without a slash can match a certificate.
pub(crate) fn full_name(prefix: &str, name: &str) -> String {
    format!("{prefix}{}", name.strip_prefix(prefix).unwrap_or(name))
}

pub(crate) fn without_tags(name: &str) -> &str {
    name.split_once(BEFORE_TAG)
        .map_or(name, |(service, _)| service)
}
