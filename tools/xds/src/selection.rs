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
            service: name.strip_prefix(prefix)?.split(BEFORE_TAG).next()?.into(),
            name: name.clone(),
            zone: zone.clone(),
        })
    }

    pub(crate) fn includes(&self, instance: &Instance) -> bool {
        let mut tags = self.name.split(BEFORE_TAG).skip(1);
        tags.all(|tag| instance.tags.iter().any(|it| **it == *tag))
    }
}
