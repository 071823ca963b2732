//! Sets of characters, and their runs in UTF-8. Most sets have all characters beyond ASCII or none, so that their runs are found in bytes.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind};

#[derive(Clone)]
pub(super) enum Characters {
    All,
    /// All but one of ASCII.
    But(u8),
    /// The bytes of its characters.
    Bytes(Box<[bool; 256]>),
    /// Those of ASCII, and all of them.
    Ranges(Box<([bool; 128], ClassUnicode)>),
}

fn has(class: &ClassUnicode, character: char) -> bool {
    let ranges = class.ranges();
    ranges.get(ranges.partition_point(|range| range.end() < character)).is_some_and(|range| range.start() <= character)
}

/// The characters of an expression that matches one.
pub(super) fn class_of(hir: &Hir) -> Option<ClassUnicode> {
    match hir.kind() {
        HirKind::Class(Class::Unicode(class)) => Some(class.clone()),
        HirKind::Literal(literal) => str::from_utf8(&literal.0).ok()?.parse().ok().map(only),
        _ => None,
    }
}

/// The class of one character.
pub(super) fn only(character: char) -> ClassUnicode {
    ClassUnicode::new([ClassUnicodeRange::new(character, character)])
}

impl Characters {
    pub(super) fn new(class: &ClassUnicode) -> Characters {
        let mut others = class.clone();
        others.negate();
        match others.ranges() {
            [] => Characters::All,
            [one] if one.len() == 1 && others.is_ascii() => Characters::But(one.start() as u8),
            _ if class.is_ascii() || others.is_ascii() => {
                Characters::Bytes(std::array::from_fn(|byte| has(class, (byte as u8).into())).into())
            }
            _ => Characters::Ranges((std::array::from_fn(|byte| has(class, (byte as u8).into())), class.clone()).into()),
        }
    }

    /// How many bytes at the start of a text are of characters that are (`wanted`) or are not among them.
    #[inline]
    pub(super) fn run(&self, text: &str, wanted: bool) -> usize {
        let end = match self {
            Characters::All => (!wanted).then_some(0),
            Characters::But(byte) if wanted => memchr::memchr(*byte, text.as_bytes()),
            Characters::But(byte) => text.bytes().position(|other| other != *byte),
            Characters::Bytes(bytes) => text.bytes().position(|byte| bytes[usize::from(byte)] != wanted),
            Characters::Ranges(ranges) => {
                let (ascii, all) = &**ranges;
                text.find(|character| ascii.get(character as usize).map_or_else(|| has(all, character), |has| *has) != wanted)
            }
        };
        end.unwrap_or(text.len())
    }
}

/// The bytes of so many characters at the start of a text; `None` if it has fewer.
#[inline]
pub(super) fn bytes_of(count: usize, text: &str) -> Option<usize> {
    let is_ascii = text.as_bytes().get(..count)?.iter().all(u8::is_ascii);
    if is_ascii { Some(count) } else { text.char_indices().map(|(at, _)| at).chain([text.len()]).nth(count) }
}
