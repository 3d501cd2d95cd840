//! The advice with which every message about damaged data ends.

/// What an operator does about damaged data, as a sentence without its full stop.
pub const REMEDY: &str = "Replace the member (see \"Replace a member\" in the manual), or restore a backup if it is the only one";
