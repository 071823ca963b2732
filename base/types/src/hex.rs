//! Bytes as hexadecimal digits.

/// Appends two hexadecimal digits for each byte.
#[inline]
pub fn push_hex(bytes: &[u8], capitals: bool, out: &mut String) {
    let digits = if capitals { b"0123456789ABCDEF" } else { b"0123456789abcdef" };
    for piece in bytes.chunks(32) {
        let mut text = [0; 64];
        for (pair, byte) in text.as_chunks_mut().0.iter_mut().zip(piece) {
            *pair = [digits[usize::from(byte >> 4)], digits[usize::from(byte & 15)]];
        }
        out.push_str(std::str::from_utf8(&text[..2 * piece.len()]).unwrap_or_default());
    }
}

/// Two hexadecimal digits for each byte.
#[must_use]
pub fn to_hex(bytes: &[u8], capitals: bool) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    push_hex(bytes, capitals, &mut text);
    text
}
