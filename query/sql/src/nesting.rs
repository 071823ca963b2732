//! Bounds the depth of syntax trees, and provides the stack to parse, clone, visit and drop them.
//!
//! The parser builds some deep trees in a loop (`a + b + ...`, `INT[][]...`) and does not count its recursion over types. Every level of
//! a tree takes an operator or a bracket though, so the tokens give an upper bound before any tree exists.

use std::cell::Cell;

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_plan::stack;

use crate::SqlError;
use crate::token::{is_operator, keyword};

/// Open brackets of any kind. The parser has a lower limit for those of expressions and queries.
const MAX_BRACKETS: usize = 128;
/// Operators of an expression, together with those of the expressions around it.
const MAX_DEPTH: usize = 32_000;
/// Subscripts, fields and method calls in a row.
const MAX_DIMENSIONS: usize = 400;
/// Values of one list.
const MAX_LIST_VALUES: usize = 1_000_000;
/// Trees up to this depth can be dropped on any stack.
const SHALLOW: usize = 300;

/// Stack for each level on which the parser may recurse, and for each level of a tree. Frames are larger without optimization.
const PARSER_BYTES: usize = if cfg!(debug_assertions) { 192 << 10 } else { 24 << 10 };
const TREE_BYTES: usize = if cfg!(debug_assertions) { 16 << 10 } else { 3 << 10 };
const BASE_BYTES: usize = 512 << 10;
/// Bytes of a string that count as much as one token or expression.
pub(crate) const STRING_UNIT: usize = 1024;

/// How large the texts are that a thread is working on: a statement, and the views that are being expanded.
#[derive(Clone, Copy)]
pub(crate) struct Extent {
    depth: usize,
    pub(crate) tokens: usize,
}

thread_local! {
    static CURRENT: Cell<Extent> = const { Cell::new(Extent { depth: 0, tokens: 0 }) };
}

impl Extent {
    pub(crate) fn current() -> Extent {
        CURRENT.get()
    }

    /// The stack for a traversal of any of their trees.
    pub(crate) fn stack_bytes(self) -> usize {
        BASE_BYTES + self.depth * TREE_BYTES
    }
}

/// Runs `work` on a statement, on a stack that is deep enough for its tree. Fails if the type registry refuses one of its types.
pub(crate) fn on_deep_stack<T>(tokens: &[TokenWithSpan], work: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
    struct Restore(Extent);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
        }
    }
    let (depth, outer) = (depth(tokens)?, Restore(CURRENT.get()));
    let size = |token: &TokenWithSpan| match &token.token {
        Token::SingleQuotedString(text) | Token::HexStringLiteral(text) => 1 + text.len() / STRING_UNIT,
        _ => 1,
    };
    let extent = Extent { depth, tokens: outer.0.tokens + tokens.iter().map(size).sum::<usize>() };
    CURRENT.set(extent);
    stack::with_bytes(extent.stack_bytes() + depth.min(2 * MAX_BRACKETS) * PARSER_BYTES, || {
        stoa_plan::types::internal::checked(work)
    })?
}

/// Whether the tree of a statement may outlive [`on_deep_stack`].
pub(crate) fn is_shallow(tokens: &[TokenWithSpan]) -> bool {
    tokens.len() <= SHALLOW || depth(tokens).is_ok_and(|depth| depth <= SHALLOW)
}

/// What has been read within one pair of brackets.
#[derive(Default)]
struct Level {
    /// The operators of the current list item, and the depth of its deepest brackets.
    operators: usize,
    inner: usize,
    /// The depth of the deepest earlier item.
    earlier: usize,
    /// Set operations, whose chains continue after a comma.
    set_operations: usize,
    /// The `<` of types such as `STRUCT<a INT, b INT>` that are open.
    angles: usize,
    dimensions: usize,
}

impl Level {
    fn depth(&self) -> usize {
        1 + self.set_operations + self.earlier.max(self.operators + self.inner)
    }

    fn read(&mut self, token: &TokenWithSpan, before: Option<&TokenWithSpan>) {
        use Keyword::{ARRAY, EXCEPT, INTERSECT, MINUS, STRUCT, UNION};
        match &token.token {
            Token::Comma if self.angles == 0 => {
                self.earlier = self.earlier.max(self.operators + self.inner);
                (self.operators, self.inner, self.dimensions) = (0, 0, 0);
                return;
            }
            Token::SemiColon => return *self = Level { earlier: self.depth() - 1, ..Level::default() },
            Token::Lt if matches!(keyword(before), ARRAY | STRUCT) => self.angles += 1,
            Token::Gt => self.angles = self.angles.saturating_sub(1),
            Token::ShiftRight => self.angles = self.angles.saturating_sub(2),
            Token::Word(word) if matches!(word.keyword, UNION | EXCEPT | INTERSECT | MINUS) => self.set_operations += 1,
            _ => {}
        }
        match token.token {
            Token::LBracket | Token::Period => self.dimensions += 1,
            Token::LParen => {}
            _ if before.is_some_and(|before| before.token == Token::Period) => {}
            _ => self.dimensions = 0,
        }
        // `database.table.column` is one node.
        self.operators += usize::from(adds_level(&token.token) || token.token == Token::Period && self.dimensions > 2);
    }
}

/// Whether a token may put a node above what precedes or follows it.
fn adds_level(token: &Token) -> bool {
    use Keyword as K;
    let Token::Word(word) = token else { return matches!(token, Token::LBracket) || is_operator(token) };
    match word.keyword {
        K::NoKeyword => ["GLOB", "ISNULL"].iter().any(|operator| word.value.eq_ignore_ascii_case(operator)),
        K::AND | K::OR | K::XOR | K::NOT | K::IS | K::IN | K::BETWEEN | K::NOTNULL | K::OVERLAPS | K::MEMBER => true,
        K::LIKE | K::ILIKE | K::RLIKE | K::REGEXP | K::SIMILAR | K::MATCH | K::DIV | K::MOD | K::OPERATOR => true,
        K::AT | K::COLLATE | K::CASE | K::INTERVAL | K::PRIOR | K::SELECT | K::WITH | K::INSERT => true,
        K::PIVOT | K::UNPIVOT | K::MATCH_RECOGNIZE => true,
        _ => false,
    }
}

/// An upper bound on the depth of the trees of tokens.
pub(crate) fn depth(tokens: &[TokenWithSpan]) -> Result<usize, SqlError> {
    let (mut level, mut outer, mut before) = (Level::default(), Vec::<Level>::new(), None);
    let close = |inner: Level, outer: Level| Level { inner: outer.inner.max(inner.depth()), ..outer };
    let too_deep = || format!("the statement is nested too deeply: more than {MAX_DEPTH} operators in one expression");
    // The brackets that are open outside of the current level.
    let mut open = 0;
    for token in tokens {
        level.read(token, before.replace(token));
        match token.token {
            Token::LParen | Token::LBracket | Token::LBrace => {
                open += 1 + level.angles;
                outer.push(std::mem::take(&mut level));
            }
            Token::RParen | Token::RBracket | Token::RBrace if let Some(around) = outer.pop() => {
                open -= 1 + around.angles;
                level = close(level, around);
            }
            _ => {}
        }
        let message = match level {
            _ if open + level.angles > MAX_BRACKETS => "the statement is nested too deeply".to_owned(),
            _ if level.dimensions > MAX_DIMENSIONS => {
                format!("more than {MAX_DIMENSIONS} fields, subscripts or array dimensions")
            }
            _ if level.depth() > MAX_DEPTH => too_deep(),
            _ => continue,
        };
        return Err(SqlError::at(message, token.span.start));
    }
    let depth = outer.into_iter().rfold(level, close).depth();
    if depth > MAX_DEPTH { Err(SqlError::new(too_deep())) } else { Ok(depth) }
}

/// Refuses a huge list of values before it is tokenized, as its tokens and its tree would take a hundred times the memory of its text.
pub(crate) fn check_lists(sql: &str) -> Result<(), SqlError> {
    let (text, mut at) = (sql.as_bytes(), 0);
    // For the statement and each open bracket: whether it is that of an IN, and the commas so far.
    let mut lists = vec![(false, 0)];
    while text.len() > 2 * MAX_LIST_VALUES && at < text.len() && lists.len() <= MAX_BRACKETS {
        let until = |end: &[u8]| memchr::memmem::find(&text[at + 1..], end).map_or(text.len(), |found| at + found + end.len());
        match text[at..] {
            [quote @ (b'\'' | b'"' | b'`'), ..] => at = memchr::memchr(quote, &text[at + 1..]).map_or(text.len(), |n| at + 1 + n),
            [b'-', b'-', ..] => at = until(b"\n"),
            [b'/', b'*', ..] => at = until(b"*/"),
            [b'(' | b'[' | b'{', ..] => {
                let word = text[..at].trim_ascii_end().rsplit(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_').next();
                lists.push((word.is_some_and(|word| word.eq_ignore_ascii_case(b"IN")), 0));
            }
            [b')' | b']' | b'}', ..] => lists.truncate(lists.len().max(2) - 1),
            [b';', ..] => lists = vec![(false, 0)],
            [b',', ..] if let Some((is_in, commas)) = lists.last_mut() => {
                // The rows of VALUES are not limited.
                *commas += usize::from(*is_in || !text[at + 1..].trim_ascii_start().starts_with(b"("));
                if *commas >= MAX_LIST_VALUES {
                    return Err(SqlError::new(format!(
                        "more than {MAX_LIST_VALUES} values in an IN list or another list; use a table"
                    )));
                }
            }
            _ => {}
        }
        at += 1;
    }
    Ok(())
}
