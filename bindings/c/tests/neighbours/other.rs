//! Another Rust library in the same program.

#![allow(unsafe_code, reason = "exports a C function")]

#[unsafe(no_mangle)]
extern "C" fn catches_its_panic() -> bool {
    std::panic::catch_unwind(|| std::panic::resume_unwind(Box::new(()))).is_err()
}
