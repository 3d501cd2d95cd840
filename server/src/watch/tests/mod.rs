//! Tests of the hub with a model of the history in place of the store.

mod checker;
mod memory;
mod model;
mod programs;
mod rules;
