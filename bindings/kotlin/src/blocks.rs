//! The memory in which packed bytes cross the boundary. This side owns each block and lends it to
//! the JVM by its address; it does not touch the bytes until it takes the block back. `Blocks.kt`
//! is the other side.
//!
//! uniffi's own buffers are structs, and each struct that JNA passes by value causes a warning of
//! `-Xcheck:jni`.

use std::collections::HashMap;
use std::sync::LazyLock;

use keystead_facade::mutex::Mutex;

/// By their addresses. A block is lent only while one thread fills or reads it.
static LENT: LazyLock<Mutex<HashMap<i64, Vec<u8>>>> = LazyLock::new(Mutex::default);

/// Lends `bytes` to the JVM and returns their address. They must not be empty, because empty vectors share one address.
pub(crate) fn lend(mut bytes: Vec<u8>) -> i64 {
    let address = bytes.as_mut_ptr().expose_provenance() as i64;
    LENT.lock().insert(address, bytes);
    address
}

/// Takes a block back.
pub(crate) fn take(block: i64) -> Vec<u8> {
    let bytes = LENT.lock().remove(&block);
    bytes.expect("Blocks.kt returns each block once")
}

/// Returns a block of `length` bytes, at least one, for the caller to fill.
#[uniffi::export]
fn allocate_block(length: u64) -> i64 {
    lend(vec![0; length as usize])
}

/// The number of bytes in a block.
#[uniffi::export]
fn block_length(block: i64) -> u64 {
    LENT.lock()[&block].len() as u64
}

/// Frees a block.
#[uniffi::export]
fn free_block(block: i64) {
    take(block);
}
