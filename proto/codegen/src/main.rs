//! Generates `proto/src/generated` from the `.proto` files, without protoc.
//!
//! Run it by hand after a change of a `.proto` file: `cargo run -p keystead-codegen`. With
//! `--check` it writes nothing, and fails if the checked-in files are out of date. It is never part
//! of a build.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use prost::Message as _;
use prost_types::{DescriptorProto, FileDescriptorProto, FileDescriptorSet};

const SOURCES: &[&str] = &[
    "etcd/auth.proto",
    "etcd/election.proto",
    "etcd/health.proto",
    "etcd/kv.proto",
    "etcd/lock.proto",
    "etcd/rpc.proto",
    "internal/command.proto",
    "internal/history.proto",
    "internal/peer.proto",
    "internal/replication.proto",
    "internal/top.proto",
];

/// What the messages look like, for those who learn it at run time.
const DESCRIPTORS: &str = "descriptors.binpb";

fn main() -> Result<()> {
    let proto = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let checked_in = proto.join("src/generated");
    let fresh = generate(&proto)?;
    match std::env::args().nth(1).as_deref() {
        None => write(&checked_in, &fresh),
        Some("--check") => check(&checked_in, &fresh),
        Some(other) => bail!("unknown argument {other}; the only one is --check"),
    }
}

/// Generates the Rust code and the descriptors. Returns the content of each file, by file name.
fn generate(proto: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut descriptors = protox::compile(SOURCES, [proto])?;
    let described = public_api(&descriptors).encode_to_vec();
    name_for_rust(&mut descriptors);
    let out = tempfile::tempdir()?;
    tonic_prost_build::configure()
        .bytes(".")
        .enum_attribute("LaterRecordKind", "#[non_exhaustive]")
        .build_server(false)
        .build_transport(false)
        .out_dir(out.path())
        .compile_fds(descriptors)?;
    let mut files = read(out.path())?;
    files.insert(DESCRIPTORS.to_owned(), described);
    Ok(files)
}

/// The files whose services the JSON gateway serves, under the names that JSON has, without
/// comments.
fn public_api(descriptors: &FileDescriptorSet) -> FileDescriptorSet {
    let is_public = |file: &&FileDescriptorProto| {
        let name = file.name();
        name.starts_with("etcd/") || matches!(name, "internal/history.proto" | "internal/top.proto")
    };
    let mut file: Vec<_> = descriptors.file.iter().filter(is_public).cloned().collect();
    for file in &mut file {
        file.source_code_info = None;
    }
    FileDescriptorSet { file }
}

/// Renames fields like `peerURLs`, which would become `peer_ur_ls` in Rust. Field names are not
/// part of the encoding.
fn name_for_rust(descriptors: &mut FileDescriptorSet) {
    fn rename(message: &mut DescriptorProto) {
        for field in &mut message.field {
            if let Some(name) = &mut field.name {
                *name = name.replace("URLs", "_urls");
            }
        }
        message.nested_type.iter_mut().for_each(rename);
    }
    for file in &mut descriptors.file {
        file.message_type.iter_mut().for_each(rename);
    }
}

fn read(dir: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        files.insert(name, fs::read(entry.path())?);
    }
    Ok(files)
}

fn write(checked_in: &Path, fresh: &BTreeMap<String, Vec<u8>>) -> Result<()> {
    fs::create_dir_all(checked_in)?;
    for stale in read(checked_in)?
        .keys()
        .filter(|name| !fresh.contains_key(*name))
    {
        fs::remove_file(checked_in.join(stale))?;
    }
    for (name, content) in fresh {
        fs::write(checked_in.join(name), content)?;
    }
    Ok(())
}

fn check(checked_in: &Path, fresh: &BTreeMap<String, Vec<u8>>) -> Result<()> {
    if read(checked_in)? == *fresh {
        return Ok(());
    }
    bail!(
        "proto/src/generated is out of date: run `cargo run -p keystead-codegen` and commit the result"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_in_files_are_up_to_date() -> Result<()> {
        let proto = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        check(&proto.join("src/generated"), &generate(&proto)?)
    }

    #[test]
    fn a_changed_or_left_over_file_is_detected() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let fresh = BTreeMap::from([("a.rs".to_owned(), b"mod a;".to_vec())]);
        write(dir.path(), &fresh)?;
        check(dir.path(), &fresh)?;
        fs::write(dir.path().join("b.rs"), "")?;
        assert!(check(dir.path(), &fresh).is_err());
        write(dir.path(), &fresh)?;
        check(dir.path(), &fresh)
    }
}
