//! Lists the files below `web/` as a Rust expression, which `src/files.rs` includes.

use std::error::Error;
use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hasher as _};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The files that are served, by their extension.
const CONTENT_TYPES: [(&str, &str); 4] = [
    ("css", "text/css; charset=utf-8"),
    ("html", "text/html; charset=utf-8"),
    ("js", "text/javascript; charset=utf-8"),
    ("svg", "image/svg+xml"),
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=web");
    let mut list = String::new();
    for file in files_below(Path::new("web"))? {
        let extension = file.extension().unwrap_or_default();
        let Some((_, content_type)) = CONTENT_TYPES.iter().find(|(it, _)| *it == extension) else {
            continue;
        };
        let mut hash = DefaultHasher::new();
        hash.write(&fs::read(&file)?);
        let etag = format!("\"{:016x}\"", hash.finish());
        let path = file.strip_prefix("web")?;
        writeln!(
            list,
            "File {{ path: {path:?}, content_type: {content_type:?}, etag: {etag:?}, \
             content: include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {file:?})) }},"
        )?;
    }
    let out = Path::new(&env::var("OUT_DIR")?).join("files.rs");
    Ok(fs::write(out, format!("&[{list}]"))?)
}

/// Returns the files that are not hidden, sorted so that builds are reproducible.
fn files_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        match entry.path() {
            path if path.is_dir() => files.extend(files_below(&path)?),
            path => files.push(path),
        }
    }
    files.sort();
    Ok(files)
}
