//! Names the shared library as programs look it up, and keeps it loaded, because its threads never
//! end. src/signal_pipe.rs and src/loader.rs explain the wrapped functions, and
//! src/last_exit_handler.rs the file in C.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let variable = |name| std::env::var(name).expect("cargo sets it");
    let major = variable("CARGO_PKG_VERSION_MAJOR");
    let link = |options: &str| println!("cargo::rustc-cdylib-link-arg=-Wl,{options}");
    match variable("CARGO_CFG_TARGET_OS").as_str() {
        "linux" => {
            link(&format!("-soname,libkeystead.so.{major},-z,nodelete"));
            link("--wrap=socketpair,--wrap=fcntl");
            link("--wrap=__cxa_thread_atexit_impl,--wrap=dlsym");

            // Cargo links through the C compiler. A library from the cc crate would come before
            // AWS-LC.
            let source = variable("CARGO_MANIFEST_DIR") + "/src/first_destructor.c";
            println!("cargo::rerun-if-changed={source}");
            println!("cargo::rustc-cdylib-link-arg=-fPIC");
            println!("cargo::rustc-cdylib-link-arg={source}");
        }
        // macOS never unloads a library with thread-local variables.
        "macos" => link(&format!("-install_name,@rpath/libkeystead.{major}.dylib")),
        _ => {}
    }
}
