//! Masks of the places of bytes in a window of a text, for scanners of short texts: these cannot pay for a dispatch, so it has only what
//! every processor of an architecture has.

/// Bytes of a window.
pub const BYTES: usize = 64;
/// Bytes of a vector.
const PART: usize = 16;
/// The last control character.
const CONTROL: u8 = 0x1f;

/// Up to 64 bytes of a text.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// At the end of a text the parts overlap, so that nothing is read behind it.
    parts: [[u8; PART]; BYTES / PART],
    /// Where each begins, from the first.
    places: [u32; BYTES / PART],
    /// Bytes of the first that are before the window.
    before: u32,
}

impl Window {
    /// The bytes of a text from a place in it on.
    #[inline]
    #[must_use]
    pub fn at(text: &[u8], at: usize) -> Window {
        assert!(at < text.len(), "a window behind the end of its text");
        let Some(last) = text.len().checked_sub(PART) else {
            let mut padded = [0; PART];
            padded[..text.len()].copy_from_slice(text);
            return Window { parts: [padded; _], places: [0; _], before: at as u32 };
        };
        let first = last.min(at);
        let mut window = Window { parts: [[0; _]; _], places: [0; _], before: (at - first) as u32 };
        for part in 0..BYTES / PART {
            let start = last.min(at + part * PART);
            (window.parts[part], window.places[part]) = (part_at(text, start), (start - first) as u32);
        }
        window
    }

    /// A bit for each place that has a byte, which is not zero.
    #[inline]
    #[must_use]
    pub fn equal(&self, byte: u8) -> u64 {
        let of = |part: usize| u64::from(any_of(&self.parts[part], [byte; 2], None)) << self.places[part];
        (of(0) | of(1) | of(2) | of(3)) >> self.before
    }
}

/// The first place from `at` on with one of two bytes or a control character; the length of the text if there is none.
#[inline(always)]
#[must_use]
pub fn next_mark(text: &[u8], mut at: usize, bytes: [u8; 2]) -> usize {
    let Some(last) = text.len().checked_sub(PART) else {
        return (at..text.len()).find(|at| text[*at] <= CONTROL || bytes.contains(&text[*at])).unwrap_or(text.len());
    };
    while at < text.len() {
        let start = at.min(last);
        let marks = any_of(&part_at(text, start), bytes, Some(CONTROL)) >> (at - start);
        if marks != 0 {
            return at + marks.trailing_zeros() as usize;
        }
        at += PART;
    }
    text.len()
}

#[inline(always)]
fn part_at(text: &[u8], start: usize) -> [u8; PART] {
    text[start..].first_chunk().copied().unwrap_or_default()
}

/// A bit for each byte that is one of two, or not above a third.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn any_of(part: &[u8; PART], [a, b]: [u8; 2], up_to: Option<u8>) -> u32 {
    use std::arch::x86_64::{_mm_cmpeq_epi8, _mm_loadu_si128, _mm_min_epu8, _mm_movemask_epi8, _mm_or_si128, _mm_set1_epi8};
    // SAFETY: every x86-64 has SSE2, and the load reads the 16 bytes of the part.
    unsafe {
        let own = _mm_loadu_si128(part.as_ptr().cast());
        let mut found = _mm_or_si128(_mm_cmpeq_epi8(own, _mm_set1_epi8(a as i8)), _mm_cmpeq_epi8(own, _mm_set1_epi8(b as i8)));
        if let Some(most) = up_to {
            found = _mm_or_si128(found, _mm_cmpeq_epi8(own, _mm_min_epu8(own, _mm_set1_epi8(most as i8))));
        }
        _mm_movemask_epi8(found).cast_unsigned()
    }
}

/// The same with NEON.
#[cfg(target_arch = "aarch64")]
#[inline(always)]
fn any_of(part: &[u8; PART], [a, b]: [u8; 2], up_to: Option<u8>) -> u32 {
    use std::arch::aarch64::*;
    // SAFETY: aarch64 has NEON, and the load reads the 16 bytes of the part.
    unsafe {
        let own = vld1q_u8(part.as_ptr());
        let mut found = vorrq_u8(vceqq_u8(own, vdupq_n_u8(a)), vceqq_u8(own, vdupq_n_u8(b)));
        if let Some(most) = up_to {
            found = vorrq_u8(found, vcleq_u8(own, vdupq_n_u8(most)));
        }
        let bits = vandq_u8(found, vreinterpretq_u8_u64(vdupq_n_u64(0x8040_2010_0804_0201)));
        vaddvq_u16(vreinterpretq_u16_u8(vzip1q_u8(bits, vextq_u8::<8>(bits, bits)))).into()
    }
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
use any_of_by_words as any_of;

/// The same by arithmetic on words.
#[cfg(any(test, not(any(target_arch = "x86_64", target_arch = "aarch64"))))]
#[inline(always)]
fn any_of_by_words(part: &[u8; PART], [a, b]: [u8; 2], up_to: Option<u8>) -> u32 {
    const ONES: u64 = u64::MAX / 0xff;
    // The highest bit of each byte that is above a bound below 128.
    let above = |word: u64, most: u8| word | ((word & (ONES * 0x7f)) + ONES * u64::from(0x7f - most));
    let marks = |word: u64| {
        let differs = |byte: u8| above(word ^ (ONES * u64::from(byte)), 0);
        let found = !(differs(a) & differs(b) & up_to.map_or(u64::MAX, |most| above(word, most)));
        ((found >> 7 & ONES).wrapping_mul(0x0102_0408_1020_4080) >> 56) as u32
    };
    let both = u128::from_le_bytes(*part);
    marks(both as u64) | marks((both >> 64) as u64) << 8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_mark_is_that_of_a_loop() {
        let all = b"a text of more than one part \"with\\ \x1f, \xc3\xa9 and \n then none of them for a while";
        for text in (0..=all.len()).map(|length| &all[..length]) {
            for at in 0..text.len() + 2 {
                let expected = (at..text.len()).find(|at| matches!(text[*at], b'"' | b'\\' | 0..0x20));
                assert_eq!(next_mark(text, at, *b"\"\\"), expected.unwrap_or(text.len()));
            }
        }
    }

    #[test]
    fn words_give_what_vectors_give() {
        for (first, up_to) in (0..=u8::MAX).flat_map(|first| [(first, None), (first, Some(CONTROL))]) {
            let part = std::array::from_fn(|at| first.wrapping_add(at as u8 * 3));
            assert_eq!(any_of_by_words(&part, [b'"', 0xc3], up_to), any_of(&part, [b'"', 0xc3], up_to));
        }
    }

    #[test]
    fn masks_are_those_of_a_loop() {
        let all: Vec<u8> = (0..150u32).map(|at| [b'a', b'"', 0xc3][(at * at / 7 % 3) as usize]).collect();
        for text in (1..=all.len()).map(|length| &all[..length]) {
            for (at, byte) in (0..text.len()).flat_map(|at| [(at, b'"'), (at, 0xc3)]) {
                let expected = text[at..].iter().take(BYTES).rev().fold(0, |mask, own| mask << 1 | u64::from(*own == byte));
                assert_eq!(Window::at(text, at).equal(byte), expected, "{at} of {}", text.len());
            }
        }
    }
}
