//! Finds out how text is delimited: its first records are split in every likely way, and the way wins whose records have the same number of
//! fields, and fields that look like values. What is usual for the file's name wins where it fits as well.

pub(super) mod tolerant;

use super::dialect::Dialect;
use super::records::{Kind, Records, Splitter, Syntax, is_blank};
use super::types::{is_typed, is_year};
use crate::options::NO_DELIMITER;
use crate::values::is_null_word;
use crate::{Options, Table};

/// Bytes that are split in every way.
const SAMPLE: usize = 96 * 1024;
/// Delimiters that are looked for.
const DELIMITERS: [u8; 8] = *b",;\t|\x01\x1f^~";
/// Rows whose fields are looked at.
const LOOKED_AT: usize = 200;
/// Different numbers of fields that are compared.
const WIDTHS: usize = 64;
/// Lines of titles above a table, at most.
const TITLES: usize = 30;
/// Columns that blanks set apart, at least: fewer are words of a text or the parts of a time.
const SPACED: usize = 3;

/// A record that is not empty.
#[derive(Clone, Copy, Debug)]
struct Row {
    /// Its first field.
    first: usize,
    width: usize,
    line: u64,
}

/// Whether the spaces after delimiters are layout rather than data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Spacing {
    /// Some delimiter has no space, or none has.
    Data,
    /// All delimiters have one, but only before text.
    Unknown,
    /// They also precede names, numbers or quotes.
    Layout,
}

/// The beginning of a text, split in one way.
pub(super) struct Trial {
    syntax: Syntax,
    records: Records,
    rows: Vec<Row>,
    /// The row with which the table begins.
    start: usize,
    width: usize,
    /// All rows of the table have as many fields, and those above it are titles.
    consistent: bool,
    /// Some record cannot be split so.
    flawed: bool,
    /// Rows may be short.
    padded: bool,
}

impl Trial {
    /// Splits `text`, which begins with the line `line`.
    fn new(text: &[u8], whole: bool, line: u64, syntax: Syntax, usual: &Dialect) -> Trial {
        let found = Trial::strict(text, whole, line, syntax, usual);
        // Where delimiters have escapes, those in front of letters are some too.
        if !found.flawed || !found.syntax.has_escaped_delimiters(text) {
            return found;
        }
        let any = Trial::strict(text, whole, line, Syntax { any_escape: true, ..found.syntax.clone() }, usual);
        if any.consistent && any.width > 1 { any } else { found }
    }

    /// The same, where each escape has to stand for something.
    fn strict(text: &[u8], whole: bool, line: u64, syntax: Syntax, usual: &Dialect) -> Trial {
        let mut trial = Trial::split(text, whole, line, syntax, usual, false);
        trial.find_table();
        trial
    }

    /// Splits up to the first malformed record. If `tolerant`, its line is a row without fields instead.
    fn split(text: &[u8], whole: bool, line: u64, syntax: Syntax, usual: &Dialect, tolerant: bool) -> Trial {
        let trailing = usual.trailing_delimiter;
        let (mut records, mut rows, mut flawed) = (Records::default(), vec![], false);
        let mut splitter = Splitter::new(text, whole, &syntax);
        loop {
            let first = records.fields();
            match splitter.read(&mut records) {
                Ok(true) => {
                    let width = records.fields() - first;
                    let (last, kind) = records.field(records.fields() - 1);
                    if width > 1 || kind == Kind::Quoted || !is_blank(last) {
                        let width = width - usize::from(trailing && width > 1 && last.is_empty());
                        rows.push(Row { first, width, line: line + records.line(records.rows() - 1) - 1 });
                    }
                }
                Ok(false) => break,
                Err(flaw) if tolerant && splitter.skip_line() => rows.push(Row { first, width: 0, line: line + flaw.line - 1 }),
                Err(_) => {
                    flawed = true;
                    break;
                }
            }
        }
        // A quote that is never closed takes the rest as one record.
        flawed |= splitter.at() < text.len() / 2;
        Trial { syntax, records, rows, start: 0, width: 1, consistent: false, flawed, padded: usual.null_padding }
    }

    /// The most frequent number of fields, and where rows begin to have it.
    fn find_table(&mut self) {
        let count = |width: usize| self.rows.iter().filter(|row| self.has_width(row, width)).count();
        let mut widths: Vec<usize> = self.rows.iter().map(|row| row.width).collect();
        widths.sort_unstable();
        widths.dedup();
        // Text with more of them is no table.
        widths.truncate(WIDTHS);
        // A short table may have longer titles.
        let Some(width) = widths.into_iter().max_by_key(|width| (count(*width) * width, *width)) else { return };
        let start = self.rows.iter().position(|row| row.width == width).unwrap_or(0);
        let few = |row: &Row| row.width.min(self.filled(row)) <= (width / 2).max(1);
        let above = &self.rows[..start];
        // Loggers write a line about themselves, with as many fields as it takes.
        let has_names = self.names_values(start, width);
        // Names with fewer columns than there are below them are no title.
        let are_titles = above.iter().all(few) && (has_names || above.iter().all(|row| self.filled(row) <= 1));
        let titles = start <= TITLES && (are_titles || (above.len() <= 2 && has_names));
        // One more delimiter may be at the end of rows.
        let last_empty = self.rows[start..].iter().all(|row| row.width < width || self.field(row, width - 1).0.is_empty());
        let is_short = |row: &Row| row.width < width && (self.padded || (row.width + 1 == width && last_empty));
        let fits = |row: &Row| self.has_width(row, width) || is_short(row);
        let is_most = || self.rows.len() >= 2 * start || has_names;
        let enough = start == 0 || (self.rows.len() >= start + 2 && is_most());
        self.consistent = !self.flawed && titles && enough && self.rows[start..].iter().all(fits);
        (self.start, self.width) = (start, width);
    }

    /// Whether a row has so many fields, apart from a trailing delimiter.
    fn has_width(&self, row: &Row, width: usize) -> bool {
        row.width == width || (row.width == width + 1 && self.field(row, width).0.is_empty())
    }

    /// Fields of a row that are not empty.
    fn filled(&self, row: &Row) -> usize {
        (0..row.width).filter(|at| !self.field(row, *at).0.trim_ascii().is_empty()).count()
    }

    /// Whether a row has only texts, and a column of values below one of them.
    fn names_values(&self, start: usize, width: usize) -> bool {
        let typed = |row: &Row, at: usize| row.width > at && is_typed(self.field(row, at).0);
        let rows = self.rows.get(start + 1..).unwrap_or_default();
        let values = |at: usize| rows.iter().take(LOOKED_AT).filter(|row| typed(row, at)).count();
        let header = &self.rows[start];
        let is_empty = |row: &Row, at: usize| row.width <= at || self.field(row, at).0.is_empty();
        let is_name = |at: usize| match is_empty(header, at) {
            // A delimiter ends each line.
            true => at + 1 == width && rows.iter().all(|row| is_empty(row, at)),
            false => !typed(header, at) || is_year(self.field(header, at).0),
        };
        let names = (0..width).all(is_name);
        names && (0..width).any(|at| values(at) >= 2 && values(at) + 3 >= rows.len().min(LOOKED_AT))
    }

    fn field(&self, row: &Row, at: usize) -> (&[u8], Kind) {
        self.records.field(row.first + at)
    }

    /// How much the fields look like values that were separated rightly.
    fn quality(&self) -> f64 {
        let rows = &self.rows[self.start..];
        let (mut good, mut all) = (0.0, 0.0);
        for row in rows.iter().take(LOOKED_AT) {
            for at in 0..row.width {
                let (text, kind) = self.field(row, at);
                let odd = |byte: &u8| DELIMITERS.contains(byte) || matches!(byte, b'"' | b'\\');
                let enclosed = matches!(text, [b'\'', .., b'\'']);
                all += 1.0;
                good += match kind {
                    _ if text.is_empty() || is_typed(text) => 1.0,
                    Kind::Plain if enclosed || text.iter().any(odd) => 0.3,
                    _ => 0.9,
                };
            }
        }
        let kept = rows.len() as f64 / self.rows.len().max(1) as f64;
        if all == 0.0 { 0.0 } else { good / all * kept }
    }

    /// Whether at least half of the rows have the delimiter.
    fn is_common(&self) -> bool {
        self.rows.iter().filter(|row| row.width > 1).count() * 2 >= self.rows.len().max(1)
    }

    /// The texts of a row of the table.
    fn texts(&self, row: usize) -> Vec<String> {
        let Some(row) = self.rows.get(self.start + row) else { return vec![] };
        (0..row.width).map(|at| String::from_utf8_lossy(self.field(row, at).0).into_owned()).collect()
    }

    /// Whether the rows can be those of a table: as many fields as it has columns, or a header with names of it.
    fn suits(&self, table: &Table) -> bool {
        self.width == table.names().len() || table.count_known(&self.texts(0)) > 0
    }

    fn spacing(&self) -> Spacing {
        let mut spacing = Spacing::Data;
        for (number, row) in self.rows[self.start..].iter().enumerate() {
            for at in 1..row.width {
                match self.field(row, at) {
                    ([b' ', text @ ..], Kind::Plain) => {
                        let is_name = number == 0 && self.rows.len() > self.start + 1;
                        let certain = text.starts_with(b"\"") || (!text.is_empty() && (is_name || is_typed(text)));
                        spacing = spacing.max(if certain { Spacing::Layout } else { Spacing::Unknown });
                    }
                    // Some programs write none in front of quotes.
                    ([], _) | (_, Kind::Quoted) => {}
                    _ => return Spacing::Data,
                }
            }
        }
        spacing
    }

    /// Whether blanks set columns apart in a text whose lines are no values themselves: below names, or with numbers in several of them.
    fn is_spaced(&self, lines: &Trial) -> bool {
        let is_value = |row: &Row| row.width == 1 && is_typed(lines.field(row, 0).0);
        if !self.consistent || self.width < SPACED || self.start > 0 || lines.rows.iter().take(LOOKED_AT).any(is_value) {
            return false;
        }
        let rows = &self.rows[..self.rows.len().min(LOOKED_AT)];
        let has_values = |at: &usize| {
            let mut texts = rows.iter().filter(|row| row.width > *at).map(|row| self.field(row, *at).0);
            let (mut values, mut others) = (0, 0);
            texts.by_ref().for_each(|text| if is_typed(text) { values += 1 } else { others += usize::from(!is_null_word(text)) });
            values > 0 && others == 0
        };
        self.names_values(0, self.width) || (rows.len() >= 2 && (0..self.width).filter(has_values).count() >= 2)
    }

    /// Whether each field in quotes is one that Excel puts into them.
    fn needs_quotes(&self) -> bool {
        let fields = self.rows.iter().flat_map(|row| (0..row.width).map(|at| self.field(row, at)));
        let mut quoted = fields.filter(|(_, kind)| *kind == Kind::Quoted).peekable();
        let needs = |(text, _): (&[u8], Kind)| text.iter().any(|byte| matches!(byte, b',' | b'"' | b'\t' | b'\n'));
        self.consistent && quoted.peek().is_some() && quoted.all(needs)
    }

    /// Whether an unquoted field is `\N`.
    fn has_escaped_null(&self) -> bool {
        self.rows.iter().any(|row| (0..row.width).any(|at| matches!(self.field(row, at), (b"\\N", Kind::Plain | Kind::Null))))
    }

    /// Tabs with NULL written as `\N`, as databases do: the other texts have escapes too.
    fn has_escapes(&self) -> bool {
        let quoted = |row: &Row| (0..row.width).any(|at| self.field(row, at).1 == Kind::Quoted);
        self.syntax.delimiter == b'\t' && self.has_escaped_null() && !self.rows.iter().any(quoted)
    }
}

/// The dialect of a text; `usual` is what its name and the options say.
pub(super) fn detect(text: &[u8], whole: bool, usual: &Dialect, options: &Options, table: Option<&Table>) -> Dialect {
    let (skipped, hint) = excel_hint(text);
    let from = skip_lines(text, whole, options.skip.unwrap_or(skipped));
    let (line, all) = (1 + options.skip.unwrap_or(skipped), text.len() - from <= SAMPLE);
    let sample = &text[from..text.len().min(from + SAMPLE)];
    let over = whole && all;
    let mut usual = usual.clone();
    usual.syntax.delimiter = options.delimiter.or(hint).unwrap_or(usual.syntax.delimiter);
    let trial = |syntax: Syntax| Trial::new(sample, over, line, syntax, &usual);
    let first = trial(usual.syntax.clone());
    let keeps = first.consistent && table.map_or(usual.wary && first.width > 1, |table| first.suits(table));
    let mut best = first;
    if !keeps && (best.flawed || !best.rows.is_empty()) {
        best = search(best, sample, options, table, &trial);
    }
    let mut dialect = Dialect { wary: usual.wary && best.syntax == usual.syntax, ..usual.clone() };
    if dialect.wary && memchr::memmem::find(sample, b"\r\n").is_some() && memchr::memchr(b'\\', sample).is_none() {
        // Excel writes text with tabs so, which has quotes only where they are needed.
        let quoted = trial(Syntax { quote: Some(b'"'), escape: None, ..best.syntax.clone() }.with_nulls(&options.nulls));
        if quoted.width == best.width && quoted.needs_quotes() {
            (best, dialect.wary) = (quoted, false);
        }
    }
    dialect.syntax = best.syntax.clone();
    if usual.lines && !(best.consistent && best.width > 1) {
        dialect.syntax = lines(usual.syntax, options);
        return dialect;
    }
    if options.quote.is_none() && options.escape.is_none() && best.has_escapes() {
        let syntax = Syntax { quote: None, escape: Some(b'\\'), ..best.syntax.clone() }.with_nulls(&options.nulls);
        // Paths of Windows have backslashes that escape nothing.
        if !trial(syntax.clone()).flawed {
            dialect.syntax = syntax;
        }
    }
    // `\N` marks NULL even where other backslashes are literal.
    let is_open = !keeps && options.nulls.is_empty() && options.escape.is_none() && dialect.syntax.escape.is_none();
    if is_open && best.width > 1 && best.has_escaped_null() {
        dialect.syntax.nulls.push(b"\\N".to_vec());
    }
    if options.trim.is_none() && dialect.syntax.delimiter != b' ' && best.consistent {
        dialect.syntax.trim |= best.spacing() == Spacing::Layout;
    }
    if options.skip.is_none() {
        dialect.skip = skipped;
        if best.consistent && best.start > 0 {
            dialect.skip = best.rows[best.start].line - 1;
        }
    }
    dialect
}

/// The best of all likely ways to split a sample, starting with the usual one.
fn search(mut best: Trial, sample: &[u8], options: &Options, table: Option<&Table>, trial: &dyn Fn(Syntax) -> Trial) -> Trial {
    let usual = Syntax { any_escape: false, ..best.syntax.clone() };
    let syntaxes = syntaxes(sample, &usual, options);
    let is_declared =
        |syntax: &Syntax| options.escape.is_some() || (syntax.escape, syntax.delimiter) == (usual.escape, usual.delimiter);
    let candidate = |syntax: Syntax| {
        (syntax.escape.is_none() || is_declared(&syntax) || needs_escapes(&syntax, sample, options, trial)).then(|| trial(syntax))
    };
    best = choose(best, syntaxes.iter().cloned().filter_map(candidate), table);
    // Comments, or blanks in front of quotes, are what else can keep rows from looking like a table.
    let has = |mark: &[u8]| memchr::memmem::find(sample, mark).is_some();
    let comment = (options.comment.is_none() && has(b"#")).then_some(b'#');
    let trim = options.trim.is_none() && (has(b" \"") || has(b" '"));
    let plain = usual.inline_comments;
    for (comment, inline_comments, trim) in
        [(comment, plain, false), (usual.comment, plain, trim), (comment, comment.is_some(), false)]
    {
        let is_new = comment != usual.comment || inline_comments != plain || trim != usual.trim;
        if is_new && !(best.consistent && best.width > 1) {
            let again = |syntax: &Syntax| Syntax { comment, inline_comments, trim, ..syntax.clone() };
            let found = choose(trial(again(&usual)), syntaxes.iter().map(again).filter_map(candidate), table);
            // Where nothing fits, a text that begins with a comment has comments.
            let begins =
                !inline_comments && sample.starts_with(b"#") && comment == Some(b'#') && found.width >= best.width.max(2);
            best = if (found.consistent && found.width > 1) || begins { found } else { best };
        }
    }
    if !(best.consistent && best.width > 1) && options.delimiter.is_none() && options.trim.is_none() {
        best = spaced(best, &syntaxes, comment, trial, table);
    }
    best
}

/// Whether a sample cannot be split into rows unless backslashes are escapes. Otherwise they are literal, as in `C:\temp\new`.
fn needs_escapes(syntax: &Syntax, sample: &[u8], options: &Options, trial: &dyn Fn(Syntax) -> Trial) -> bool {
    let is_escaped = |byte: u8| memchr::memmem::find(sample, &[b'\\', byte]).is_some();
    let affects_splitting = match syntax.quote {
        Some(quote) => is_escaped(quote),
        None => [syntax.delimiter, b'\n', b'\r'].into_iter().any(is_escaped),
    };
    affects_splitting && {
        let quote = syntax.quote.or(options.quote.unwrap_or(Some(b'"')));
        let literal = trial(Syntax { quote, escape: None, ..syntax.clone() }.with_nulls(&options.nulls));
        !literal.consistent || literal.rows[literal.start..].iter().any(|row| row.width > literal.width)
    }
}

/// The syntax of lines that are a text each.
fn lines(usual: Syntax, options: &Options) -> Syntax {
    Syntax { delimiter: NO_DELIMITER, quote: options.quote.flatten(), comment: options.comment.flatten(), ..usual }
}

/// A text in which blanks set columns apart, if that is what it is: otherwise `lines`, which is what it was taken for.
fn spaced(
    lines: Trial,
    syntaxes: &[Syntax],
    comment: Option<u8>,
    trial: impl Fn(Syntax) -> Trial,
    table: Option<&Table>,
) -> Trial {
    let usual = syntaxes.iter().filter(|syntax| syntax.delimiter == lines.syntax.delimiter);
    let comments = std::iter::once(lines.syntax.comment).chain(comment.map(Some));
    let all = comments.flat_map(|comment| usual.clone().map(move |syntax| (comment, syntax)));
    let mut trials = all.map(|(comment, syntax)| trial(Syntax { delimiter: b' ', trim: true, comment, ..syntax.clone() }));
    trials.find(|found| found.is_spaced(&lines) && table.is_none_or(|table| found.suits(table))).unwrap_or(lines)
}

/// The best way to split a text: the one whose rows fit the table, are consistent and look like values. Where none is consistent, the one
/// whose delimiter is in most rows, so that the rows that do not fit are named.
fn choose(first: Trial, others: impl Iterator<Item = Trial>, table: Option<&Table>) -> Trial {
    let score = |trial: &Trial| {
        let suits = table.is_some_and(|table| trial.suits(table));
        let several = trial.width > 1 && trial.consistent;
        // Of nearly equal ones the earlier is kept.
        (several && suits, several, if several { trial.quality() } else { 0.0 })
    };
    let mut best = (score(&first), first);
    let mut common: Option<Trial> = None;
    for trial in others {
        let found = score(&trial);
        let (now, _) = &best;
        if (found.0, found.1) > (now.0, now.1) || ((found.0, found.1) == (now.0, now.1) && found.2 > now.2 + 1e-6) {
            best = (found, trial);
        } else if !trial.flawed && trial.is_common() && common.is_none() {
            common = Some(trial);
        }
    }
    match (best, common) {
        ((score, best), Some(common)) if !score.1 && (best.flawed || !best.is_common()) => common,
        ((_, best), _) => best,
    }
}

/// The likely ways to split a text, as far as the options leave them open.
fn syntaxes(sample: &[u8], usual: &Syntax, options: &Options) -> Vec<Syntax> {
    let has = |byte: u8| memchr::memchr(byte, sample).is_some();
    let mut delimiters = vec![usual.delimiter];
    if options.delimiter.is_none() {
        delimiters.extend(DELIMITERS.into_iter().filter(|byte| *byte != usual.delimiter && has(*byte)));
    }
    let mut quotes = vec![(usual.quote, usual.escape)];
    for (quote, escape) in
        [(Some(b'"'), None), (Some(b'"'), Some(b'\\')), (Some(b'\''), None), (Some(b'\''), Some(b'\\')), (None, Some(b'\\'))]
    {
        let said = options.quote.is_none_or(|said| said == quote) && options.escape.is_none_or(|said| said == escape);
        // Where backslashes escape nothing, CSV is the next guess.
        let is_there = (quote.is_none_or(has) && escape.is_none_or(has)) || (usual.escape.is_some() && escape.is_none());
        if said && is_there && !quotes.contains(&(quote, escape)) {
            quotes.push((quote, escape));
        }
    }
    let all = delimiters.iter().flat_map(|delimiter| quotes.iter().map(move |(quote, escape)| (*delimiter, *quote, *escape)));
    let syntax = |(delimiter, quote, escape)| Syntax { delimiter, quote, escape, ..usual.clone() }.with_nulls(&options.nulls);
    all.filter(|(delimiter, quote, _)| Some(*delimiter) != *quote && *delimiter != NO_DELIMITER).map(syntax).collect()
}

/// Excel's first line `sep=;`: how many lines that is, and the delimiter.
fn excel_hint(text: &[u8]) -> (u64, Option<u8>) {
    match text {
        [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', delimiter, b'\r' | b'\n', ..] => (1, Some(*delimiter)),
        _ => (0, None),
    }
}

/// Where the line begins that so many are in front of.
pub(super) fn skip_lines(text: &[u8], whole: bool, lines: u64) -> usize {
    let mut at = 0;
    for _ in 0..lines.min(text.len() as u64) {
        at += super::records::line_end(&text[at..], whole).unwrap_or(0);
    }
    at
}
