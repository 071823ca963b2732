//! How a delimited file is written, as far as its name and the options tell, and as options that say it.

use std::fmt::Write;
use std::path::Path;

use super::records::Syntax;
use crate::options::NO_DELIMITER;
use crate::remote::without_query;
use crate::values::Forms;
use crate::{Error, Options, Result};

/// How a delimited file is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Dialect {
    pub syntax: Syntax,
    /// Lines in front of the header or the first row.
    pub skip: u64,
    pub header: bool,
    /// Each line ends with a delimiter, as the TPC-H tools write them.
    pub trailing_delimiter: bool,
    /// Rows may have fewer fields, the others are NULL.
    pub null_padding: bool,
    /// Lines that form no table are one text each, as in logs.
    pub lines: bool,
    /// Quotes are text as far as is known: what looks as if they enclosed fields is an error that asks.
    pub wary: bool,
    pub forms: Forms,
}

impl Dialect {
    /// What the options say, and what is usual for files of that name where they do not.
    pub fn usual(path: &Path, options: &Options) -> Result<Dialect> {
        let extension = extension(path);
        let delimiter = options.delimiter.unwrap_or(match extension.as_str() {
            "tbl" => b'|',
            "tsv" | "tab" => b'\t',
            _ => b',',
        });
        // Tab-separated text has backslashes where CSV has quotes, unless the options differ.
        let tabs = matches!(options.format, Some(crate::Format::Tsv)) || matches!(extension.as_str(), "tsv" | "tab");
        let escapes = tabs && matches!(options.quote, None | Some(None));
        let quote = options.quote.unwrap_or(if escapes || delimiter == NO_DELIMITER { None } else { Some(b'"') });
        let escape = options.escape.unwrap_or(escapes.then_some(b'\\')).filter(|escape| Some(*escape) != quote);
        if quote == Some(delimiter) || escape == Some(delimiter) {
            return Err(Error::content(path, "the delimiter must differ from the quote and escape characters"));
        }
        let syntax = Syntax {
            delimiter,
            quote,
            escape,
            any_escape: false,
            mysql_fields: options.mysql_fields,
            keep_cr: options.keep_cr,
            nulls: vec![],
            comment: options.comment.unwrap_or(options.inline_comments.then_some(b'#')),
            inline_comments: options.inline_comments,
            trim: options.trim == Some(true),
        };
        Ok(Dialect {
            syntax: syntax.with_nulls(&options.nulls),
            skip: options.skip.unwrap_or(0),
            header: options.header.unwrap_or(false),
            trailing_delimiter: extension == "tbl",
            null_padding: options.null_padding,
            lines: extension == "log" && options.delimiter.is_none(),
            wary: escapes && options.quote.is_none(),
            forms: Forms {
                decimal: options.decimal.unwrap_or(b'.'),
                thousands: options.thousands.flatten(),
                dates: options.dates,
                null_words: options.nulls.is_empty(),
                ..Forms::default()
            },
        })
    }

    /// The dialect as options of the command line, without what is so in every CSV file.
    pub fn options(&self, usual: &Dialect) -> String {
        let mut out = String::new();
        let mut say = |name: &str, value: &str| {
            // A string takes all that is written to it.
            let _ = write!(out, " --{name} {}", argument(value));
        };
        let character = |byte: Option<u8>| match byte {
            None | Some(NO_DELIMITER) => "none".to_owned(),
            Some(b'\t') => "\\t".to_owned(),
            Some(byte) if byte.is_ascii_control() => format!("\\x{byte:02x}"),
            Some(byte) => char::from(byte).to_string(),
        };
        let (syntax, plain) = (&self.syntax, &usual.syntax);
        say("delimiter", &character(Some(syntax.delimiter)));
        if syntax.quote != plain.quote {
            say("quote", &character(syntax.quote));
        }
        if syntax.escape != plain.escape {
            say("escape", &character(syntax.escape));
        }
        if syntax.nulls != syntax.clone().with_nulls(&[]).nulls {
            syntax.nulls.iter().for_each(|null| say("null", &String::from_utf8_lossy(null)));
        }
        if syntax.comment.is_some() {
            say("comment", &character(syntax.comment));
        }
        if self.skip > 0 {
            say("skip", &self.skip.to_string());
        }
        if self.forms.decimal != b'.' {
            say("decimal", ",");
        }
        if let Some(mark) = self.forms.thousands {
            say("thousands", &mark.to_string());
        }
        if let Some(order) = self.forms.dates {
            say("date-format", order.name());
        }
        out += if syntax.inline_comments { " --inline-comments" } else { "" };
        out += if syntax.trim { " --trim" } else { "" };
        out += if self.null_padding { " --null-padding" } else { "" };
        out += if self.header { " --header" } else { " --no-header" };
        out.trim_start().to_owned()
    }
}

/// A value as an argument of a command.
pub(super) fn argument(value: &str) -> String {
    let plain = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b',' | b'.' | b'-' | b'_' | b'/'));
    if plain && !value.is_empty() { value.to_owned() } else { format!("'{}'", value.replace('\'', r"'\''")) }
}

impl Default for Dialect {
    /// Plain CSV.
    fn default() -> Dialect {
        let (quote, nulls) = (Some(b'"'), vec![vec![]]);
        let syntax = Syntax {
            delimiter: b',',
            quote,
            escape: None,
            any_escape: false,
            mysql_fields: false,
            keep_cr: false,
            nulls,
            comment: None,
            inline_comments: false,
            trim: false,
        };
        let forms = Forms::default();
        Dialect {
            syntax,
            skip: 0,
            header: false,
            trailing_delimiter: false,
            null_padding: false,
            lines: false,
            wary: false,
            forms,
        }
    }
}

impl Syntax {
    /// The same with these words for NULL, or with the usual ones if there are none.
    pub fn with_nulls(mut self, nulls: &[String]) -> Syntax {
        self.nulls = nulls.iter().map(|null| null.clone().into_bytes()).collect();
        if self.nulls.is_empty() {
            // Where texts have escapes NULL has one, which is no text.
            self.nulls.extend(self.escape.map(|escape| vec![escape, b'N']));
            if self.quote.is_some() || self.escape.is_none() {
                self.nulls.push(vec![]);
            }
        }
        self
    }
}

/// The end of a file's name, without that of a compression.
pub(crate) fn extension(path: &Path) -> String {
    let name = without_query(path).file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let plain = [".gz", ".zst"].into_iter().find_map(|end| name.strip_suffix(end)).unwrap_or(&name);
    plain.rsplit_once('.').map_or("", |(_, extension)| extension).to_owned()
}
