//! Lets `cargo test` and `cargo test --workspace` share one build. The crate has no code.
//!
//! Cargo compiles a dependency with the features that the selected packages enable, and compiles it
//! again, with all its users, for a selection that enables others. This crate's manifest lists the
//! features that only packages outside `default-members` enable. It is a dev-dependency of the
//! binary, so it does not affect `cargo build` or `cargo install`.
//!
//! `tests/lint/features` reports what the list lacks.
