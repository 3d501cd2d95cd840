//! Keeps a standby in step with its source.
