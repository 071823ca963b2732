//! Ranks the trials for a reader that rejects single records. A bad record must not change the dialect, so the records that fit are
//! counted, and quotes, escapes and comments are never guessed.

use super::{Dialect, Kind, Options, Row, Spacing, Syntax, Trial, excel_hint, syntaxes};

/// The ways to split a file.
pub struct Candidates {
    /// The two defaults, then the other likely syntaxes.
    pub syntaxes: Vec<Syntax>,
    /// The one that gives most records the right number of fields; `None` after a tie between the defaults.
    pub best: Option<usize>,
    /// Further records may well change the result.
    pub is_tentative: bool,
    /// The lines of a `sep=;` hint.
    pub hint_lines: u64,
}

struct Tally {
    syntax: Syntax,
    spacing: Spacing,
    fitting: usize,
    others: usize,
}

impl Trial {
    fn tolerant(sample: &[u8], whole: bool, syntax: Syntax) -> Trial {
        Trial::split(sample, whole, 1, syntax, &Dialect::default(), true)
    }

    /// The spacing of the first `count` rows that have the width. A quote after a space hides the width, so its row ends there.
    fn spacing_of(mut self, width: usize, count: usize) -> Spacing {
        let judged = |row: &Row| match (1..row.width).find(|at| matches!(self.field(row, *at), ([b' ', b'"', ..], Kind::Plain))) {
            Some(at) => Some(Row { width: at + 1, ..*row }),
            None => (self.has_width(row, width) || (self.padded && row.width < width)).then_some(*row),
        };
        self.rows = self.rows.iter().filter_map(judged).take(count).collect();
        if self.syntax.delimiter == b'\t' || self.syntax.escape.is_some() { Spacing::Data } else { self.spacing() }
    }
}

impl Tally {
    fn new(sample: &[u8], whole: bool, syntax: Syntax, width: usize, padded: bool) -> Tally {
        let trial = Trial { padded, ..Trial::tolerant(sample, whole, syntax.clone()) };
        let fitting = trial.rows.iter().filter(|row| trial.has_width(row, width)).count();
        let others = trial.rows.len() - fitting;
        match if syntax.trim { Spacing::Layout } else { trial.spacing_of(width, usize::MAX) } {
            Spacing::Layout if !syntax.trim => Tally::new(sample, whole, Syntax { trim: true, ..syntax }, width, padded),
            spacing => Tally { syntax, spacing, fitting, others },
        }
    }
}

/// The spacing of a header of `width` names, which starts the sample, and of the first record below it.
pub fn spacing(sample: &[u8], whole: bool, syntax: &Syntax, width: usize) -> Spacing {
    Trial::tolerant(sample, whole, Syntax { trim: false, ..syntax.clone() }).spacing_of(width, 2)
}

/// Ranks syntaxes for records of `width` fields. Other delimiters than those of the `defaults` have the rules of the first default.
/// With `null_padding` any line may be a record, so they are never the best.
pub fn candidates(sample: &[u8], whole: bool, defaults: [&Syntax; 2], width: usize, null_padding: bool) -> Candidates {
    let (usual, (hint_lines, hint)) = (defaults[0], excel_hint(sample));
    let pinned = Options { quote: Some(usual.quote), escape: Some(usual.escape), ..Options::default() };
    let mut all = Vec::from(defaults.map(Syntax::clone));
    for delimiter in syntaxes(sample, usual, &pinned).iter().map(|syntax| syntax.delimiter).chain(hint) {
        if all.iter().all(|known| ![Some(known.delimiter), known.quote, known.escape].contains(&Some(delimiter))) {
            all.push(Syntax { delimiter, ..usual.clone() });
        }
    }
    let tallies = Vec::from_iter(all.into_iter().map(|syntax| Tally::new(sample, whole, syntax, width, null_padding)));
    // The lines within quoted fields can outnumber the records, so the rows that do not fit count too.
    let [first, second] = [0, 1].map(|at| (tallies[at].fitting > 0 && tallies[at].others == 0, tallies[at].fitting));
    let mut best = (first != second).then_some(usize::from(second > first));
    for (at, tally) in tallies.iter().enumerate().skip(2).filter(|_| !null_padding) {
        let leader = &tallies[best.unwrap_or(0)];
        if tally.fitting > leader.fitting && tally.others < leader.others {
            best = Some(at);
        }
    }
    let best = tallies.iter().position(|tally| Some(tally.syntax.delimiter) == hint).or(best);
    let leader = &tallies[best.unwrap_or(0)];
    let rivals = tallies.iter().filter(|tally| tally.fitting > 0 && tally.others <= leader.others).count();
    let is_tentative = rivals > 1 || leader.spacing != Spacing::Data || (leader.fitting == 0 && !null_padding);
    Candidates { syntaxes: tallies.into_iter().map(|tally| tally.syntax).collect(), best, is_tentative, hint_lines }
}
