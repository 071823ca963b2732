//! The groups of simple patterns, by backtracking over runs of characters: `([^/]+)` is one search for a slash and `.*$` no work at all,
//! where an automaton that tracks groups takes a step for each byte.
//!
//! It is for patterns that repeat single characters alone. It gives up after work that is linear in the text, so that
//! the automaton still bounds the time.
//!
//! The `regex` crate handles all other patterns, and calls that only test for a match.

use memchr::memmem::Finder;
use regex_syntax::hir::{ClassUnicode, Hir, HirKind, Look, Repetition};

use super::characters::{Characters, bytes_of, class_of, only};

/// Longer programs are not made; this also bounds the depth of the recursion.
const MOST_STEPS: usize = 96;
/// Tries, and bytes of runs, for each byte of a text.
const WORK_A_BYTE: usize = 4;

/// Where a group begins and ends.
pub(super) type Place = [Option<usize>; 2];

/// A compiled pattern.
pub(super) struct Runs {
    steps: Vec<Step>,
    start: Start,
    /// The characters that a match begins with, if it may be any number of them.
    first_run: Option<Characters>,
}

/// Where a match may begin.
enum Start {
    Beginning,
    At(Box<Finder<'static>>),
    With(Characters),
    Anywhere,
}

#[repr(u8)]
enum Step {
    Literal(Literal),
    Run {
        of: Characters,
        /// The same, for a comparison with the next step.
        class: ClassUnicode,
        least: usize,
        most: usize,
        tries: Tries,
    },
    /// The longest run up to a character of ASCII, or to the end, of at least so many bytes: `[^/]+`.
    Until(u8, usize),
    /// The longest run of some bytes, of at least so many: `[0-9]+`.
    While(Box<[bool; 256]>, usize),
    /// All the rest, of at least so many bytes: `.*$`.
    Rest(usize),
    /// A character of ASCII, if it is there: `s?`.
    Optional(u8),
    /// Goes on with the first, and with the second if that fails.
    Either(usize, usize),
    Jump(usize),
    /// A group, and which of its ends.
    Mark(usize, usize),
    Beginning,
    End,
}

/// Bytes, and the first eight as a word with a mask of them.
struct Literal {
    bytes: Box<[u8]>,
    word: u64,
    mask: u64,
}

impl Literal {
    fn new(bytes: &[u8]) -> Literal {
        let word = |byte: fn(u8) -> u8| bytes.iter().take(8).rev().fold(0, |word, own| word << 8 | u64::from(byte(*own)));
        Literal { bytes: bytes.into(), word: word(|byte| byte), mask: word(|_| u8::MAX) }
    }

    /// Whether a text begins with it.
    #[inline]
    fn begins(&self, text: &[u8]) -> bool {
        match text.first_chunk() {
            Some(first) if self.bytes.len() <= 8 => u64::from_le_bytes(*first) & self.mask == self.word,
            _ => text.starts_with(&self.bytes),
        }
    }
}

/// Which lengths of a run are tried.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tries {
    LongestFirst,
    ShortestFirst,
    /// What follows could not match behind a shorter one.
    Longest,
}

/// Appends the steps of a pattern; `None` if it is not simple.
fn compile(hir: &Hir, steps: &mut Vec<Step>) -> Option<()> {
    match hir.kind() {
        HirKind::Empty => {}
        HirKind::Literal(literal) => steps.push(Step::Literal(Literal::new(&literal.0))),
        HirKind::Class(_) => steps.push(run(class_of(hir)?, 1, 1, Tries::Longest)),
        HirKind::Look(Look::Start) => steps.push(Step::Beginning),
        HirKind::Look(Look::End) => steps.push(Step::End),
        HirKind::Look(_) => return None,
        HirKind::Repetition(repetition) => repeat(repetition, steps)?,
        HirKind::Capture(group) => {
            steps.push(Step::Mark(group.index as usize, 0));
            compile(&group.sub, steps)?;
            steps.push(Step::Mark(group.index as usize, 1));
        }
        HirKind::Concat(parts) => parts.iter().try_for_each(|part| compile(part, steps))?,
        HirKind::Alternation(choices) => {
            let (last, others) = choices.split_last()?;
            let mut jumps = vec![];
            for choice in others {
                let either = steps.len();
                steps.push(Step::End);
                compile(choice, steps)?;
                jumps.push(steps.len());
                steps.push(Step::End);
                steps[either] = Step::Either(either + 1, steps.len());
            }
            compile(last, steps)?;
            jumps.into_iter().for_each(|jump| steps[jump] = Step::Jump(steps.len()));
        }
    }
    (steps.len() <= MOST_STEPS).then_some(())
}

fn run(class: ClassUnicode, least: usize, most: usize, tries: Tries) -> Step {
    Step::Run { of: Characters::new(&class), class, least, most, tries }
}

fn repeat(repetition: &Repetition, steps: &mut Vec<Step>) -> Option<()> {
    let Repetition { min, max, greedy, sub } = repetition;
    if let Some(class) = class_of(sub) {
        let most = max.map_or(usize::MAX, |max| max as usize);
        let tries = if *greedy { Tries::LongestFirst } else { Tries::ShortestFirst };
        steps.push(run(class, *min as usize, most, tries));
        return Some(());
    }
    let either = ((*min, *max) == (0, Some(1))).then_some(steps.len())?;
    steps.push(Step::End);
    compile(sub, steps)?;
    steps[either] = if *greedy { Step::Either(either + 1, steps.len()) } else { Step::Either(steps.len(), either + 1) };
    Some(())
}

/// The first step that looks at the text or decides.
fn first(steps: &[Step]) -> Option<&Step> {
    steps.iter().find(|step| !matches!(step, Step::Mark(..)))
}

/// Whether the steps behind a run can only match where it ends.
fn ends_run(of: &ClassUnicode, behind: &[Step]) -> bool {
    let next = match first(behind) {
        None | Some(Step::End) => return true,
        Some(Step::Literal(literal)) => str::from_utf8(&literal.bytes).ok().and_then(|text| text.chars().next()).map(only),
        Some(Step::Run { class, least: 1.., .. }) => Some(class.clone()),
        Some(_) => None,
    };
    next.is_some_and(|mut both| {
        both.intersect(of);
        both.ranges().is_empty()
    })
}

/// The same step without a count of characters, where that is possible.
fn by_bytes(step: Step) -> Step {
    let Step::Run { of, class, least, most, tries: Tries::Longest } = &step else { return step };
    match (of, *least, *most, class.literal().as_deref()) {
        (Characters::But(byte), ..=1, usize::MAX, _) => Step::Until(*byte, *least),
        (Characters::Bytes(bytes), ..=1, usize::MAX, _) => Step::While(bytes.clone(), *least),
        (Characters::All, ..=1, usize::MAX, _) => Step::Rest(*least),
        (_, 0, 1, Some([byte])) => Step::Optional(*byte),
        _ => step,
    }
}

impl Runs {
    /// `None` if the pattern is not simple.
    pub(super) fn new(hir: &Hir) -> Option<Runs> {
        let mut steps = vec![];
        compile(hir, &mut steps)?;
        for at in 0..steps.len() {
            if let [Step::Run { class, tries: tries @ Tries::LongestFirst, .. }, behind @ ..] = &mut steps[at..]
                && ends_run(class, behind)
            {
                *tries = Tries::Longest;
            }
        }
        let start = match first(&steps) {
            Some(Step::Beginning) => Start::Beginning,
            Some(Step::Literal(literal)) => Start::At(Finder::new(&literal.bytes).into_owned().into()),
            Some(Step::Run { of, least: 1.., .. }) => Start::With(of.clone()),
            _ => Start::Anywhere,
        };
        let first_run = if let Some(Step::Run { of, most: usize::MAX, .. }) = first(&steps) { Some(of.clone()) } else { None };
        Some(Runs { steps: steps.into_iter().map(by_bytes).collect(), start, first_run })
    }

    /// Whether it knows where a match may begin, and so is faster than the automaton even where no groups are asked for.
    pub(super) fn has_start(&self) -> bool {
        !matches!(self.start, Start::Anywhere)
    }

    /// Whether a text has a match from a byte on, whose groups are in `places` then. `None`: the automaton has to decide.
    #[inline]
    pub(super) fn find(&self, text: &str, from: usize, places: &mut [Place]) -> Option<bool> {
        // The rest of a long text is not looked through again for each of its matches.
        if from > 0 && text.len() > LONG {
            return None;
        }
        let mut start = from;
        let mut search = Search { steps: &self.steps, text, places, work: WORK_A_BYTE * (text.len() - from) + MOST_STEPS };
        while let Some(rest) = text.get(start..) {
            let skipped = match &self.start {
                Start::Beginning => (start == 0).then_some(0),
                Start::At(literal) => literal.find(rest.as_bytes()),
                Start::With(characters) => Some(characters.run(rest, false)),
                Start::Anywhere => Some(0),
            };
            let Some(skipped) = skipped else { break };
            start += skipped;
            if let Some(end) = search.from(0, start) {
                places[0] = [Some(start), Some(end)];
                return Some(true);
            }
            (search.work > 0).then_some(())?;
            // A match that begins later in the first run would have one of the same ends of it.
            let Some(one) = bytes_of(1, &text[start..]) else { break };
            start += self.first_run.as_ref().map_or(0, |run| run.run(&text[start..], true)).max(one);
        }
        Some(false)
    }
}

/// The position of the next such byte, or the end. Most runs are too short to repay the call of `memchr`.
#[inline(always)]
fn until(byte: u8, text: &[u8], from: usize) -> usize {
    let at = stoa_kernels::window::next_mark(text, from, [byte; 2]);
    if text.get(at).is_none_or(|own| *own == byte) {
        at
    } else {
        memchr::memchr(byte, &text[at..]).map_or(text.len(), |more| at + more)
    }
}

/// Bytes from which on only the first match of a text is searched for here.
const LONG: usize = 512;

struct Search<'a> {
    steps: &'a [Step],
    text: &'a str,
    places: &'a mut [Place],
    /// What may still be done. Once it is 0, every further try fails.
    work: usize,
}

impl Search<'_> {
    /// Where the match ends that goes on with a step at a byte. Steps only lead forward, so that it is enough to count calls.
    fn from(&mut self, mut next: usize, mut at: usize) -> Option<usize> {
        let (steps, bytes) = (self.steps, self.text.as_bytes());
        self.work = self.work.checked_sub(1)?;
        while let Some(step) = steps.get(next) {
            let rest = &bytes[at..];
            next += 1;
            match step {
                Step::Literal(literal) if literal.begins(rest) => at += literal.bytes.len(),
                Step::Beginning if at == 0 => {}
                Step::End if rest.is_empty() => {}
                Step::Rest(least) if rest.len() >= *least => at = bytes.len(),
                Step::Literal(_) | Step::Beginning | Step::End | Step::Rest(_) => return None,
                Step::Optional(byte) => at += usize::from(rest.first() == Some(byte)),
                Step::Until(byte, least) => {
                    let run = until(*byte, bytes, at) - at;
                    self.work = self.work.saturating_sub(run);
                    at += (run >= *least).then_some(run)?;
                }
                Step::While(members, least) => {
                    let run = rest.iter().position(|byte| !members[usize::from(*byte)]).unwrap_or(rest.len());
                    self.work = self.work.saturating_sub(run);
                    at += (run >= *least).then_some(run)?;
                }
                Step::Jump(to) => next = self.skip(next, *to),
                Step::Either(first, second) => {
                    let first = self.skip(next, *first);
                    if let Some(found) = self.from(first, at) {
                        return Some(found);
                    }
                    // The first may have been given up, and not have failed.
                    (self.work > 0).then_some(())?;
                    next = self.skip(next, *second);
                }
                Step::Mark(group, end) => self.places[*group][*end] = Some(at),
                Step::Run { of, least, most, tries, .. } => {
                    let (shortest, longest) = self.lengths(of, [*least, *most], &self.text[at..])?;
                    if *tries != Tries::Longest {
                        return self.after_run(next, at + shortest..at + longest + 1, *tries == Tries::LongestFirst);
                    }
                    at += longest;
                }
            }
        }
        Some(at)
    }

    /// The bytes of the shortest and the longest run at the start of a text, of at least and at most so many characters.
    #[inline(never)]
    fn lengths(&mut self, of: &Characters, [least, most]: [usize; 2], text: &str) -> Option<(usize, usize)> {
        let run = &text[..of.run(&text[..text.floor_char_boundary(most.saturating_mul(char::MAX_LEN_UTF8))], true)];
        let longest = bytes_of(most, run).unwrap_or(run.len());
        let is_free = matches!(of, Characters::All) && most == usize::MAX;
        self.work = self.work.saturating_sub(if is_free { least.min(longest) } else { longest });
        Some((bytes_of(least, run)?, longest))
    }

    /// Passes over some steps, whose groups have no part in the match: the step behind them.
    fn skip(&mut self, from: usize, to: usize) -> usize {
        for step in &self.steps[from..to] {
            if let Step::Mark(group, end) = step {
                self.places[*group][*end] = None;
            }
        }
        to
    }

    /// Goes on at the first of the ends of a run from which there is a match.
    fn after_run(&mut self, next: usize, mut ends: std::ops::Range<usize>, greedy: bool) -> Option<usize> {
        while self.work > 0 {
            let end = if greedy { ends.next_back() } else { ends.next() }?;
            if self.text.is_char_boundary(end)
                && let Some(found) = self.from(next, end)
            {
                return Some(found);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use regex::Regex;

    use super::*;

    /// The groups of the first match from a byte on, by runs if they decide, and by the automaton.
    fn both(pattern: &str, text: &str, from: usize) -> Option<[Option<Vec<Place>>; 2]> {
        let regex = Regex::new(pattern).ok()?;
        let mut places = vec![[Some(99); 2]; regex.captures_len()];
        let found = Runs::new(&regex_syntax::parse(pattern).ok()?)?.find(text, from, &mut places)?;
        let place = |group: Option<regex::Match<'_>>| [group.map(|group| group.start()), group.map(|group| group.end())];
        Some([found.then_some(places), regex.captures_at(text, from).map(|groups| groups.iter().map(place).collect())])
    }

    #[test]
    fn everyday_patterns_are_decided() {
        for (pattern, text) in [
            (r"^https?://(?:www\.)?([^/]+)/.*$", "https://www.example.org/a/b?c=d"),
            (r"status=(\d{3}) .*?took (\d+)ms", "GET /a status=404 and it took 12ms"),
            (r"(\w+)@(\w+)\.(com|org)", "write to ann@example.org"),
            (r"^https?://(?:www\.)?([^/]+)/.*$", "http://пример.рф/каталог/страница?q=1"),
            (r"(\w+) (.{2})(\d*)", "größer 東京٣4"),
        ] {
            let [own, automaton] = both(pattern, text, 0).unwrap();
            assert!(own.is_some() && own == automaton, "{pattern}");
        }
    }

    #[test]
    fn much_backtracking_is_left_to_the_automaton() {
        assert_eq!(both("(a*)(a*)(a*)b", &"a".repeat(10_000), 0), None);
    }

    fn pattern() -> impl Strategy<Value = String> {
        let one = prop::sample::select(vec![
            "a", "b", "/", "ab", ".", "(?s:.)", "[^/]", "[ab]", r"\d", "(?i:B)", "é", "éa", "[^é]", r"\w", "[é😀]", "[^a1]",
        ]);
        let times = prop::sample::select(vec!["", "", "*", "+", "?", "*?", "+?", "??", "{2}", "{1,2}", "{2,}", "{0,3}?"]);
        let leaf = prop_oneof![8 => (one, times).prop_map(|(one, times)| [one, times].concat()), 1 => "[$^]"];
        leaf.prop_recursive(3, 12, 4, |part| {
            let parts = prop::collection::vec(part, 1..4);
            (parts, prop::sample::select(vec!["", "", "|"]), prop::sample::select(vec!["", "", "?", "??"]))
                .prop_map(|(parts, between, times)| format!("({}){times}", parts.join(between)))
        })
    }

    proptest! {
        #[test]
        fn groups_are_those_of_the_automaton(pattern in pattern(), texts in prop::collection::vec("[ab/1\n]{1,9}|[ab/1éè٣😀]{1,9}", 12), from in 0..2usize) {
            for [own, automaton] in texts.iter().filter_map(|text| both(&pattern, text, text.ceil_char_boundary(from))) {
                prop_assert_eq!(own, automaton);
            }
        }
    }
}
