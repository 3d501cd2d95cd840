//! Power cuts, disk errors and damaged files. A member must keep every acknowledged write with its
//! revision, or refuse with an error. It must never give a wrong response.
//!
//! `cuts`, `faults` and `sweep` put the data directory on a file system that loses unsynced data
//! (`lossyfs`). `damage` flips bits in the files of a stopped member. `load` writes, `model`
//! defines what the writes do, and `history` compares the member with it.

mod cuts;
mod damage;
pub mod disk;
mod faults;
mod history;
mod load;
mod model;
mod sweep;
