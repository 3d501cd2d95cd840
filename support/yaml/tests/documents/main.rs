//! Whole documents.

mod independent_parser;
mod reading;
