//! Tables of weights, in the format that `ci/collation_tables.py` writes and describes.

use std::collections::BTreeMap;

/// The secondary weight of a character without accents.
pub(super) const COMMON: u16 = 0x20;

/// A collation element. A weight of 0 is ignored.
#[derive(Clone, Copy)]
pub(super) struct Element {
    pub(super) primary: u16,
    pub(super) secondary: u16,
}

/// Where the elements of a character are.
#[derive(Clone, Copy, Default)]
struct Entry {
    start: u16,
    length: Option<u8>,
    starts_contraction: bool,
}

const PAGE: usize = 256;

/// The collation elements of characters and contractions.
#[derive(Default)]
pub(super) struct Table {
    /// By code point. A page without listed characters is empty.
    pages: Vec<Vec<Entry>>,
    elements: Vec<Element>,
    /// By the first two characters: the rest, which ascends, and the elements.
    contractions: BTreeMap<[char; 2], Vec<(String, Vec<Element>)>>,
}

impl Table {
    pub(super) fn parse(text: &str) -> Table {
        let mut table = Table::default();
        for entry in text.lines().skip(1).flat_map(str::split_ascii_whitespace) {
            let added = table.add(entry);
            debug_assert!(added.is_some(), "invalid entry {entry}");
        }
        table
    }

    fn add(&mut self, entry: &str) -> Option<()> {
        let number = |digits: &str| u16::from_str_radix(digits, 16).ok();
        let element = |text: &str| match text.split_once('.') {
            Some((primary, secondary)) => Some(Element { primary: number(primary)?, secondary: number(secondary)? }),
            None => Some(Element { primary: number(text)?, secondary: COMMON }),
        };
        let (codes, elements) = entry.split_once('=')?;
        let (codes, count) = codes.split_once('*').unwrap_or((codes, "1"));
        let mut characters = codes.split('+').map(|code| char::from_u32(u32::from_str_radix(code, 16).ok()?));
        let mut elements = elements.split_terminator(',').map(element).collect::<Option<Vec<_>>>()?;
        let first = characters.next()??;
        if let Some(second) = characters.next() {
            self.entry_mut(first).starts_contraction = true;
            self.contractions.entry([first, second?]).or_default().push((characters.collect::<Option<_>>()?, elements));
            return Some(());
        }
        for character in (first..).take(number(count)?.into()) {
            let (start, length) = (self.elements.len().try_into().ok()?, Some(elements.len().try_into().ok()?));
            *self.entry_mut(character) = Entry { start, length, starts_contraction: false };
            self.elements.extend(&elements);
            if let Some(last) = elements.last_mut() {
                last.primary = last.primary.wrapping_add(1);
            }
        }
        Some(())
    }

    fn entry_mut(&mut self, character: char) -> &mut Entry {
        let page = character as usize / PAGE;
        self.pages.resize(self.pages.len().max(page + 1), vec![]);
        self.pages[page].resize(PAGE, Entry::default());
        &mut self.pages[page][character as usize % PAGE]
    }

    #[inline]
    fn entry(&self, character: char) -> Option<&Entry> {
        self.pages.get(character as usize / PAGE)?.get(character as usize % PAGE)
    }

    /// The elements of a character, if it is listed.
    #[inline]
    pub(super) fn get(&self, character: char) -> Option<&[Element]> {
        let entry = self.entry(character)?;
        Some(&self.elements[entry.start.into()..][..entry.length?.into()])
    }

    /// The elements of the longest contraction of a character with the text after it, and the remaining text.
    #[inline]
    pub(super) fn contraction<'t>(&self, first: char, rest: &'t str) -> Option<(&[Element], &'t str)> {
        self.entry(first).filter(|entry| entry.starts_contraction)?;
        let mut rest = rest.chars();
        let candidates = self.contractions.get(&[first, rest.next()?])?;
        candidates.iter().rev().find_map(|(end, elements)| Some((&elements[..], rest.as_str().strip_prefix(end)?)))
    }

    /// The first two characters of each contraction, and its elements.
    pub(super) fn contractions(&self) -> impl Iterator<Item = ([char; 2], &[Element])> {
        self.contractions.iter().flat_map(|(start, all)| all.iter().map(|(_, elements)| (*start, &elements[..])))
    }

    /// The listed characters in ascending order.
    pub(super) fn characters(&self) -> impl Iterator<Item = char> {
        let codes = self.pages.iter().enumerate().flat_map(|(at, page)| at * PAGE..at * PAGE + page.len());
        codes.filter_map(|code| char::from_u32(code as u32)).filter(|character| self.get(*character).is_some())
    }
}
