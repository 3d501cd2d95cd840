//! Replaces `cron.rs` in a build without the feature `cron`, where no such schedule can exist.

use std::{fmt, iter};

#[derive(Clone, Debug)]
pub(super) enum Cron {}

impl Cron {
    pub(super) fn mismatch(&self, _: i64, _: i64) -> Option<String> {
        match *self {}
    }

    pub(super) fn after(&self, _: i64) -> Option<i64> {
        match *self {}
    }

    pub(super) fn back_from(&self, _: i64) -> iter::Empty<i64> {
        match *self {}
    }
}

impl fmt::Display for Cron {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}
