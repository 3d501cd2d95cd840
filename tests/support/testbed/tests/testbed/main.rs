//! The testbed itself.

mod binary;
mod faults;
