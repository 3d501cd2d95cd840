//! Fails a build for an unsupported operating system with one message, before the compiler lists
//! every call that is missing there.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let system = std::env::var("CARGO_CFG_TARGET_OS").expect("cargo sets it");
    let way_out = match system.as_str() {
        "linux" | "macos" => return,
        "windows" => {
            "Run it in WSL or in a container. The clients for Rust, Python, the JVM and C do run on Windows."
        }
        _ => "Run it in a virtual machine with Linux.",
    };
    println!(
        "cargo::error=The keystead binary (the server and the command line) runs on Linux and macOS, not on {system}. \
         {way_out}"
    );
}
