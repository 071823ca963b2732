//! The types of columns, and how their numbers and dates are written: the narrowest type that keeps all rows looked at as they are.

use stoa_plan::DataType;

use super::marks::{BLANKS, FORMS, is_number};
use super::records::{Kind, Records};
use crate::DateOrder;
use crate::options::Options;
use crate::values::{self, Forms, is_null_word, unsigned, without_currency};

/// Words that are NULL among texts if they alone are not in quotes, as R, MySQL and PostgreSQL write them.
const UNQUOTED_NULLS: [&[u8]; 3] = [b"NA", b"NULL", b"null"];
/// Digits of a DECIMAL, at most.
const DIGITS: u8 = 38;
/// Dates of one order lie together: those read in a wrong one are spread over at least so many times as many days.
const SPREAD: i32 = 8;

/// What a field can be, as one bit each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Boolean = 1,
    Integer = 2,
    Float = 4,
    Date = 8,
    Timestamp = 16,
    Text = 32,
    /// `t`, as PostgreSQL writes true.
    LetterT = 64,
    /// `f`
    LetterF = 128,
    /// A number with a fraction, of more digits than a DOUBLE has.
    Long = 256,
}

/// What the rows say.
#[derive(Debug, Default)]
pub(crate) struct Types {
    pub columns: Vec<DataType>,
    /// Whether no row has a value of the column.
    pub empty: Vec<bool>,
    /// The TIMESTAMP columns whose values all name their zone, which is UTC.
    pub instants: Vec<usize>,
    pub forms: Forms,
    /// Words for NULL beside the usual ones.
    pub nulls: Vec<String>,
    /// What people should know.
    pub notes: Vec<Note>,
}

impl Types {
    /// The columns with TIMESTAMPTZ as the type of the instants.
    pub fn with_instants(&self, mut columns: Vec<(String, Option<DataType>)>) -> Vec<(String, Option<DataType>)> {
        for (_, (_, ty)) in columns.iter_mut().enumerate().filter(|(at, _)| self.instants.contains(at)) {
            *ty = ty.map(|ty| if ty == DataType::Timestamp { DataType::Instant } else { ty });
        }
        columns
    }
}

/// What people should know of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// Why a column is TEXT although nearly all of its fields are something else.
    Text(String),
    /// How the file ends: rows without values, or a total.
    Ending(String),
    /// Rows of the file that are not read.
    Skipped(String),
}

impl std::fmt::Display for Note {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Note::Text(note) | Note::Ending(note) | Note::Skipped(note)) = self;
        f.write_str(note)
    }
}

/// Rows whose columns are looked at.
pub(crate) struct Sample<'a> {
    pub records: &'a Records,
    /// Fields of a record.
    pub width: usize,
    pub names: &'a [String],
    /// Columns whose values are to be texts.
    pub texts: &'a [bool],
    /// What is in quotes is no number, whatever it looks like, as in JSON.
    pub typed: bool,
    /// Quoted fields are the text cells of a workbook. They can be dates, NULL markers, or canonical numbers among numeric cells.
    pub typed_cells: bool,
    /// Semicolons are between the fields, as programs write them where numbers have decimal commas.
    pub semicolons: bool,
    /// Columns whose values may be integers only.
    pub wholes: &'a [bool],
}

/// What is known of a column.
#[derive(Clone, Debug, Default)]
pub(super) struct Column {
    /// Classes of its fields.
    pub classes: u16,
    /// Fields that are neither empty nor a word for NULL, and those of them that are texts.
    fields: usize,
    odd: usize,
    /// The first text.
    first_odd: Option<usize>,
    /// It has `\N`.
    escaped_null: bool,
    /// By [`FORMS`]: whether all fields are numbers in that form.
    pub numbers: u16,
    /// The orders in which all fields are dates, and whether one has a time.
    dates: Vec<DateOrder>,
    timed: bool,
}

impl<'a> Sample<'a> {
    /// The fields of a column that have a value, with their rows.
    pub(super) fn fields(&self, at: usize) -> impl Iterator<Item = (usize, &'a [u8])> + use<'a> {
        let (records, width) = (self.records, self.width);
        let fields = (0..records.rows()).map(move |row| (row, records.field(row * width + at)));
        fields.filter(|(_, (text, kind))| *kind != Kind::Null && !text.is_empty()).map(|(row, (text, _))| (row, text))
    }

    /// Finds out types and forms. The error names what can be read in two ways.
    pub fn types(&self, options: &Options) -> Result<Types, String> {
        let columns: Vec<Column> = (0..self.width).map(|at| self.column(at, options)).collect();
        let mut found = Types { forms: self.forms(&columns, options)?, ..Types::default() };
        for (at, column) in columns.iter().enumerate() {
            let ty = self.type_of(at, column, found.forms);
            if ty == DataType::Utf8 && !self.texts[at] {
                found.notes.extend(self.note(at, column).or_else(|| self.unit_note(at)).map(Note::Text));
            }
            let has_zone = |text: &[u8]| values::timestamp(text, found.forms.dates).is_some_and(|clock| clock.offset.is_some());
            if ty == DataType::Timestamp && self.values(at).all(has_zone) {
                found.instants.push(at);
            }
            found.columns.push(ty);
            found.empty.push(column.fields == 0);
        }
        if options.nulls.is_empty() && !self.typed {
            let is_text = |at: usize| self.texts[at] || found.columns[at] == DataType::Utf8;
            // Nobody means the text `\N`, where it is a NULL in another column.
            let escaped = columns.iter().enumerate().any(|(at, column)| column.escaped_null && !is_text(at));
            let unquoted = UNQUOTED_NULLS.into_iter().filter(|word| self.is_unquoted_null(word, is_text));
            let nulls = escaped.then_some(&b"\\N"[..]).into_iter().chain(unquoted);
            found.nulls = nulls.map(|word| String::from_utf8_lossy(word).into_owned()).collect();
        }
        Ok(found)
    }

    /// Whether a word is in columns of texts, whose other fields are all in quotes.
    fn is_unquoted_null(&self, word: &[u8], is_text: impl Fn(usize) -> bool) -> bool {
        let mut found = false;
        for at in (0..self.width).filter(|at| is_text(*at)) {
            let (mut here, mut plain, mut quoted) = (false, false, false);
            for (row, text) in self.fields(at) {
                match self.records.field(row * self.width + at).1 {
                    Kind::Plain if text == word => here = true,
                    // Quotes that are not needed are around all texts.
                    Kind::Quoted => quoted |= text.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b' '),
                    _ => plain = true,
                }
            }
            if here && (plain || !quoted) {
                return false;
            }
            found |= here;
        }
        found
    }

    /// What may be wrong with the last rows of a file: totals, or rows of nothing but delimiters as spreadsheets leave them.
    pub fn ending(&self) -> Option<String> {
        const TOTALS: [&str; 8] = ["total", "totals", "sum", "grand total", "subtotal", "summe", "gesamt", "totale"];
        let value = |row: &usize| {
            (0..self.width).find_map(|at| Some(self.records.field(row * self.width + at)).filter(|(text, _)| !text.is_empty()))
        };
        let empty = (0..self.records.rows()).rev().take_while(|row| value(row).is_none()).count();
        let last = self.records.rows().checked_sub(empty + 1)?;
        if empty > 0 && self.width > 1 {
            return Some(format!("all rows from line {} onward are empty", self.records.line(last + 1)));
        }
        let first = String::from_utf8_lossy(value(&last)?.0).trim_end_matches(':').to_lowercase();
        TOTALS.contains(&first.as_str()).then(|| format!("line {} looks like a totals row: '{first}'", self.records.line(last)))
    }

    fn column(&self, at: usize, options: &Options) -> Column {
        let mut column = Column { numbers: (1 << FORMS.len()) - 1, dates: DateOrder::READ.to_vec(), ..Column::default() };
        let is_null = |text: &[u8]| options.nulls.is_empty() && !self.typed && is_null_word(text.trim_ascii());
        let is_plain = |row: usize| self.records.field(row * self.width + at).1 == Kind::Plain;
        let has_numeric_cells = self.typed_cells && self.fields(at).any(|(row, text)| is_plain(row) && !is_null(text));
        for (row, text) in self.fields(at) {
            if is_null(text) {
                column.escaped_null |= text == b"\\N";
                continue;
            }
            let keeps_type = self.typed || (self.typed_cells && !(has_numeric_cells && is_canonical_number(text)));
            let class = if keeps_type { self.typed_class(row, at, text) } else { class(text) };
            column.classes |= class as u16;
            column.fields += 1;
            if class == Class::Text {
                column.odd += 1;
                column.first_odd.get_or_insert(row);
            }
        }
        if self.typed {
            column.dates.clear();
            column.numbers = if column.classes & Class::Text as u16 > 0 { 0 } else { column.numbers };
            return column;
        }
        if self.typed_cells && column.odd > 0 {
            column.numbers = 0;
        }
        if column.classes & Class::Text as u16 == 0 {
            // A decimal point rules out other forms.
            if column.classes & Class::Float as u16 == 0 {
                return column;
            }
            column.dates.clear();
        }
        let mut signed = false;
        for (_, text) in self.fields(at).filter(|(_, text)| !is_null(text)) {
            signed |= unsigned(text).is_none();
            let form = |(bit, form): (usize, &(u8, Option<char>))| u16::from(is_number(text, *form)) << bit;
            column.numbers &= FORMS.iter().enumerate().map(form).sum::<u16>();
            if !column.dates.is_empty() {
                let dated = values::orders(text);
                column.dates.retain(|order| dated.orders.contains(order));
                column.timed |= dated.timed;
            }
            if column.numbers == 0 && column.dates.is_empty() {
                break;
            }
        }
        // `(1)`, `(2)` are numbers of a list, unless others are without parentheses, and `+49` is a code, unless others have a minus.
        let begins = |sign: u8| self.fields(at).any(|(_, text)| text.first() == Some(&sign));
        let is_number = signed && (column.numbers == 0 || !begins(b'+') || begins(b'-'));
        column.numbers = if is_number { column.numbers } else { 0 };
        // So are `555 123` and `444 987`, which are all of one length.
        let mut lengths = self.values(at).map(<[u8]>::len);
        let length = lengths.next();
        let has_point = || self.values(at).any(|text| text.iter().any(|byte| matches!(byte, b'.' | b',')));
        if column.numbers & BLANKS > 0 && lengths.all(|other| Some(other) == length) && !has_point() {
            column.numbers &= !BLANKS;
        }
        column
    }

    /// What a field of JSON is: in quotes a date, a time or a text.
    fn typed_class(&self, row: usize, at: usize, text: &[u8]) -> Class {
        match (self.records.field(row * self.width + at).1, class(text)) {
            (Kind::Quoted, class @ (Class::Date | Class::Timestamp)) => class,
            (Kind::Quoted, _) | (_, Class::LetterT | Class::LetterF) => Class::Text,
            (_, class) => class,
        }
    }

    /// The form of numbers and dates that fits most columns.
    fn forms(&self, columns: &[Column], options: &Options) -> Result<Forms, String> {
        let null_words = options.nulls.is_empty() && !self.typed;
        let mut forms = Forms { dates: options.dates, null_words, ..Forms::default() };
        let is_odd = |at: &usize| columns[*at].classes & Class::Text as u16 > 0 && !self.texts[*at];
        (forms.decimal, forms.thousands) = self.marks(columns, options)?;
        let dates: Vec<usize> = (0..columns.len()).filter(is_odd).filter(|at| !columns[*at].dates.is_empty()).collect();
        if options.dates.is_none() && !dates.is_empty() {
            forms.dates = self.order(columns, &dates)?;
        }
        Ok(forms)
    }

    /// The order of day, month and year in some columns.
    fn order(&self, columns: &[Column], dates: &[usize]) -> Result<Option<DateOrder>, String> {
        let fits = |order: &DateOrder| dates.iter().all(|at| columns[*at].dates.contains(order));
        let mut orders: Vec<DateOrder> = DateOrder::READ.into_iter().filter(fits).collect();
        let day = |text: &[u8], order: &DateOrder| values::date(text, Some(*order));
        if orders.len() > 1 && orders[0] == DateOrder::YearFirst {
            // Years of two digits: in the right order the dates are near each other.
            let days = |order: &DateOrder| {
                let days = dates.iter().flat_map(|at| self.fields(*at)).filter_map(|(_, text)| day(text, order));
                let (first, last) = days.fold((i32::MAX, i32::MIN), |(first, last), day| (first.min(day), last.max(day)));
                last.saturating_sub(first).saturating_add(1)
            };
            let (year_first, others) = (days(&orders[0]), orders[1..].iter().map(days).min().unwrap_or(i32::MAX));
            if others.saturating_mul(SPREAD) < year_first {
                orders.remove(0);
            } else if year_first.saturating_mul(SPREAD) < others {
                orders.truncate(1);
            }
        }
        let differs = |text: &[u8]| orders.iter().any(|order| day(text, order) != day(text, &orders[0]));
        let (at, text) = self.example(dates, differs);
        if text.is_empty() {
            return Ok(orders.first().copied());
        }
        let first = |order: &DateOrder| match order {
            DateOrder::DayFirst => "the day",
            DateOrder::MonthFirst => "the month",
            DateOrder::YearFirst | DateOrder::Text => "the year",
        };
        // The usual orders come first in the message.
        let orders: Vec<&DateOrder> = orders
            .iter()
            .filter(|order| **order != DateOrder::YearFirst)
            .chain(orders.iter().filter(|order| **order == DateOrder::YearFirst))
            .collect();
        let which: Vec<&str> = orders.iter().map(|order| first(order)).collect();
        let ways: Vec<String> = orders.iter().map(|order| format!("--date-format {}", order.name())).collect();
        let (which, ways) = (which.join(" or "), ways.join(" or "));
        let way_out = format!("specify {ways}, or --date-format text to load strings");
        Err(format!("column '{}': date '{text}' is ambiguous ({which} first): {way_out}", self.names[at]))
    }

    /// The first field of some columns that is so, and its column.
    pub(super) fn example(&self, columns: &[usize], is: impl Fn(&[u8]) -> bool) -> (usize, String) {
        let mut fields = columns.iter().flat_map(|at| self.fields(*at).map(|(_, text)| (*at, text)));
        let (at, text) = fields.find(|(_, text)| is(text)).unwrap_or_default();
        (at, String::from_utf8_lossy(text).into_owned())
    }

    fn type_of(&self, at: usize, column: &Column, forms: Forms) -> DataType {
        const INTEGER_OR_FLOAT: u16 = Class::Integer as u16 | Class::Float as u16;
        const DATE_OR_TIMESTAMP: u16 = Class::Date as u16 | Class::Timestamp as u16;
        const LETTERS: u16 = Class::LetterT as u16 | Class::LetterF as u16;
        let bit = FORMS.iter().position(|form| *form == (forms.decimal, forms.thousands)).unwrap_or(0);
        match column.classes {
            1 | LETTERS => DataType::Bool,
            2 => DataType::Int64,
            4 | INTEGER_OR_FLOAT if column.numbers & 1 << bit > 0 => self.number(at, forms),
            classes if classes & Class::Long as u16 > 0 && classes & !(INTEGER_OR_FLOAT | Class::Long as u16) == 0 => {
                self.decimal(at)
            }
            8 => DataType::Date,
            16 | DATE_OR_TIMESTAMP => DataType::Timestamp,
            0 => DataType::Utf8,
            _ if column.classes & Class::Text as u16 == 0 => DataType::Utf8,
            _ if column.numbers & 1 << bit > 0 => self.number(at, forms),
            _ if forms.dates.is_some_and(|order| column.dates.contains(&order)) => {
                if column.timed {
                    DataType::Timestamp
                } else {
                    DataType::Date
                }
            }
            _ => DataType::Utf8,
        }
    }

    /// The fields of a column of numbers that are not NULL.
    fn values(&self, at: usize) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.fields(at).map(|(_, text)| text).filter(|text| !is_null_word(text.trim_ascii()))
    }

    /// The type of numbers in this form.
    fn number(&self, at: usize, forms: Forms) -> DataType {
        let is_fraction =
            |text: &[u8]| text.iter().any(|byte| *byte == forms.decimal || matches!(byte, b'e' | b'E' | b'n' | b'N'));
        if self.values(at).any(is_fraction) { DataType::Float64 } else { DataType::Int64 }
    }

    /// The type that keeps all digits of plain numbers.
    fn decimal(&self, at: usize) -> DataType {
        let (mut whole, mut behind) = (0, 0);
        for text in self.values(at) {
            let digits = text.strip_prefix(b"-").unwrap_or(text);
            let point = memchr::memchr(b'.', digits).unwrap_or(digits.len());
            whole = whole.max(point);
            behind = behind.max((digits.len() - point).saturating_sub(1));
            if memchr::memchr2(b'e', b'E', digits).is_some() {
                return DataType::Utf8;
            }
        }
        match i8::try_from(behind) {
            Ok(scale) if whole + behind <= usize::from(DIGITS) => DataType::Decimal { precision: DIGITS, scale },
            _ => DataType::Utf8,
        }
    }

    /// Why a column of amounts or percentages is text.
    fn unit_note(&self, at: usize) -> Option<String> {
        let mut example = None;
        for text in self.values(at) {
            let amount = without_currency(text);
            let number = amount.as_deref().or_else(|| text.strip_suffix(b"%"));
            if !FORMS.iter().any(|form| is_number(number.unwrap_or(text), *form)) {
                return None;
            }
            example = example.or(number.map(|_| (text, amount.is_some())));
        }
        let (text, is_amount) = example?;
        let unit = if is_amount { "a currency symbol, which can be loaded into a DECIMAL column" } else { "a percent sign" };
        let (name, text) = (&self.names[at], String::from_utf8_lossy(text));
        Some(format!("column '{name}' is TEXT because of '{text}': its fields are numbers with {unit}"))
    }

    /// Why a column is text although nearly all of its fields are something else: a total, a unit or a mistake.
    fn note(&self, at: usize, column: &Column) -> Option<String> {
        let row = column.first_odd.filter(|_| column.fields >= 4 && column.odd * 4 <= column.fields)?;
        let (text, _) = self.records.field(row * self.width + at);
        let line = match self.records.line(row) {
            0 => String::new(),
            line => format!(", line {line}"),
        };
        let text = String::from_utf8_lossy(text);
        (!values::is_code(text.as_bytes())).then(|| {
            let others = column.fields - column.odd;
            format!("column '{}' is TEXT because of '{text}'{line}: {others} other fields are numbers or dates", self.names[at])
        })
    }
}

/// Whether a text is something else than a word: a number in any form, a date, a truth value.
pub(super) fn is_typed(text: &[u8]) -> bool {
    // `t` and `f` are names more often than values.
    !matches!(class(text), Class::Text | Class::LetterT | Class::LetterF)
        || FORMS.iter().any(|form| is_number(text, *form))
        || !values::orders(text).orders.is_empty()
}

/// Whether a text is exactly how its number is printed, so that converting it loses nothing: `1.1`, but not `1.10`.
pub(super) fn is_canonical_number(text: &[u8]) -> bool {
    values::float::<f64>(text, |value| value.is_infinite()).is_some_and(|value| value.to_string().as_bytes() == text)
}

/// Whether a text is a year of our times, which may be the name of a column too.
pub(super) fn is_year(text: &[u8]) -> bool {
    let text = text.trim_ascii();
    text.len() == 4 && text.iter().all(u8::is_ascii_digit) && matches!(text, [b'1', b'9', ..] | [b'2', b'0', ..])
}

pub(super) fn class(text: &[u8]) -> Class {
    if text.eq_ignore_ascii_case(b"true") || text.eq_ignore_ascii_case(b"false") {
        return Class::Boolean;
    }
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    match digits.first() {
        Some(b'0'..=b'9' | b'.') => {}
        // A sign would be lost with a plus, and blanks would be.
        _ if matches!(text, b"NaN" | b"nan" | b"NAN" | b"inf" | b"-inf" | b"Infinity" | b"-Infinity") => return Class::Float,
        _ if text == b"t" => return Class::LetterT,
        _ if text == b"f" => return Class::LetterF,
        _ => return Class::Text,
    }
    if values::is_code(text) || has_short_exponent(digits) {
        // A code, which is no number, or a year of a date.
        return time(text);
    }
    if digits.iter().all(u8::is_ascii_digit) {
        return if values::integer::<i64>(text).is_some() { Class::Integer } else { Class::Text };
    }
    if digits.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
        && let Some(value) = values::float::<f64>(text, |value| value.is_infinite())
    {
        return if values::keeps_digits(text, value) { Class::Float } else { Class::Long };
    }
    time(text)
}

/// Whether digits have an `E` among them, as codes do: programs write `1.2e5` and `12e-5`.
fn has_short_exponent(digits: &[u8]) -> bool {
    let mut parts = digits.split(|byte| matches!(byte, b'e' | b'E'));
    let (before, behind) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let are_digits = |part: &[u8]| !part.is_empty() && part.iter().all(u8::is_ascii_digit);
    before.len() > 1 && are_digits(before) && are_digits(behind)
}

/// `YYYY-MM-DD`, with a time of UTC or of no zone, or a text.
fn time(text: &[u8]) -> Class {
    if !matches!(text, [_, _, _, _, b'-', _, _, b'-', ..]) {
        return Class::Text;
    }
    match text.len() {
        10 if values::date(text, None).is_some() => Class::Date,
        // The offset of another zone would be lost.
        16.. if values::timestamp(text, None).is_some_and(|clock| !clock.zoned) => Class::Timestamp,
        _ => Class::Text,
    }
}
