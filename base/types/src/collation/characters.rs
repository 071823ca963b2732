//! Tables of what a collation does with single characters. They are derived from its rules, a page at a time.

use std::cmp::Ordering;
use std::sync::OnceLock;

use super::{COLLATIONS, Collation};

const PAGE: usize = 256;
/// The tables cover planes 0 and 1.
const PAGES: usize = 0x2_0000 / PAGE;
/// No character from here on is folded to another one, except to [`CATCH_ALLS`].
const FOLDED_END: char = '\u{3_0000}';
/// The folded forms of all ignorable characters, and of all that a collation does not know.
const CATCH_ALLS: [char; 2] = ['\0', char::REPLACEMENT_CHARACTER];
/// Beyond this many characters, it is faster to compute keys in bulk.
const COMPARED_CHARACTERS: usize = 12;

/// Up to 7 bytes and their number.
#[derive(Clone, Copy)]
struct Form([u8; 8]);

impl Form {
    const NONE: Form = Form([u8::MAX; 8]);

    fn of(text: &str) -> Form {
        let mut bytes = [text.len() as u8; 8];
        let Some(own) = bytes[..7].get_mut(..text.len()) else { return Form::NONE };
        own.copy_from_slice(text.as_bytes());
        Form(bytes)
    }

    #[inline]
    fn length(&self) -> usize {
        self.0[7].into()
    }
}

pub(super) struct Forms {
    collation: Collation,
    compute: fn(Collation, char) -> Form,
    pages: Box<[OnceLock<Box<[Form; PAGE]>>; PAGES]>,
}

impl Forms {
    fn new(collation: Collation, compute: fn(Collation, char) -> Form) -> Forms {
        Forms { collation, compute, pages: Box::new([const { OnceLock::new() }; PAGES]) }
    }

    #[inline]
    fn get(&self, character: char) -> Option<&Form> {
        let number = character as usize / PAGE;
        let page = self.pages.get(number)?.get().map_or_else(|| self.fill(number), |page| &**page);
        Some(&page[character as usize % PAGE]).filter(|form| form.length() < 8)
    }

    #[cold]
    fn fill(&self, number: usize) -> &[Form; PAGE] {
        let form = |at: usize| char::from_u32((number * PAGE + at) as u32).map(|own| (self.compute)(self.collation, own));
        self.pages[number].get_or_init(|| Box::new(std::array::from_fn(|at| form(at).unwrap_or(Form::NONE))))
    }

    /// The forms of all characters of a string; `None` if one has none, or if they do not fit.
    #[inline]
    pub(super) fn write<'a>(&self, text: &str, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
        let mut end = 0;
        for character in text.chars() {
            let form = self.get(character)?;
            *buffer.get_mut(end..)?.first_chunk_mut()? = form.0;
            end += form.length();
        }
        buffer.get(..end)
    }
}

#[derive(Default)]
struct Tables {
    folded: OnceLock<Forms>,
    weights: OnceLock<Forms>,
    /// Ascending pairs of a folded character and another character that is folded to it.
    spellings: OnceLock<Vec<(char, char)>>,
}

fn folded(collation: Collation, text: &str) -> String {
    let mut form = String::new();
    collation.write_folded(text, &mut form);
    form
}

/// The part of a key that stands for a character, if it does not depend on the characters after it.
fn weights(collation: Collation, character: char) -> Form {
    let prefix = |text: &str| collation.key_prefix(&folded(collation, text));
    // A prefix ends before weights that can change, and so lacks those of the next character.
    prefix(&format!("{character}x")).strip_suffix(&prefix("x")).map_or(Form::NONE, Form::of)
}

#[doc(hidden)]
impl Collation {
    fn tables(self) -> &'static Tables {
        static TABLES: [OnceLock<Tables>; COLLATIONS.len()] = [const { OnceLock::new() }; COLLATIONS.len()];
        TABLES.get(usize::from(self.id) - 1).unwrap_or(&TABLES[0]).get_or_init(Tables::default)
    }

    pub(super) fn folded_forms(self) -> &'static Forms {
        let compute = |collation, character: char| Form::of(&folded(collation, character.encode_utf8(&mut [0; 4])));
        self.tables().folded.get_or_init(|| Forms::new(self, compute))
    }

    /// A function that compares the key of a string with a key, if the first characters decide that they differ.
    pub fn quick_comparison(self) -> impl Fn(&str, &[u8]) -> Option<Ordering> {
        let forms = self.tables().weights.get_or_init(|| Forms::new(self, weights));
        move |text, key| {
            let mut key = key.iter();
            for character in text.chars().take(COMPARED_CHARACTERS) {
                let form = forms.get(character)?;
                for weight in &form.0[..form.length()] {
                    let other = key.next();
                    if other != Some(weight) {
                        // A space may be padding.
                        return (*weight != b' ').then(|| Some(weight).cmp(&other));
                    }
                }
            }
            None
        }
    }

    /// A character of a [folded](Collation::write_folded) string, and all that are folded to it. `None` if they are too many.
    pub fn spellings(self, character: char) -> Option<impl Iterator<Item = char>> {
        let all = self.tables().spellings.get_or_init(|| {
            let mut form = String::new();
            let pairs = ('\0'..FOLDED_END).filter_map(|source| {
                form.clear();
                self.write_folded(source.encode_utf8(&mut [0; 4]), &mut form);
                form.chars().next().filter(|own| *own != source && !CATCH_ALLS.contains(own)).map(|own| (own, source))
            });
            let mut pairs = Vec::from_iter(pairs);
            pairs.sort_unstable();
            pairs
        });
        let others = all[all.partition_point(|(own, _)| *own < character)..].iter().take_while(move |(own, _)| *own == character);
        (!CATCH_ALLS.contains(&character)).then(|| others.map(|(_, source)| *source).chain([character]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_comparisons_agree_with_keys() {
        let parts =
            ["", "a", "B", " ", "\t", "\0", "é", "e\u{301}", "ß", "l", "·", "и", "\u{306}", "й", "เ", "ก", "漢", "😀", "_", "Å"];
        let pairs = parts.iter().flat_map(|a| parts.map(|b| format!("{a}{b}")));
        let texts = Vec::from_iter(pairs.flat_map(|pair| [format!("{pair}x"), pair]));
        for collation in Collation::all() {
            let (compare, mut keys, mut decided) = (collation.quick_comparison(), vec![], 0);
            collation.for_each_key(texts.iter().map(String::as_str), |key| keys.push(key.to_vec()));
            for (text, own) in texts.iter().zip(&keys) {
                for key in keys.iter().step_by(3).chain([own]) {
                    let order = compare(text, key);
                    assert!(order.is_none_or(|order| order == own.cmp(key)), "{collation} {text:?} {key:?}");
                    decided += usize::from(order.is_some());
                }
            }
            assert!(decided * 9 > texts.len() * keys.len(), "{collation}");
        }
    }

    #[test]
    fn a_character_is_among_the_spellings_of_its_folded_form() {
        let beyond = (FOLDED_END..=char::MAX).step_by(997).chain('\u{e0000}'..'\u{e0200}');
        let characters = Vec::from_iter(('\0'..'\u{600}').chain('\u{1d400}'..'\u{1d440}').chain(beyond));
        for collation in Collation::all() {
            for character in &characters {
                let form = folded(collation, &character.to_string());
                let spellings = form.chars().next().and_then(|own| collation.spellings(own));
                assert!(form.chars().count() <= 1, "{collation} {character:?}");
                assert!(spellings.is_none_or(|mut all| all.any(|own| own == *character)), "{collation} {character:?}");
            }
        }
    }
}
