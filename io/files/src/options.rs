//! What is said about a file, by options that have the same names on the command line and in SQL.

use encoding_rs::Encoding;

use crate::Cancel;

/// The delimiter of lines that are one field each: no text has this byte.
pub(crate) const NO_DELIMITER: u8 = 0xff;

/// What is known of a file before it is read; the rest is found out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The format, whatever the file begins with.
    pub format: Option<Format>,
    /// Between two fields.
    pub delimiter: Option<u8>,
    /// Encloses fields; `Some(None)`: nothing does.
    pub quote: Option<Option<u8>>,
    /// Makes text of a quote or of itself.
    pub escape: Option<Option<u8>>,
    /// Fields that are NULL if they are not in quotes.
    pub nulls: Vec<String>,
    /// Whether the first line names the columns.
    pub header: Option<bool>,
    /// Lines in front of the header or the first row.
    pub skip: Option<u64>,
    /// Lines that begin with it are none.
    pub comment: Option<Option<u8>>,
    /// Comments also follow the last field of a row.
    pub inline_comments: bool,
    /// Whether blanks around fields are left out.
    pub trim: Option<bool>,
    /// The sheet of a workbook.
    pub sheet: Option<String>,
    /// How characters are written.
    pub encoding: Option<&'static Encoding>,
    /// The decimal point.
    pub decimal: Option<u8>,
    /// Between groups of three digits.
    pub thousands: Option<Option<char>>,
    /// The order of day, month and year.
    pub dates: Option<DateOrder>,
    /// Rows may have fewer fields than there are columns: the others are NULL.
    pub null_padding: bool,
    /// Fields are as MySQL writes them: binary and BIT values are raw bytes, and escapes apply inside and outside quotes.
    pub mysql_fields: bool,
    /// In unquoted fields with escapes, a carriage return is data and does not end the line.
    pub keep_cr: bool,
    /// Rows that may be left out because they do not fit.
    pub skip_bad_rows: u64,
    /// The types are those of all rows, for which files are read twice.
    pub all_rows: bool,
    /// Whether several files have the columns of all; otherwise those of the first one.
    pub union_by_name: Option<bool>,
    /// Whether folders called `key=value` are columns.
    pub hive_partitioning: Option<bool>,
    /// The name of each row's file is a column.
    pub filename: bool,
    /// Columns of which each value gets a folder, of files that are written.
    pub partition_by: Vec<String>,
    /// Bytes after which another file begins.
    pub file_size: Option<u64>,
    /// How files are compressed that are written; otherwise as their names say.
    pub compression: Option<Compression>,
    /// Stops reading when the statement is cancelled.
    pub cancel: Cancel,
}

/// How a file is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Not at all.
    None,
    /// gzip
    Gzip,
    /// Zstandard
    Zstd,
    /// Snappy, within Parquet only.
    Snappy,
}

/// The formats of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Delimited text with quotes.
    Csv,
    /// Delimited text with escapes.
    Tsv,
    /// JSON: an array of objects, or objects one after the other.
    Json,
    /// The same; it is written with one object a line.
    JsonLines,
    /// Parquet.
    Parquet,
    /// Arrow IPC: a file or a stream.
    Arrow,
}

/// The order of day, month and year in dates other than `YYYY-MM-DD`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// 31/01/2024
    DayFirst,
    /// 01/31/2024
    MonthFirst,
    /// 2024/01/31
    YearFirst,
    /// Such dates stay texts.
    Text,
}

impl DateOrder {
    /// The orders in which dates can be read.
    pub(crate) const READ: [DateOrder; 3] = [DateOrder::YearFirst, DateOrder::DayFirst, DateOrder::MonthFirst];

    pub(crate) fn name(self) -> &'static str {
        match self {
            DateOrder::DayFirst => "dmy",
            DateOrder::MonthFirst => "mdy",
            DateOrder::YearFirst => "ymd",
            DateOrder::Text => "text",
        }
    }
}

/// One character of ASCII.
fn character(text: &str) -> Option<u8> {
    match text.as_bytes() {
        b"\\t" | b"tab" => Some(b'\t'),
        // As this is printed.
        [b'\\', b'x' | b'u', digits @ ..] if digits.len() >= 2 => {
            let code = u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
            (code.is_ascii() && !matches!(code, b'\n' | b'\r' | 0)).then_some(code)
        }
        [byte] if byte.is_ascii() && !matches!(byte, b'\n' | b'\r') => Some(*byte),
        _ => None,
    }
}

fn punctuation(text: &str) -> Option<Option<u8>> {
    match text.as_bytes() {
        b"" | b"none" => Some(None),
        [byte] if byte.is_ascii_punctuation() => Some(Some(*byte)),
        _ => None,
    }
}

fn truth(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "" | "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// The order of the first day, month and year of a pattern, be it `dmy`, `%d/%m/%Y` or `DD.MM.YYYY`.
fn order(text: &str) -> Option<DateOrder> {
    let text = text.to_ascii_lowercase();
    if text == "text" || text == "none" {
        return Some(DateOrder::Text);
    }
    let [day, month, year] = ['d', 'm', 'y'].map(|letter| text.find(letter));
    match (day?, month?, year?) {
        (day, month, year) if day < month && month < year => Some(DateOrder::DayFirst),
        (day, month, year) if month < day && day < year => Some(DateOrder::MonthFirst),
        (day, month, year) if year < month && month < day => Some(DateOrder::YearFirst),
        _ => None,
    }
}

/// A number of bytes: `1000000`, `100MB`, `64 MiB`.
fn bytes(text: &str) -> Option<u64> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let factor = match text[digits..].trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "kb" | "k" => 1000,
        "mb" | "m" => 1_000_000,
        "gb" | "g" => 1_000_000_000,
        "kib" => 1 << 10,
        "mib" => 1 << 20,
        "gib" => 1 << 30,
        _ => return None,
    };
    text[..digits].parse::<u64>().ok()?.checked_mul(factor).filter(|size| *size > 0)
}

impl Options {
    /// The names of the options, which [`Options::set`] takes.
    pub const NAMES: [&str; 26] = [
        "format",
        "delimiter",
        "quote",
        "escape",
        "null",
        "header",
        "skip",
        "comment",
        "inline_comments",
        "trim",
        "sheet",
        "encoding",
        "decimal",
        "thousands",
        "date_format",
        "null_padding",
        "mysql_fields",
        "keep_cr",
        "skip_bad_rows",
        "all_rows",
        "union_by_name",
        "hive_partitioning",
        "filename",
        "partition_by",
        "file_size",
        "compression",
    ];

    /// Sets an option by its name, in which `-` is as good as `_`.
    ///
    /// # Errors
    /// If there is none of this name, or the value is none of its.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let name = name.to_ascii_lowercase().replace('-', "_");
        let wrong = |expected: &str| format!("invalid value '{value}' for {name}: expected {expected}");
        match name.as_str() {
            "format" => self.format = Some(Format::named(value).ok_or_else(|| wrong("csv, tsv, json, jsonl, parquet or arrow"))?),
            "delimiter" | "delim" | "sep" | "separator" => {
                let read = if value == "none" { Some(NO_DELIMITER) } else { character(value).filter(|byte| *byte != b'"') };
                self.delimiter =
                    Some(read.ok_or_else(|| format!("invalid delimiter '{value}': expected one ASCII character or \\t"))?);
            }
            "quote" => {
                let what = || format!("invalid quote character '{value}': expected one ASCII punctuation character, or none");
                self.quote = Some(punctuation(value).ok_or_else(what)?);
            }
            "escape" => {
                let what = || format!("invalid escape character '{value}': expected one ASCII punctuation character");
                self.escape = Some(punctuation(value).ok_or_else(what)?);
            }
            "null" | "nullstr" => self.nulls.push(value.to_owned()),
            "header" => self.header = Some(truth(value).ok_or_else(|| wrong("true or false"))?),
            "inline_comments" => self.inline_comments = truth(value).ok_or_else(|| wrong("true or false"))?,
            "trim" => self.trim = Some(truth(value).ok_or_else(|| wrong("true or false"))?),
            "skip" => self.skip = Some(value.parse().map_err(|_| wrong("a number of lines"))?),
            "comment" => {
                self.comment = Some(punctuation(value).ok_or_else(|| wrong("one ASCII punctuation character, or none"))?);
            }
            "encoding" => {
                let known = Encoding::for_label(value.as_bytes());
                self.encoding = Some(known.ok_or_else(|| wrong("a name like utf-8, utf-16le, windows-1252 or shift_jis"))?);
            }
            "decimal" | "decimal_separator" => {
                let read = matches!(value, "." | ",").then(|| value.as_bytes()[0]);
                self.decimal = Some(read.ok_or_else(|| wrong("'.' or ','"))?);
            }
            "thousands" => {
                let mut characters = value.chars();
                self.thousands = Some(match (value, characters.next(), characters.next()) {
                    ("" | "none", ..) => None,
                    ("space", ..) => Some(' '),
                    (_, Some(mark), None) if !mark.is_alphanumeric() => Some(mark),
                    _ => return Err(wrong("one character, or none")),
                });
            }
            "date_format" | "dateformat" => {
                self.dates = Some(order(value).ok_or_else(|| wrong("dmy, mdy, ymd, a pattern like DD/MM/YYYY, or text"))?);
            }
            "mysql_fields" => self.mysql_fields = truth(value).ok_or_else(|| wrong("true or false"))?,
            "keep_cr" => self.keep_cr = truth(value).ok_or_else(|| wrong("true or false"))?,
            "null_padding" => self.null_padding = truth(value).ok_or_else(|| wrong("true or false"))?,
            "skip_bad_rows" => self.skip_bad_rows = value.parse().map_err(|_| wrong("a number of rows"))?,
            _ => return self.set_of_files(&name, value),
        }
        Ok(())
    }

    /// Options about several files, and files that are written.
    fn set_of_files(&mut self, name: &str, value: &str) -> Result<(), String> {
        let wrong = |expected: &str| format!("invalid value '{value}' for {name}: expected {expected}");
        let yes = || truth(value).ok_or_else(|| wrong("true or false"));
        match name {
            "sheet" => self.sheet = Some(value.to_owned()),
            "all_rows" => self.all_rows = yes()?,
            "union_by_name" => self.union_by_name = Some(yes()?),
            "hive_partitioning" => self.hive_partitioning = Some(yes()?),
            "filename" => self.filename = yes()?,
            "partition_by" => self.partition_by.push(value.to_owned()),
            "file_size" | "file_size_bytes" => {
                self.file_size = Some(bytes(value).ok_or_else(|| wrong("a number of bytes like 100MB"))?);
            }
            "compression" | "codec" => {
                self.compression = Some(match value.to_ascii_lowercase().as_str() {
                    "none" | "uncompressed" => Compression::None,
                    "gzip" | "gz" => Compression::Gzip,
                    "zstd" | "zst" => Compression::Zstd,
                    "snappy" => Compression::Snappy,
                    _ => return Err(wrong("none, gzip, zstd or snappy")),
                });
            }
            _ => return Err(format!("unknown option '{name}': valid options are {}", Self::NAMES.join(", "))),
        }
        Ok(())
    }

    /// The options of a file that is read.
    ///
    /// # Errors
    /// If one is for files that are written.
    pub fn for_reading(self) -> Result<Options, String> {
        let written = [
            ("partition_by", !self.partition_by.is_empty()),
            ("file_size", self.file_size.is_some()),
            ("compression", self.compression.is_some()),
        ];
        match written.iter().find(|(_, given)| *given) {
            Some(("compression", _)) | None => Ok(self),
            Some((name, _)) => Err(format!("option {name} is only valid for COPY ... TO")),
        }
    }

    /// Options by their names and values.
    ///
    /// # Errors
    /// As [`Options::set`].
    pub fn named(given: &[(String, String)]) -> Result<Options, String> {
        let mut options = Options::default();
        given.iter().try_for_each(|(name, value)| options.set(name, value))?;
        Ok(options)
    }

    /// The options of files that are a table of a query, by their names and values.
    ///
    /// # Errors
    /// As [`Options::set`] and [`Options::for_reading`].
    pub fn of_table(given: &[(String, String)]) -> Result<Options, String> {
        let mut options = Options::named(given)?;
        // A function for a format is a hint: what the file holds decides between the kinds of text.
        options.format = options.format.filter(|format| !matches!(format, Format::Csv | Format::Json));
        options.for_reading()
    }

    /// The form of numbers and dates that these options have beyond others, as names and values of options.
    pub(crate) fn forms_beyond(&self, others: &Options) -> Vec<(String, String)> {
        let thousands = |mark: Option<char>| mark.map_or("none".to_owned(), String::from);
        let forms = [
            ("decimal", self.decimal.filter(|_| others.decimal.is_none()).map(|mark| char::from(mark).to_string())),
            ("thousands", self.thousands.filter(|_| others.thousands.is_none()).map(thousands)),
            ("date_format", self.dates.filter(|_| others.dates.is_none()).map(|order| order.name().to_owned())),
        ];
        forms.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }

    /// Checks one value of an option.
    ///
    /// # Errors
    /// As [`Options::set`].
    pub fn check(name: &str, value: &str) -> Result<String, String> {
        Options::default().set(name, value).map(|()| value.to_owned())
    }

    /// The same for the cells of a workbook as text: only what they mean is open.
    pub(crate) fn for_cells(&self) -> Options {
        let comment = Some(self.comment.flatten());
        Options { delimiter: Some(b','), quote: Some(Some(b'"')), escape: Some(None), comment, ..self.clone() }
    }

    /// The same for the rows of a drawn table, which has these words for NULL.
    pub(crate) fn for_drawn(&self, nulls: &[&str]) -> Options {
        let nulls =
            if self.nulls.is_empty() { nulls.iter().map(|null| (*null).to_owned()).collect() } else { self.nulls.clone() };
        Options { delimiter: Some(b'|'), quote: Some(None), escape: Some(None), trim: Some(true), nulls, ..self.clone() }
    }

    /// Whether the options are of delimited text, whatever the text looks like.
    pub(crate) fn is_delimited(&self) -> bool {
        matches!(self.format, Some(Format::Csv | Format::Tsv)) || self.delimiter.is_some()
    }
}

impl Format {
    /// The format that a name or the end of a file's name stands for.
    #[must_use]
    pub fn named(name: &str) -> Option<Format> {
        Some(match name.to_ascii_lowercase().as_str() {
            "csv" => Format::Csv,
            "tsv" | "tab" | "text" => Format::Tsv,
            "json" => Format::Json,
            "jsonl" | "ndjson" => Format::JsonLines,
            "parquet" => Format::Parquet,
            "arrow" | "ipc" | "feather" | "arrows" => Format::Arrow,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_formats_are_taken_as_people_write_them() {
        for (text, expected) in [
            ("dmy", DateOrder::DayFirst),
            ("%d/%m/%Y", DateOrder::DayFirst),
            ("MM/DD/YYYY HH24:MI", DateOrder::MonthFirst),
            ("yyyy.mm.dd", DateOrder::YearFirst),
            ("DD-Mon-YY", DateOrder::DayFirst),
            ("text", DateOrder::Text),
        ] {
            assert_eq!(order(text), Some(expected), "{text}");
        }
        assert_eq!((order("d"), order("ydm")), (None, None));
    }

    #[test]
    fn a_wrong_option_is_named() {
        let mut options = Options::default();
        for (name, value, part) in [
            ("delimeter", ",", "unknown option 'delimeter'"),
            ("delimiter", ",,", "invalid delimiter ',,'"),
            ("header", "maybe", "true or false"),
            ("encoding", "latin-99", "windows-1252"),
            ("skip", "-1", "a number of lines"),
        ] {
            let error = options.set(name, value).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
        assert_eq!(options, Options::default());
        options.set("skip-bad-rows", "7").unwrap();
        assert_eq!(options.skip_bad_rows, 7);
    }
}
