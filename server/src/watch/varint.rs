//! Protobuf's variable-length integers, for messages that the hub encodes itself.

pub(super) fn len(value: u64) -> usize {
    (64 - (value | 1).leading_zeros() as usize).div_ceil(7)
}

pub(super) fn put(out: &mut impl bytes::BufMut, value: u64) {
    prost::encoding::encode_varint(value, out);
}
