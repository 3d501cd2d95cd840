//! The names in a data directory. The module above draws them.

pub(super) const MEMBER: &str = "member";
pub(super) const LOCK: &str = "LOCK";
pub(super) const FORMAT: &str = "FORMAT";
pub(super) const DRAFT: &str = "FORMAT.draft";
pub(super) const BALLAST: &str = "BALLAST";
pub(super) const INSTALLING: &str = "INSTALLING";
pub(super) const RESTORING: &str = "RESTORING";
pub(super) const RESTORED: &str = "RESTORED";
pub(super) const CONVERTING: &str = "CONVERTING";
pub(super) const MIGRATING: &str = "MIGRATING";
pub(super) const INCARNATION: &str = "INCARNATION";
pub(super) const INCARNATION_DRAFT: &str = "INCARNATION.draft";
pub(super) const TOKENS: &str = "TOKENS";
pub(super) const TOKENS_DRAFT: &str = "TOKENS.draft";
pub(super) const LOGINS: &str = "LOGINS";
pub(super) const SCRUBBED: &str = "SCRUBBED";
pub(super) const SCRUBBED_DRAFT: &str = "SCRUBBED.draft";
pub(super) const FORCED: &str = "FORCED";
pub(super) const DIVERGED: &str = "DIVERGED";
pub(super) const DAMAGED: &str = "DAMAGED";
pub(super) const SUSPECT: &str = "SUSPECT";
pub(super) const FULL: &str = "FULL";
pub(super) const REMOVED: &str = "REMOVED";
/// How the names of the directories with the data of removed members begin.
pub(super) const SET_ASIDE: &str = "removed-";
pub(super) const WAL: &str = "wal";
pub(super) const STORE: &str = "store";
