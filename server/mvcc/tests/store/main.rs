//! Tests the store through its public interface, most of them by comparing it with a simple model.

mod accounting;
mod cold_reads;
mod compaction;
mod compaction_hashes;
mod copies;
mod damage;
mod damaged_pages;
mod defragmentation;
mod durability;
mod events;
mod full_map;
mod harness;
mod kill;
mod long_reads;
mod manifest;
mod model;
mod new_store;
mod power_loss;
mod random_programs;
mod scans;
mod steps;
mod superseded;
mod threads;
mod version_sizes;
