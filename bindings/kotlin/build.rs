//! Keeps the library loaded once it is, because its exit handler stays registered and the JVM closes its handle at once.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
