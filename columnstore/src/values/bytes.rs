//! Equality of byte strings that are usually too short to pay for a call to `memcmp`.

/// `left == right`, by two overlapping loads for up to 32 bytes.
#[inline(always)]
pub(crate) fn equal(left: &[u8], right: &[u8]) -> bool {
    #[inline(always)]
    fn ends_equal<const N: usize>(left: &[u8], right: &[u8]) -> bool {
        (left.first_chunk::<N>() == right.first_chunk()) & (left.last_chunk::<N>() == right.last_chunk())
    }
    left.len() == right.len()
        && match left.len() {
            0..2 => ends_equal::<1>(left, right),
            2..4 => ends_equal::<2>(left, right),
            4..8 => ends_equal::<4>(left, right),
            8..16 => ends_equal::<8>(left, right),
            16..=32 => ends_equal::<16>(left, right),
            _ => left == right,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_compared() {
        for length in 0..40 {
            let zeros = vec![0; length];
            assert!(equal(&zeros, &zeros) && !equal(&zeros, &vec![0; length + 1]));
            for at in 0..length {
                let mut other = zeros.clone();
                other[at] = 1;
                assert!(!equal(&zeros, &other), "{at} of {length}");
            }
        }
    }
}
