//! Answers DNS queries from the service registry.
