//! Tests of whole members. Each test starts its own servers.
//!
//! - `bootstrap`: members that find each other through DNS or another cluster.
//! - `bounds`: memory and disk use stay bounded with badly behaved clients.
//! - `chaos`: clusters under random faults; the histories of their clients are checked.
//! - `client`: the Rust client, on Keystead and on etcd.
//! - `cluster`: clusters as operators use them.
//! - `cold`: a store that is not in the system's cache.
//! - `command_line`: what the commands of `keystead` read from the standard input and from
//!   variables.
//! - `conformance`: the same requests to etcd and Keystead, with equal responses.
//! - `corruption`: members whose data differ from those of the others.
//! - `crash`: members that are killed under load.
//! - `damage`: members whose stores are damaged.
//! - `history`: the times and authors of revisions, undo, export and import.
//! - `failures`: single faults at critical moments.
//! - `lagging`: a follower that misses entries, and its catch-up by snapshot.
//! - `nameserver`: `keystead dns` with dig, HAProxy and Prometheus.
//! - `power`: power cuts, disk errors and damaged files.
//! - `recipes`: the manual's proxies and resolvers through a deploy under load.
//! - `security`: who may call what on a cluster of `keystead init`, revocation, and secrets in
//!   outputs.
//! - `shell`: locks, jobs and services from the shell, and servers that do not run.
//! - `snapshots`: snapshot files that are restored, and data that move from etcd and back.
//! - `space`: a full disk, automatic defragmentation, and slow readers.
//! - `template`: files that follow services and keys.
//! - `tls`: servers with certificates.
//! - `tools`: continuous backups, mirrors and standbys.
//! - `top`: who loads a cluster and what fills it, and what the log says about users.
//! - `upgrade`: members of older and newer releases.
//! - `verdicts`: commands report success only for what they have seen.

mod bootstrap;
mod bounds;
mod chaos;
mod client;
mod cluster;
mod cold;
mod command_line;
mod conformance;
mod corruption;
mod crash;
mod damage;
mod failures;
mod history;
mod lagging;
mod nameserver;
mod power;
mod recipes;
mod routes;
mod security;
mod shell;
mod snapshots;
mod space;
mod template;
mod tls;
mod tools;
mod top;
mod upgrade;
mod verdicts;

#[test]
fn the_server_under_test_is_the_one_that_cargo_has_built_unless_another_is_chosen() {
    let expected =
        std::env::var_os("KEYSTEAD_BIN").unwrap_or(env!("CARGO_BIN_EXE_keystead").into());
    let [tested, expected] =
        [keystead_tests::keystead(), expected.into()].map(std::fs::canonicalize);
    assert_eq!(tested.ok(), expected.ok());
}
