//! CRC-32C, the checksum of the log, the store and the messages between members, and the hash of HashKV.
//!
//! A large value is summed several times on its way, so this uses `crc-fast`, which folds long inputs with carry-less
//! multiplication.

use crc_fast::CrcAlgorithm::Crc32Iscsi;
use crc_fast::Digest;

/// The checksum of `bytes`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The checksum of the bytes whose checksum is `crc`, followed by `bytes`. The checksum of no bytes is 0.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(Crc32Iscsi, (!crc).into());
    digest.update(bytes);
    digest.finalize() as u32
}

/// The checksum of two inputs in a row, from their own checksums and the length of the second.
pub fn crc32c_combine(first: u32, second: u32, second_bytes: usize) -> u32 {
    crc_fast::checksum_combine(Crc32Iscsi, first.into(), second.into(), second_bytes as u64) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_of_the_standard_input_is_the_published_one() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
    }

    /// Existing files were written with the crate `crc32c`.
    #[test]
    fn checksums_equal_those_of_another_library_at_any_length_and_alignment() {
        let bytes: Vec<_> = (0..70_000u32).map(|n| (n * 31 + n / 253) as u8).collect();
        for length in (0..1200).chain([4095, 4096, 16_384, 16_385, 65_537]) {
            let input = &bytes[length % 67..][..length];
            let expected = ::crc32c::crc32c(input);
            assert_eq!(crc32c(input), expected, "{length} bytes");
            for cut in [0, length / 3, length] {
                let (first, second) = input.split_at(cut);
                assert_eq!(crc32c_append(crc32c(first), second), expected);
                if length % 100 < 2 {
                    let combined = crc32c_combine(crc32c(first), crc32c(second), second.len());
                    assert_eq!(combined, expected, "{cut} of {length} bytes");
                }
            }
        }
    }
}
