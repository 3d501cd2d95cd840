//! Takes a client through each kind of outage. `deadlines` checks when and how its calls end,
//! `state` what it reports, and `addresses` where it connects afterwards.

mod addresses;
mod deadlines;
mod methods;
mod network;
mod state;
