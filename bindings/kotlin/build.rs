//! Keeps the library loaded once it is, because its exit handler stays registered and the JVM
//! closes its handle at once. On Windows the library pins itself, and macOS never unloads a library
//! that has thread-local variables.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux") {
        println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
    }
}
