//! SQL text with its dialect: the input of the plan cache and the parser.

use std::borrow::Cow;

use crate::Dialect;

/// SQL text and its dialect.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The text without a dialect comment. Error positions refer to it.
    pub(crate) text: &'a str,
    pub(crate) dialect: Dialect,
    /// The original, if the dialect was read from it.
    marked: Option<&'a str>,
}

impl<'a> Source<'a> {
    /// A text in a dialect. In Stoa's, a leading comment can select another.
    #[must_use]
    pub fn new(text: &'a str, dialect: Dialect) -> Self {
        if dialect == Dialect::Stoa { Source::of(text) } else { Source { text, dialect, marked: None } }
    }

    /// A text in the dialect that its leading comment names, or else in Stoa's.
    #[must_use]
    pub fn of(marked: &'a str) -> Self {
        let (dialect, text) = Dialect::of(marked);
        Source { text, dialect, marked: Some(marked) }
    }

    /// The text without a dialect comment.
    #[must_use]
    pub fn text(self) -> &'a str {
        self.text
    }

    /// One string for storage, logs and other nodes, which [`Source::of`] reads.
    #[must_use]
    pub fn marked(self) -> Cow<'a, str> {
        self.marked.map_or_else(|| Cow::Owned(self.dialect.mark() + self.text), Cow::Borrowed)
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
            assert_eq!(source.split(), crate::split(&source.marked()));
            assert_eq!(source.shape(), Shape::of(&source.marked()));
            assert_ne!(source.shape().key(), Shape::of(text).key());
        }
    }
}
