//! Text filters against decoded strings.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringViewArray};
use arrow::compute::kernels::comparison::{ilike, like, nilike, nlike};
use stoa_kernels::search::{Fingerprint, Marks};

use super::code_match::CodeMatcher;
use super::code_search::CodeSearch;
use super::{EncodedColumn, Encoding, encode_as};
use crate::predicate::needle::Needle;
use crate::predicate::{LikePattern, TextFilter, TextTest, ValueFunction};
use crate::{Datum, Predicate};

const ROWS: usize = 5000;

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }
}

fn strings(rare: &[&str]) -> ArrayRef {
    let mut random = Random(1);
    let words = ["special ", "requests", "Ask", "aaab", "50%", "https://example.org/"];
    let texts = (0..ROWS).map(|row| {
        let text: String = (0..random.below(12)).map(|_| format!("{}{}", words[random.below(6)], random.below(9999))).collect();
        (row % 11 != 5).then(|| if row % 1500 == 0 { text + rare[row / 1500 % rare.len()] } else { text })
    });
    Arc::new(texts.collect::<StringViewArray>())
}

fn encoded(encoding: Encoding, array: &ArrayRef) -> EncodedColumn {
    let bytes = encode_as(encoding, array).unwrap().unwrap().bytes;
    EncodedColumn::open(encoding, array.data_type(), array.len(), bytes.into()).unwrap()
}

/// Returns the kernel.
fn check(column: &EncodedColumn, predicate: &Predicate, filter: TextFilter) -> &'static str {
    let prepared = column.prepare_text(predicate, Some(&Arc::new(filter))).unwrap();
    for (first, word) in [(0, u64::MAX), (3072, 0x8000_0100_0000_0031)] {
        let mut expected = vec![word; (ROWS - first).div_ceil(64)];
        let mut mask = expected.clone();
        column.filter(predicate, first, ROWS - first, &mut expected).unwrap();
        column.filter_prepared(&prepared, first, ROWS - first, &mut mask).unwrap();
        assert_eq!(mask, expected, "{predicate:?} on {:?}", column.encoding());
    }
    prepared.kernel()
}

#[test]
fn text_filters_agree_with_their_predicates() {
    let array = strings(&["Zoë~", "zOË~", "a\u{17f}\u{212a}!", "ASK!"]);
    let value = |row: usize| Datum::Bytes(array.as_string_view().value(row).into());
    for encoding in [Encoding::Fsst, Encoding::Plain, Encoding::Zstd] {
        let column = encoded(encoding, &array);
        let selective = if encoding == Encoding::Fsst && Fingerprint::is_vectorized() { "FSST codes" } else { "string bytes" };
        let equal = Predicate::Range { low: Some((value(0), true)), high: Some((value(0), true)) };
        for predicate in [equal, Predicate::NotEqual(value(4500)), Predicate::In(vec![value(1500), value(3000)])] {
            assert_eq!(check(&column, &predicate, TextFilter::of(&predicate).unwrap()), selective);
        }
        let many = Predicate::In((ROWS - 40..ROWS).map(value).chain([Datum::Bytes(vec![])]).collect());
        check(&column, &many, TextFilter::of(&many).unwrap());
        let patterns = ["%Zoë~%", "%ask!", "%special%requests%", "Ask%aab%7", "%0\\%1_3%", "%https://example.org/12%", "%77%77%"];
        for (pattern, variant) in patterns.into_iter().flat_map(|pattern| (0..4usize).map(move |variant| (pattern, variant))) {
            let compare = [like, nlike, ilike, nilike][variant];
            let function = Arc::new(move |own: &ArrayRef| Ok(compare(own, &StringViewArray::new_scalar(pattern))?));
            let predicate = Predicate::Function(ValueFunction { description: format!("{pattern} {variant}"), function });
            let test = TextTest::Like(vec![LikePattern::parse(pattern, '\\', variant >= 2).unwrap()]);
            let kernel = check(&column, &predicate, TextFilter { test, negated: variant % 2 == 1 });
            assert!(kernel.starts_with(selective) || pattern != patterns[0]);
        }
    }
}

#[test]
fn codes_are_not_searched_for_rows_that_lengths_exclude() {
    let predicate = Predicate::In(vec![Datum::Bytes(b"Zo~".to_vec())]);
    let column = encoded(Encoding::Fsst, &strings(&["rare"]));
    assert_eq!(check(&column, &predicate, TextFilter::of(&predicate).unwrap()), "string bytes");
}

/// Random symbols, and a block of rows of random codes: its strings, codes and group offsets.
fn random_block(random: &mut Random, alphabet: &[u8]) -> (Vec<Vec<u8>>, StringViewArray, Vec<u8>, Vec<u32>) {
    let symbols: Vec<Vec<u8>> = (0..=random.below(255))
        .map(|_| (0..=random.below(8)).map(|_| alphabet[random.below(alphabet.len())]).collect())
        .collect();
    let (mut stored, mut starts) = (vec![0, 0], vec![2]);
    let mut rows = vec![Vec::<u8>::new(); [1, 61, 200, 1024][random.below(4)]];
    for group in rows.chunks_mut(8) {
        let most = [1, 3, 12][random.below(3)];
        for text in group {
            for _ in 0..random.below(most) {
                let (code, literal) = (random.below(symbols.len() + 3), [alphabet[random.below(alphabet.len())]]);
                stored.extend(if code < symbols.len() { vec![code as u8] } else { vec![255, literal[0]] });
                text.extend_from_slice(symbols.get(code).map_or(&literal[..], Vec::as_slice));
            }
        }
        starts.push(stored.len() as u32);
    }
    (symbols, StringViewArray::from_iter_values(rows.iter().map(|row| str::from_utf8(row).unwrap())), stored, starts)
}

#[test]
fn automata_agree_with_like() {
    let (mut random, mut matches) = (Random(3), 0);
    for round in 0..400 {
        let (alphabet, ignores_case) = (&b"abA\0c"[..2 + round % 4], round % 3 == 0);
        let (symbols, rows, mut stored, starts) = random_block(&mut random, alphabet);
        let pattern: String = (0..=random.below(10))
            .map(|_| char::from(*alphabet.get(random.below(alphabet.len() + 1)).unwrap_or(&b'%')))
            .collect();
        let pattern = format!("{}{pattern}{}", &"%%"[random.below(3)..], &"%%"[random.below(3)..]);
        let Some(parsed) = LikePattern::parse(&pattern, '\\', ignores_case).filter(LikePattern::is_exact) else { continue };
        let literals: Vec<&[u8]> = parsed.literals().collect();
        let search = |at: usize| Some((at, CodeSearch::new(&symbols, &Needle::of_bytes(literals[at], ignores_case), &stored)?));
        let mut searches: Vec<_> = (0..literals.len()).map(|at| (at + round / 12) % literals.len()).filter_map(search).collect();
        searches[0].1.rate = random.below(2) as f64;
        let (matcher, _) = CodeMatcher::new(&symbols, (&literals, ignores_case), &searches, 1.0).unwrap();
        let (mut offsets, mut lengths) = ([0; 1025], rows.lengths());
        (0..1024).for_each(|row| offsets[row + 1] = offsets[row] + lengths.next().unwrap_or(0));
        let mut expected = [0xFFFF_00FF_F7FF_5AFF; 16];
        let (mut open, mut marks) = (expected, Marks::default());
        matcher.clear_matches((&stored, &starts), || Some(offsets), &mut marks, &mut open).unwrap();
        let matching = [like, ilike][usize::from(ignores_case)](&rows, &StringViewArray::new_scalar(&pattern)).unwrap();
        matching.values().set_indices().for_each(|row| expected[row / 64] &= !(1 << (row % 64)));
        assert_eq!(open, expected, "round {round}: {pattern}");
        matches += matching.true_count();
        // Damaged codes must not cause a panic.
        stored.iter_mut().step_by(1 + random.below(30)).for_each(|code| *code = random.below(500).min(255) as u8);
        let _ = matcher.clear_matches((&stored, &starts), || Some(offsets), &mut marks, &mut [u64::MAX; 16]);
    }
    assert!(matches > 3000);
}

#[test]
fn selective_patterns_are_matched_by_an_automaton() {
    let (array, pattern) = (strings(&["rare"]), "%special 12%requests%");
    let array = arrow::compute::concat(&[array.as_ref(); 4]).unwrap();
    let function = Arc::new(move |own: &ArrayRef| Ok(nlike(own, &StringViewArray::new_scalar(pattern))?));
    let predicate = Predicate::Function(ValueFunction { description: pattern.into(), function });
    let test = TextTest::Like(vec![LikePattern::parse(pattern, '\\', false).unwrap()]);
    let kernel = check(&encoded(Encoding::Fsst, &array), &predicate, TextFilter { test, negated: true });
    assert_eq!(kernel == "FSST codes, automaton", Fingerprint::is_vectorized());
}

/// The codes are random, so they include every encoding of a string that any compressor could choose.
#[test]
fn code_search_finds_every_encoding() {
    let (mut random, mut excluded) = (Random(2), 0);
    for round in 0..300 {
        let alphabet = &b"a\xffA\0bcdefg"[..2 + round % 9];
        let symbols: Vec<Vec<u8>> = (0..=random.below(255))
            .map(|_| (0..=random.below(8)).map(|_| alphabet[random.below(alphabet.len())]).collect())
            .collect();
        let (mut stored, mut starts, mut groups) = (vec![], vec![0], vec![Vec::<u8>::new(); 24]);
        for text in &mut groups {
            for _ in 0..random.below(20) {
                let (code, literal) = (random.below(symbols.len() * 5 / 4 + 1), [alphabet[random.below(alphabet.len())]]);
                stored.extend(if code < symbols.len() { vec![code as u8] } else { vec![255, literal[0]] });
                text.extend_from_slice(symbols.get(code).map_or(&literal[..], Vec::as_slice));
            }
            starts.push(stored.len() as u32);
        }
        let ignores_case = round % 2 == 1;
        groups.iter_mut().filter(|_| ignores_case).for_each(|text| text.make_ascii_lowercase());
        let source = &groups[round % 24];
        let needle: Vec<u8> =
            source.iter().skip(random.below(9)).take(1 + random.below([4, 12, 60][round % 7 % 3])).copied().collect();
        let Some(search) = CodeSearch::new(&symbols, &Needle::of_bytes(&needle, ignores_case), &stored[..stored.len() / 4])
        else {
            continue;
        };
        let mut found = [u8::MAX; 24];
        search.retain_groups(&stored, &starts, &mut Marks::default(), &mut found);
        for (text, _) in groups.iter().zip(found).filter(|(_, found)| *found == 0) {
            assert!(!text.windows(needle.len()).any(|own| own == needle), "round {round}");
            excluded += 1;
        }
    }
    assert!(excluded > 1000);
}

/// Symbols are random slices of the text, so they begin and end within characters.
#[test]
fn code_search_finds_every_spelling() {
    let (mut random, mut excluded) = (Random(4), 0);
    let characters = ['e', 'E', 'é', 'ế', '𝐞', 'д', 'Д', 'x', '漢', '7'];
    for round in 0..200 {
        let collation = stoa_types::Collation::named(["utf8mb4_general_ci_v2", "utf8mb4_uca1400_ai_ci_v2"][round % 2]).unwrap();
        let fold = |text: &str| {
            let mut folded = String::new();
            collation.write_folded(text, &mut folded);
            folded
        };
        let mut text = |length: usize| String::from_iter((0..length).map(|_| characters[random.below(10)]));
        let (groups, source) = ([(); 24].map(|()| text(30)), text(400).into_bytes());
        let symbols = Vec::from_iter((0..150).map(|_| source[random.below(390)..][..=random.below(8)].to_vec()));
        let (mut stored, mut starts) = (vec![], vec![0]);
        for mut rest in groups.iter().map(String::as_bytes) {
            while let Some(first) = rest.first() {
                let code = symbols.iter().position(|symbol| rest.starts_with(symbol) && random.below(3) > 0);
                stored.extend(code.map_or(vec![255, *first], |code| vec![code as u8]));
                rest = &rest[code.map_or(1, |code| symbols[code].len())..];
            }
            starts.push(stored.len() as u32);
        }
        let needle = fold(&String::from_iter(groups[round % 24].chars().skip(random.below(5)).take([2, 5, 25][round % 3])));
        let Some(search) = CodeSearch::new(&symbols, &Needle::of_folded(&needle, collation, 1 << b'e'), &stored) else {
            continue;
        };
        let mut found = [u8::MAX; 24];
        search.retain_groups(&stored, &starts, &mut Marks::default(), &mut found);
        for (text, _) in groups.iter().zip(found).filter(|(_, found)| *found == 0) {
            assert!(!fold(text).contains(&needle), "round {round}");
            excluded += 1;
        }
    }
    assert!(excluded > 2000, "{excluded}");
}
