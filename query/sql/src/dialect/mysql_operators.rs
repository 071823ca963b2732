//! The syntax of `@name := x`, `BINARY x`, `CHAR(... USING charset)`, `INTERVAL(x, ...)` and `SOUNDS LIKE`.

use sqlparser::ast::{BinaryOperator, CastKind, DataType, Expr, Ident, Value};
use sqlparser::keywords::{Keyword, RESERVED_FOR_COLUMN_ALIAS, RESERVED_FOR_TABLE_ALIAS};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use crate::syntax::call;
use crate::token::is_word;
use crate::token::keyword;

/// Reads one of the prefix forms, if it is next. `precedence` is that of BINARY.
pub(super) fn prefix(parser: &mut Parser<'_>, precedence: u8) -> Option<Result<Expr, ParserError>> {
    Some(match keyword(Some(parser.peek_token_ref())) {
        Keyword::BINARY if has_operand(parser) => {
            let prefix = Ident::with_span(parser.next_token().span, "BINARY");
            let (kind, data_type) = (CastKind::Cast, DataType::Binary(None));
            parser.parse_subexpr(precedence).map(|expr| match expr {
                // Only the binder can tell this from a column named `binary` with an alias.
                Expr::Identifier(_) => Expr::Prefixed { prefix, value: Box::new(expr) },
                _ => Expr::Cast { kind, expr: Box::new(expr), data_type, array: false, format: None },
            })
        }
        Keyword::CHAR if arguments_contain(parser, |token| is_word(Some(token), "USING")) => characters(parser),
        Keyword::INTERVAL if arguments_contain(parser, |token| *token == Token::Comma) => {
            parser.parse_object_name(false).and_then(|name| parser.parse_function(name))
        }
        _ => return assignment(parser),
    })
}

/// `@name := x` is an operand that extends as far to the right as possible.
fn assignment(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let (name, length) = crate::token::user_name(&parser.peek_token_ref().token, || Some(&parser.peek_nth_token_ref(1).token))?;
    (parser.peek_nth_token_ref(length).token == Token::Assignment).then_some(())?;
    let left = Box::new(Expr::Identifier(Ident::with_span(parser.peek_token_ref().span, format!("@{name}"))));
    (0..=length).for_each(|_| parser.advance_token());
    Some(parser.parse_expr().map(|right| Expr::BinaryOp { left, op: BinaryOperator::Assignment, right: Box::new(right) }))
}

/// Distinguishes the operator BINARY from a column of that name. The parser itself reads `BINARY 'text'`.
fn has_operand(parser: &Parser<'_>) -> bool {
    const AFTER_COLUMN: [&str; 34] = [
        "AND",
        "OR",
        "XOR",
        "NOT",
        "IS",
        "IN",
        "BETWEEN",
        "LIKE",
        "ILIKE",
        "RLIKE",
        "REGEXP",
        "SIMILAR",
        "GLOB",
        "DIV",
        "MOD",
        "COLLATE",
        "AS",
        "ASC",
        "DESC",
        "NULLS",
        "WHEN",
        "THEN",
        "ELSE",
        "END",
        "ROWS",
        "RANGE",
        "GROUPS",
        "SEPARATOR",
        "ESCAPE",
        "ISNULL",
        "NOTNULL",
        "AT",
        "IGNORE",
        "RESPECT",
    ];
    let [_, next, after] = parser.peek_tokens_ref();
    match &next.token {
        Token::Word(word) if matches!(word.keyword, Keyword::LEFT | Keyword::RIGHT) => after.token == Token::LParen,
        Token::Word(word) => {
            let ends = RESERVED_FOR_COLUMN_ALIAS.contains(&word.keyword) || RESERVED_FOR_TABLE_ALIAS.contains(&word.keyword);
            !ends && word.keyword != Keyword::OR && !AFTER_COLUMN.iter().any(|other| is_word(Some(&next.token), other))
        }
        other => matches!(other, Token::LParen | Token::Placeholder(_)),
    }
}

/// Whether a call is next that has such a token directly inside its parentheses.
fn arguments_contain(parser: &Parser<'_>, is_wanted: fn(&Token) -> bool) -> bool {
    let [_, open, first] = parser.peek_tokens_ref();
    if open.token != Token::LParen || matches!(keyword(Some(first)), Keyword::SELECT | Keyword::WITH) {
        return false;
    }
    let (mut at, mut depth) = (parser.index(), 0);
    loop {
        match &parser.token_at(at).token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket if depth > 1 => depth -= 1,
            Token::RParen | Token::EOF => return false,
            token if depth == 1 && is_wanted(token) => return true,
            _ => {}
        }
        at += 1;
    }
}

fn characters(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.advance_token();
    parser.expect_token(&Token::LParen)?;
    let bytes = call("mysql char", parser.parse_comma_separated(Parser::parse_expr)?);
    parser.expect_keyword_is(Keyword::USING)?;
    let text = in_character_set(parser, bytes)?;
    parser.expect_token(&Token::RParen)?;
    Ok(text)
}

fn in_character_set(parser: &mut Parser<'_>, value: Expr) -> Result<Expr, ParserError> {
    let charset = Some(parser.parse_object_name(false)?);
    Ok(Expr::Convert {
        is_try: false,
        expr: Box::new(value),
        data_type: None,
        charset,
        target_before_value: false,
        styles: vec![],
    })
}

/// Reads the optional character set after the type of a cast.
pub(super) fn cast_character_set(parser: &mut Parser<'_>, cast: Expr) -> Result<Expr, ParserError> {
    let is_named = parser.parse_keywords(&[Keyword::CHARACTER, Keyword::SET]) || parser.parse_keyword(Keyword::CHARSET);
    if is_named { in_character_set(parser, cast) } else { Ok(cast) }
}

pub(super) fn is_sounds_like(parser: &Parser<'_>) -> bool {
    is_word(Some(&parser.peek_token_ref().token), "SOUNDS") && keyword(Some(parser.peek_nth_token_ref(1))) == Keyword::LIKE
}

/// Reads `SOUNDS LIKE`, or `REGEXP NULL`, whose operand the parser would skip.
pub(super) fn infix(parser: &mut Parser<'_>, left: &Expr, precedence: u8) -> Option<Result<Expr, ParserError>> {
    if is_sounds_like(parser) {
        (0..2).for_each(|_| parser.advance_token());
        let code = |text| Box::new(call("soundex", vec![text]));
        let right = parser.parse_subexpr(precedence);
        return Some(right.map(|right| Expr::BinaryOp { left: code(left.clone()), op: BinaryOperator::Eq, right: code(right) }));
    }
    let word = |at: usize| keyword(Some(parser.peek_nth_token_ref(at)));
    let negated = word(0) == Keyword::NOT;
    let at = usize::from(negated);
    if !matches!(word(at), Keyword::REGEXP | Keyword::RLIKE) || word(at + 1) != Keyword::NULL {
        return None;
    }
    (0..at + 2).for_each(|_| parser.advance_token());
    Some(Ok(Expr::RLike { negated, expr: Box::new(left.clone()), pattern: Box::new(Expr::value(Value::Null)), regexp: true }))
}
