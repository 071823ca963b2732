//! `SET a[i] = x`. The parser takes only a name as the target, so this becomes `SET a = MARKER a[i] = x`, and the grammar reads everything
//! from the marker on as one operand. SingleStore's `SET j::key = x` is read the same way.

use sqlparser::ast::{Assignment, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Value};
use sqlparser::keywords::Keyword as K;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::keyword;

/// The marker, and the name of the call that it becomes.
pub(crate) const SET_ELEMENT: &str = "set element";

/// Marks the subscripted targets of a statement that changes rows.
pub(crate) fn marked(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    let (mut out, mut copied, mut depth, mut in_set) = (vec![], 0, 0usize, false);
    for (at, token) in tokens.iter().enumerate() {
        let word = keyword(Some(token));
        match token.token {
            Token::LParen | Token::LBracket | Token::LBrace => depth += 1,
            Token::RParen | Token::RBracket | Token::RBrace => depth = depth.saturating_sub(1),
            _ if depth == 0 && matches!(word, K::SET | K::RETURNING | K::ORDER) => in_set = word == K::SET,
            _ => {}
        }
        if depth == 0
            && in_set
            && (word == K::SET || token.token == Token::Comma)
            && let [name, TokenWithSpan { token: Token::LBracket | Token::DoubleColon, span }, ..] = &tokens[at + 1..]
        {
            out.extend_from_slice(&tokens[copied..=at]);
            out.push(name.clone());
            out.extend([Token::Eq, Token::make_word(SET_ELEMENT, None)].map(|token| TokenWithSpan::new(token, *span)));
            copied = at + 1;
        }
    }
    (copied > 0).then(|| [&out, &tokens[copied..]].concat())
}

/// Reads `MARKER a[i] = x` as a call with the arguments `a`, `i` and `x`.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.advance_token();
    let list = Expr::Identifier(parser.parse_identifier()?);
    if parser.peek_token_ref().token == Token::DoubleColon {
        return json_member(parser, list);
    }
    parser.expect_token(&Token::LBracket)?;
    let index = parser.parse_expr()?;
    parser.expect_token(&Token::RBracket)?;
    parser.expect_token(&Token::Eq)?;
    Ok(crate::bind::call(SET_ELEMENT, vec![list, index, parser.parse_expr()?]))
}

/// Reads `::a::$b = x` as a call of `json_set_string`. The prefix of the last key selects the type of the value.
fn json_member(parser: &mut Parser<'_>, document: Expr) -> Result<Expr, ParserError> {
    let (mut function, mut args) = ("json_set_json", vec![document]);
    while parser.consume_token(&Token::DoubleColon) {
        let name = parser.parse_identifier()?.value;
        let key;
        (function, key) = match name.split_at_checked(1) {
            Some(("$", key)) => ("json_set_string", key),
            Some(("%", key)) => ("json_set_double", key),
            _ => ("json_set_json", name.as_str()),
        };
        let is_index = key.parse::<u32>().is_ok();
        args.push(Expr::value(if is_index {
            Value::Number(key.to_owned(), false)
        } else {
            Value::SingleQuotedString(key.to_owned())
        }));
    }
    parser.expect_token(&Token::Eq)?;
    args.push(parser.parse_expr()?);
    Ok(crate::bind::call(function, args))
}

/// Combines consecutive assignments to members of one document, as in `SET j::a = 1, j::b = 2`.
pub(crate) fn chain_members(assignments: &mut Vec<Assignment>) {
    /// Each assignment nests the expression one level deeper.
    const MAX_CHAINED: usize = 32;
    let mut chained = 0;
    assignments.dedup_by(|later, earlier| {
        if later.target == earlier.target
            && chained < MAX_CHAINED
            && let Expr::Function(call) = &mut later.value
            && call.name.to_string().starts_with("json_set_")
            && let FunctionArguments::List(list) = &mut call.args
            && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(document))) = list.args.first_mut()
            && document.to_string() == earlier.target.to_string()
        {
            std::mem::swap(document, &mut earlier.value);
            std::mem::swap(&mut later.value, &mut earlier.value);
            chained += 1;
            return true;
        }
        false
    });
}
