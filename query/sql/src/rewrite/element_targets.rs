//! `SET a[i] = x`. The parser takes only a name as the target, so this becomes `SET a = MARKER a[i] = x`, and the grammar reads everything
//! from the marker on as one operand. SingleStore's `SET j::key = x` is read the same way.

use sqlparser::ast::{Assignment, Expr, FunctionArg, FunctionArgExpr, FunctionArguments};
use sqlparser::keywords::Keyword as K;

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::dialect::element_targets::SET_ELEMENT;
use crate::token::keyword;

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
