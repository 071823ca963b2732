//! Printable ASCII, which every collation maps byte by byte. Many such strings are mapped in one vectorized pass.

use std::sync::OnceLock;

use super::{COLLATIONS, Collation, Rules, padding};

/// The strings of one pass. If one has another character, all of them take the general path.
const PASS_STRINGS: usize = 32;
const PASS_BYTES: usize = 4096;

enum ByteMap {
    Same,
    Upper,
    Lower,
    /// 0 for a byte that needs the general path.
    Table(Box<[u8; 256]>),
}

impl ByteMap {
    fn of(write: impl Fn(&str, &mut String)) -> ByteMap {
        let mut table = [0; 256];
        for byte in b' '..=b'~' {
            let mut out = String::new();
            write(char::from(byte).encode_utf8(&mut [0; 4]), &mut out);
            if let [mapped @ b' '..=u8::MAX] = *out.as_bytes() {
                table[usize::from(byte)] = mapped;
            }
        }
        let is = |map: fn(&u8) -> u8| (b' '..=b'~').all(|byte| table[usize::from(byte)] == map(&byte));
        if is(u8::to_ascii_uppercase) {
            ByteMap::Upper
        } else if is(u8::to_ascii_lowercase) {
            ByteMap::Lower
        } else if is(u8::clone) {
            ByteMap::Same
        } else {
            ByteMap::Table(Box::new(table))
        }
    }

    /// Returns false if a byte needs the general path.
    fn apply(&self, bytes: &mut [u8]) -> bool {
        match self {
            _ if !Collation::is_printable(bytes) => return false,
            ByteMap::Same => {}
            ByteMap::Upper => bytes.make_ascii_uppercase(),
            ByteMap::Lower => bytes.make_ascii_lowercase(),
            ByteMap::Table(table) => {
                bytes.iter_mut().for_each(|byte| *byte = table[usize::from(*byte)]);
                return !bytes.contains(&0);
            }
        }
        true
    }
}

#[doc(hidden)]
impl Collation {
    /// Whether all bytes are printable ASCII.
    #[must_use]
    #[inline]
    pub fn is_printable(bytes: &[u8]) -> bool {
        bytes.iter().fold(true, |all, byte| all & matches!(byte, b' '..=b'~'))
    }

    /// Visits the result of [`Collation::write_key`] for each string.
    pub fn for_each_key<'a>(self, texts: impl Iterator<Item = &'a str>, visit: impl FnMut(&[u8])) {
        self.for_each_form::<true>(texts, visit);
    }

    /// Visits the result of [`Collation::write_folded`] for each string.
    pub fn for_each_folded<'a>(self, texts: impl Iterator<Item = &'a str>, visit: impl FnMut(&[u8])) {
        self.for_each_form::<false>(texts, visit);
    }

    /// A printable string with this key, if there is one. The others differ from it only in case and trailing spaces.
    #[must_use]
    pub fn printable_spelling(self, key: &[u8]) -> Option<String> {
        let weights = if self.marks_end() { key.strip_suffix(&[padding::END as u8])? } else { key };
        let spell = |weight: &u8| match self.byte_map(true) {
            _ if *weight < b' ' => None,
            ByteMap::Table(table) => table.iter().position(|own| own == weight).map(|byte| char::from(byte as u8)),
            _ => (*weight <= b'~').then_some(char::from(*weight)),
        };
        weights.iter().map(spell).collect()
    }

    fn marks_end(self) -> bool {
        matches!(self.rules(), (Rules::Simple(_) | Rules::Uca(..), true))
    }

    fn byte_map(self, of_keys: bool) -> &'static ByteMap {
        static MAPS: [[OnceLock<ByteMap>; 2]; COLLATIONS.len()] =
            [const { [OnceLock::new(), OnceLock::new()] }; COLLATIONS.len()];
        let Some(maps) = MAPS.get(usize::from(self.id) - 1) else { return Collation::BINARY.byte_map(of_keys) };
        let write = if of_keys { Collation::write_weights } else { Collation::write_folded };
        maps[usize::from(of_keys)].get_or_init(|| ByteMap::of(|text, out| write(self, text, out)))
    }

    fn for_each_form<'a, const KEYS: bool>(self, mut texts: impl Iterator<Item = &'a str>, mut visit: impl FnMut(&[u8])) {
        let (map, trims, marks_end) = (self.byte_map(KEYS), KEYS && self.pads(), KEYS && self.marks_end());
        let write = if KEYS { Collation::write_key } else { Collation::write_folded };
        let (mut pass, mut bytes, mut general) = ([""; PASS_STRINGS], Vec::new(), String::new());
        loop {
            let mut count = 0;
            bytes.clear();
            while count < PASS_STRINGS
                && bytes.len() < PASS_BYTES
                && let Some(text) = texts.next()
            {
                pass[count] = if trims && text.ends_with(' ') { text.trim_end_matches(' ') } else { text };
                bytes.extend_from_slice(pass[count].as_bytes());
                // Room for the end mark.
                bytes.push(b' ');
                count += 1;
            }
            if count == 0 {
                return;
            }
            if map.apply(&mut bytes) {
                let mut start = 0;
                for text in &pass[..count] {
                    bytes[start + text.len()] = padding::END as u8;
                    start += text.len() + 1;
                }
                // Reading a key right after writing its last byte would stall.
                start = 0;
                for text in &pass[..count] {
                    visit(&bytes[start..start + text.len() + usize::from(marks_end)]);
                    start += text.len() + 1;
                }
            } else {
                let forms = (!KEYS).then(|| self.folded_forms());
                bytes.resize(PASS_BYTES, 0);
                for text in &pass[..count] {
                    if let Some(form) = forms.and_then(|forms| forms.write(text, &mut bytes)) {
                        visit(form);
                        continue;
                    }
                    general.clear();
                    write(self, text, &mut general);
                    visit(general.as_bytes());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_agree_with_single_strings() {
        let texts: Vec<String> =
            ('\0'..'\u{180}').flat_map(|c| [c.to_string(), format!("a {c}B  "), format!("é{c}"), String::new()]).collect();
        for collation in Collation::all() {
            let (mut keys, mut folded) = (vec![], vec![]);
            collation.for_each_key(texts.iter().map(String::as_str), |key| keys.push(key.to_vec()));
            collation.for_each_folded(texts.iter().map(String::as_str), |text| folded.push(text.to_vec()));
            for (at, text) in texts.iter().enumerate() {
                let (mut key, mut form) = (String::new(), String::new());
                collation.write_key(text, &mut key);
                collation.write_folded(text, &mut form);
                assert_eq!((&keys[at][..], &folded[at][..]), (key.as_bytes(), form.as_bytes()), "{collation} {text:?}");
                if Collation::is_printable(text.as_bytes()) {
                    assert!(form.eq_ignore_ascii_case(text), "{collation} {text:?}");
                    let spelling = collation.printable_spelling(key.as_bytes());
                    assert!(
                        spelling.is_none_or(|own| own.trim_end().eq_ignore_ascii_case(text.trim_end())),
                        "{collation} {text:?}"
                    );
                }
            }
        }
    }
}
