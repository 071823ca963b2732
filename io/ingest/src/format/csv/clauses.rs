//! The FIELDS, LINES and related clauses, and their defaults.

use std::num::NonZeroUsize;

use stoa_files::decode::{Encoding, Syntax};

use crate::{Error, Result};

/// The clauses of a statement. `None`: it does not have the clause.
#[derive(Clone, Default)]
pub(super) struct Clauses {
    pub delimiter: Option<Vec<u8>>,
    pub quote: Option<Option<u8>>,
    pub escape: Option<Option<u8>>,
    pub terminator: Option<Vec<u8>>,
    pub prefix: Vec<u8>,
    pub null: Option<Vec<u8>>,
    /// `null` also applies to quoted fields.
    pub null_enclosed: bool,
    /// TRAILING NULLCOLS.
    pub null_padding: bool,
    pub skip: Option<u64>,
    pub encoding: Option<&'static Encoding>,
    /// See [`stoa_files::Options::mysql_fields`].
    pub mysql_fields: bool,
    /// A record has only this many fields, unless a header names later ones. Those are columns that are newer than the pipeline.
    pub positional_fields: Option<NonZeroUsize>,
}

fn character(clause: &str, value: &str) -> Result<Option<u8>> {
    match value.as_bytes() {
        [] => Ok(None),
        [byte] if !matches!(byte, b'\n' | b'\r') => Ok(Some(*byte)),
        _ => Err(Error::Invalid(format!("{clause} must be empty or one ASCII character other than a line break"))),
    }
}

fn separator(clause: &str, value: &str) -> Result<Vec<u8>> {
    if value.is_empty() { Err(Error::Invalid(format!("{clause} TERMINATED BY '' is not supported"))) } else { Ok(value.into()) }
}

impl Clauses {
    pub fn parse(options: &[(String, String)]) -> Result<Clauses> {
        let mut clauses = Clauses::default();
        for (name, value) in options {
            let invalid = |what: &str| Error::Invalid(format!("{what} '{value}' is not supported"));
            match name.as_str() {
                "delimiter" => clauses.delimiter = Some(separator("FIELDS", value)?),
                "quote" => clauses.quote = Some(character("ENCLOSED BY", value)?),
                "escape" => clauses.escape = Some(character("ESCAPED BY", value)?),
                "terminator" => clauses.terminator = Some(separator("LINES", value)?),
                "prefix" => clauses.prefix = value.clone().into_bytes(),
                "null" => clauses.null = Some(value.clone().into_bytes()),
                "null_enclosed" => clauses.null_enclosed = value == "true",
                "null_padding" => clauses.null_padding = value == "true",
                "mysql_fields" => clauses.mysql_fields = value == "true",
                "skip" => clauses.skip = Some(value.parse().map_err(|_| invalid("line count"))?),
                "positional_fields" => clauses.positional_fields = Some(value.parse().map_err(|_| invalid("field count"))?),
                "encoding" => {
                    clauses.encoding = Some(Encoding::for_label(value.as_bytes()).ok_or_else(|| invalid("character set"))?);
                }
                _ => return Err(Error::Invalid(format!("CSV option '{name}' is not supported"))),
            }
        }
        let syntax = clauses.syntax();
        let is_terminator = clauses.delimiter().starts_with(clauses.terminator());
        if is_terminator || [syntax.quote, syntax.escape].contains(&Some(syntax.delimiter)) {
            return Err(Error::Invalid(
                "FIELDS TERMINATED BY must differ from ENCLOSED BY, ESCAPED BY and LINES TERMINATED BY".into(),
            ));
        }
        Ok(clauses)
    }

    pub fn delimiter(&self) -> &[u8] {
        self.delimiter.as_deref().unwrap_or(b"\t")
    }

    pub fn terminator(&self) -> &[u8] {
        self.terminator.as_deref().unwrap_or(b"\n")
    }

    /// Whether each line ends with a delimiter, as in `LINES TERMINATED BY '|\n'`.
    pub fn has_trailing_delimiter(&self) -> bool {
        self.terminator().strip_prefix(self.delimiter()).is_some_and(is_line_break)
    }

    /// Whether the separators are other than one byte and a line break.
    pub fn has_custom_separators(&self) -> bool {
        let has_lines = is_line_break(self.terminator()) || self.has_trailing_delimiter();
        !has_lines || self.delimiter().len() > 1 || is_line_break(self.delimiter()) || !self.prefix.is_empty()
    }

    /// The syntax with the defaults of LOAD DATA: tabs, no quotes, backslash escapes.
    pub fn syntax(&self) -> Syntax {
        let quote = self.quote.flatten();
        let escape = self.escape.unwrap_or(Some(b'\\')).filter(|escape| Some(*escape) != quote);
        // As in MySQL, the word is NULL where the string could have been quoted.
        let null = self.null.clone().or_else(|| quote.map(|_| b"NULL".to_vec()));
        Syntax {
            delimiter: self.delimiter()[0],
            quote,
            escape,
            any_escape: true,
            mysql_fields: true,
            keep_cr: self.mysql_fields && escape.is_some() && self.terminator.as_deref().is_some_and(|end| end == b"\n"),
            nulls: escape.map(|escape| vec![escape, b'N']).into_iter().chain(null).collect(),
            comment: None,
            inline_comments: false,
            trim: false,
        }
    }

    /// The syntax with the defaults of COPY: commas, double quotes, no escapes, and NULL for an empty field.
    pub fn comma_syntax(&self) -> Syntax {
        let quote = self.quote.unwrap_or(Some(b'"'));
        let escape = self.escape.flatten().filter(|escape| Some(*escape) != quote);
        let nulls = escape.map(|escape| vec![escape, b'N']).into_iter().chain([self.null.clone().unwrap_or_default()]).collect();
        Syntax { delimiter: b',', quote, escape, nulls, keep_cr: false, ..self.syntax() }
    }
}

fn is_line_break(text: &[u8]) -> bool {
    matches!(text, b"\n" | b"\r\n" | b"\r")
}
