//! CRC-32C, the checksum of the log, the store and the messages between members, and the hash of
//! HashKV.
//!
//! `crc-fast` would be faster for long inputs, but it has an AVX-512 routine. Older Xeons never call
//! that routine, yet enter it speculatively, and then lower the clock of the whole core by a quarter.

/// The polynomial of CRC-32C without its x^32. As in a checksum, the highest bit stands for x^0.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Entry `n` is the factor that moves a checksum past 2^n bytes.
static SHIFTS: [u32; usize::BITS as usize] = {
    let x_to_the_8 = 1 << (31 - 8);
    let mut shifts = [x_to_the_8; usize::BITS as usize];
    let mut n = 1;
    while n < shifts.len() {
        shifts[n] = multiply(shifts[n - 1], shifts[n - 1]);
        n += 1;
    }
    shifts
};

/// The checksum of `bytes`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// The checksum of the bytes whose checksum is `crc`, followed by `bytes`. The checksum of no bytes
/// is 0.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc, bytes)
}

/// The checksum of two inputs in a row, from their own checksums and the length of the second.
///
/// A compaction calls this for every few rows. The library's function builds its matrices anew in
/// each call, which takes longer than reading these rows.
pub fn crc32c_combine(mut first: u32, second: u32, mut second_bytes: usize) -> u32 {
    while first != 0 && second_bytes != 0 {
        first = multiply(first, SHIFTS[second_bytes.trailing_zeros() as usize]);
        second_bytes &= second_bytes - 1;
    }
    first ^ second
}

/// The product of two polynomials, modulo that of the checksum.
const fn multiply(mut a: u32, mut b: u32) -> u32 {
    let mut product = 0;
    while a != 0 {
        product ^= b * (a >> 31);
        a <<= 1;
        b = (b >> 1) ^ (POLYNOMIAL * (b & 1));
    }
    product
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_of_the_standard_input_is_the_published_one() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
    }

    /// The later builds of 0.1.0, and 0.2.0 to 0.4.0, wrote their files with the crate `crc-fast`.
    #[test]
    fn checksums_equal_those_of_another_library_at_any_length_and_alignment() {
        let bytes: Vec<_> = (0..70_000u32).map(|n| (n * 31 + n / 253) as u8).collect();
        for length in (0..1200).chain([4095, 4096, 16_384, 16_385, 65_537]) {
            let input = &bytes[length % 67..][..length];
            let expected = crc_fast::crc32_iscsi(input);
            assert_eq!(crc32c(input), expected, "{length} bytes");
            for cut in [0, length / 3, length] {
                let (first, second) = input.split_at(cut);
                assert_eq!(crc32c_append(crc32c(first), second), expected);
                let combined = crc32c_combine(crc32c(first), crc32c(second), second.len());
                assert_eq!(combined, expected, "{cut} of {length} bytes");
            }
        }
    }

    #[test]
    fn checksums_are_combined_as_by_another_library_across_terabytes() {
        let (first, second) = (crc32c(b"first"), crc32c(b"second"));
        for bytes in (0..usize::BITS).map(|shift| usize::MAX >> shift) {
            let expected = ::crc32c::crc32c_combine(first, second, bytes);
            assert_eq!(crc32c_combine(first, second, bytes), expected, "{bytes}");
        }
    }
}
