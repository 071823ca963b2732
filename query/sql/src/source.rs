//! SQL text with its dialect: the input of the plan cache and the parser.

use std::time::Duration;

use sqlparser::tokenizer::TokenWithSpan;

use crate::rewrite;
use crate::{Dialect, MySqlSource, Quoting, SqlError, mysql_statements};

/// SQL text and its dialect.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The text without a dialect comment. Error positions refer to it.
    pub(crate) text: &'a str,
    pub(crate) dialect: Dialect,
    /// The original, if the dialect was read from it.
    marked: Option<&'a str>,
    /// The lexed statement that the text was printed from.
    lexed: Option<&'a MySqlSource<'a>>,
}

/// An owned [`Source`].
#[derive(Clone, Debug)]
pub struct SourceBuf {
    pub(crate) text: String,
    pub(crate) dialect: Dialect,
}

impl SourceBuf {
    /// Borrows it.
    #[must_use]
    pub fn as_source(&self) -> Source<'_> {
        Source::new(&self.text, self.dialect)
    }
}

impl MySqlSource<'_> {
    /// The statement as input for the parser.
    #[must_use]
    pub fn in_dialect(&self, dialect: Dialect) -> Source<'_> {
        Source { text: &self.sql, dialect, marked: None, lexed: Some(self) }
    }
}

impl<'a> Source<'a> {
    /// A text in a dialect. In Stoa's, a leading comment can select another.
    #[must_use]
    pub fn new(text: &'a str, dialect: Dialect) -> Self {
        if dialect == Dialect::Stoa { Source::of(text) } else { Source { text, dialect, marked: None, lexed: None } }
    }

    /// A text in the dialect that its leading comment names, or else in Stoa's.
    #[must_use]
    pub fn of(marked: &'a str) -> Self {
        let (dialect, text) = Dialect::of(marked);
        Source { text, dialect, marked: Some(marked), lexed: None }
    }

    /// The text without a dialect comment.
    #[must_use]
    pub fn text(self) -> &'a str {
        self.text
    }

    /// Its dialect.
    #[must_use]
    pub fn dialect(self) -> Dialect {
        self.dialect
    }

    /// The text as it was given, with a dialect comment only if it had one.
    #[must_use]
    pub fn written(self) -> &'a str {
        self.marked.unwrap_or(self.text)
    }

    /// The limit of its `MAX_EXECUTION_TIME` optimizer hint, if the text is one statement and has one.
    #[must_use]
    pub fn max_execution_time(self) -> Option<Duration> {
        if let Some(lexed) = self.lexed {
            return lexed.statement.max_execution_time();
        }
        if !self.text.contains("/*+") {
            return None;
        }
        match &mysql_statements(self.text.as_bytes(), Quoting { ansi_quotes: true, plain_backslashes: true }).ok()?[..] {
            [statement] => statement.max_execution_time(),
            _ => None,
        }
    }

    /// An owned copy.
    #[must_use]
    pub fn to_buf(self) -> SourceBuf {
        let dialect = if self.marked.is_some() { Dialect::Stoa } else { self.dialect };
        SourceBuf { text: self.written().to_owned(), dialect }
    }

    /// Its tokens, without white space and comments.
    pub(crate) fn tokens(self) -> Result<Vec<TokenWithSpan>, SqlError> {
        match self.lexed {
            Some(lexed) => rewrite::rewritten(self.dialect.read(lexed.tokens()?)),
            None => rewrite::tokenize_as(self.text, self.dialect),
        }
    }

    /// Without the byte order mark that Windows programs put at the start of a file.
    pub(crate) fn without_bom(self) -> Self {
        self.marked.and_then(|text| text.strip_prefix('\u{feff}')).map_or(self, Source::of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Shape;

    #[test]
    fn a_dialect_parameter_equals_a_dialect_comment() {
        for text in ["SELECT a || 1", "UPDATE t SET a = a || 1", "SELECT 1 +"] {
            let source = Source::new(text, Dialect::mysql("ONLY_FULL_GROUP_BY"));
            let marked = source.dialect.mark() + text;
            assert_eq!(source.parse(), Source::of(&marked).parse());
            assert_eq!(source.shape(), Shape::of(&marked));
            assert_ne!(source.shape(), Shape::of(text));
            for original in [source, Source::of(&marked)] {
                let owned = original.to_buf();
                let copy = owned.as_source();
                assert_eq!((copy.text, copy.dialect, copy.written()), (text, source.dialect, original.written()));
            }
        }
    }
}
