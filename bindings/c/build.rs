//! Names the shared library as programs look it up, and keeps it loaded, because its threads never end. src/signal_pipe.rs
//! explains the wrapped functions.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let major = std::env::var("CARGO_PKG_VERSION_MAJOR").expect("cargo sets it");
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libkeystead.so.{major},-z,nodelete");
    println!("cargo::rustc-cdylib-link-arg=-Wl,--wrap=socketpair,--wrap=fcntl");
}
