//! How the numbers of a file are written: which mark is the decimal point, and which one stands between thousands.

use arrow::datatypes::DataType;

use super::records::Records;
use super::types::{Class, Column, Sample, class};
use crate::options::Options;
use crate::values::Forms;

/// The decimal point, and the mark between thousands.
pub(super) type Marks = (u8, Option<char>);

const PLAIN: Marks = (b'.', None);
/// Points between thousands.
const POINTS: Marks = (b',', Some('.'));
/// The forms that are looked for.
pub(super) const FORMS: [Marks; 9] = [
    PLAIN,
    (b'.', Some(',')),
    (b',', None),
    POINTS,
    (b',', Some('\u{a0}')),
    (b',', Some('\u{202f}')),
    (b',', Some(' ')),
    (b'.', Some('\'')),
    (b'.', Some(' ')),
];

/// The bits of those with blanks between thousands.
pub(super) const BLANKS: u16 = 1 << 6 | 1 << 8;

impl Sample<'_> {
    /// The marks that fit all columns of numbers. The error names a number that can be read in two ways.
    pub(super) fn marks(&self, columns: &[Column], options: &Options) -> Result<Marks, String> {
        let has_numbers = |at: &usize| columns[*at].classes != 0 && columns[*at].numbers > 0 && !self.texts[*at];
        let numbers: Vec<usize> = (0..columns.len()).filter(has_numbers).collect();
        let common = numbers.iter().fold(u16::MAX, |common, at| common & columns[*at].numbers);
        let wanted = |marks: &Marks| {
            options.decimal.is_none_or(|decimal| decimal == marks.0) && options.thousands.is_none_or(|mark| mark == marks.1)
        };
        let fits = |(bit, marks): (usize, &Marks)| (common & 1 << bit > 0 && wanted(marks)).then_some(*marks);
        let fitting: Vec<Marks> = FORMS.iter().enumerate().filter_map(fits).collect();
        let of_class = |class: Class| -> Vec<usize> {
            numbers.iter().copied().filter(|at| columns[*at].classes & class as u16 > 0).collect()
        };
        let marked = of_class(Class::Text);
        let is_said = options.decimal.is_some() || options.thousands.is_some();
        let Some(first) = fitting.first().copied() else {
            let usual = if options.thousands == Some(Some('.')) { b',' } else { b'.' };
            return Ok((options.decimal.unwrap_or(usual), options.thousands.flatten()));
        };
        if marked.is_empty() {
            return if is_said || self.typed || self.typed_cells {
                Ok(first)
            } else {
                self.points(&of_class(Class::Float), first, &fitting)
            };
        }
        let other = fitting[1..].iter().find_map(|other| self.differing(&marked, first, *other));
        match other {
            Some(_) if !self.semicolons && self.are_grouped(&marked, b',') => Ok(first),
            Some((at, text)) => {
                let way_out = "specify --decimal , or --thousands ,";
                Err(format!(
                    "column '{}': '{text}' is ambiguous (decimal comma or thousands separator): {way_out}",
                    self.names[at]
                ))
            }
            None => Ok(first),
        }
    }

    /// The marks of a file in which points are all that numbers have beside digits: they are decimal points unless all numbers could have them
    /// between thousands, and more speaks for that.
    fn points(&self, pointed: &[usize], first: Marks, fitting: &[Marks]) -> Result<Marks, String> {
        let found = if fitting.contains(&POINTS) { self.differing(pointed, first, POINTS) } else { None };
        let Some((at, text)) = found else { return Ok(first) };
        let grouped = self.are_grouped(pointed, b'.');
        if grouped && self.semicolons {
            return Ok(POINTS);
        }
        if grouped || (self.semicolons && pointed.iter().any(|at| self.wholes[*at])) {
            let way_out = "specify --decimal . or --thousands .";
            return Err(format!(
                "column '{}': '{text}' is ambiguous (decimal point or thousands separator): {way_out}",
                self.names[at]
            ));
        }
        Ok(first)
    }

    /// The first number of some columns that is another one with other marks, and its column.
    fn differing(&self, columns: &[usize], one: Marks, other: Marks) -> Option<(usize, String)> {
        Some(self.example(columns, |text| differ(text, one, other))).filter(|(_, text)| !text.is_empty())
    }

    /// Whether a mark stands between thousands by the smaller numbers of a column, which do not have it: fractions are written with as many
    /// digits everywhere, or without zeros at their end.
    fn are_grouped(&self, columns: &[usize], mark: u8) -> bool {
        let is_small = |text: &[u8]| text.len() <= 3 && text != b"0" && text.iter().all(u8::is_ascii_digit);
        let is_round = |text: &[u8]| text.ends_with(b"0") && text.contains(&mark);
        let any = |at: usize, is: &dyn Fn(&[u8]) -> bool| self.fields(at).any(|(_, text)| is(text));
        columns.iter().any(|at| any(*at, &is_small) && any(*at, &is_round))
    }
}

/// Whether points may separate thousands in the records of a semicolon-separated file. `types` has the type of each field.
pub fn may_group_with_points(records: &Records, types: &[DataType]) -> bool {
    let (texts, wholes): (Vec<_>, Vec<_>) = types.iter().map(|ty| (!ty.is_numeric(), ty.is_integer())).unzip();
    let (width, names, options) = (types.len(), &vec![String::new(); types.len()], Options::default());
    let sample =
        Sample { records, width, names, texts: &texts, typed: false, typed_cells: false, semicolons: true, wholes: &wholes };
    !sample.types(&options).is_ok_and(|types| types.forms.thousands != Some('.'))
}

/// Whether a text is a number with these marks, without losing zeros in front.
pub(super) fn is_number(text: &[u8], (decimal, thousands): Marks) -> bool {
    let mut out = Vec::new();
    let plain = Forms { decimal, thousands, ..Forms::default() }.plain(text, &mut out);
    // A plus would be lost: the column decides whether it is a sign.
    let plain = plain.map(|plain| plain.strip_prefix(b"+").unwrap_or(plain));
    plain.is_some_and(|plain| matches!(class(plain), Class::Integer | Class::Float))
}

/// Whether a text is a number with both, and not the same one.
fn differ(text: &[u8], one: Marks, other: Marks) -> bool {
    let (mut first, mut second) = (Vec::new(), Vec::new());
    let form = |(decimal, thousands)| Forms { decimal, thousands, ..Forms::default() };
    let both = (form(one).plain(text, &mut first), form(other).plain(text, &mut second));
    matches!(both, (Some(first), Some(second)) if first != second)
}
