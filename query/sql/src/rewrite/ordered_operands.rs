//! SingleStore's `SELECT ... ORDER BY a UNION ...`, whose ORDER BY belongs to the SELECT before it.

use sqlparser::keywords::Keyword as K;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::keyword;

/// The SELECT that is being read at one level of parentheses.
#[derive(Clone, Copy)]
struct Operand {
    start: usize,
    is_ordered: bool,
}

/// Puts such operands in parentheses. One with a row limit stays an error, because databases disagree about what it limits.
pub(super) fn parenthesized(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let (mut current, mut outer, mut added) = (None::<Operand>, vec![], vec![]);
    for (at, token) in tokens.iter().enumerate() {
        match (&token.token, keyword(Some(token))) {
            (Token::LParen, _) => outer.push(current.take()),
            (Token::RParen, _) => current = outer.pop().flatten(),
            _ if at > 0 && tokens[at - 1].token == Token::Period => {}
            (_, K::SELECT) => current = Some(Operand { start: at, is_ordered: false }),
            (_, K::BY) if at > 0 && keyword(tokens.get(at - 1)) == K::ORDER => {
                current = current.map(|operand| Operand { is_ordered: true, ..operand });
            }
            (_, K::UNION) => {
                if let Some(Operand { start, is_ordered: true }) = current.take() {
                    added.extend([(start, Token::LParen), (at, Token::RParen)]);
                }
            }
            (Token::SemiColon, _) | (_, K::LIMIT | K::OFFSET | K::FETCH | K::FOR) => current = None,
            _ => {}
        }
    }
    if added.is_empty() {
        return tokens;
    }
    added.sort_by_key(|(at, _)| *at);
    let (mut added, mut out) = (added.into_iter().peekable(), vec![]);
    for (at, token) in tokens.into_iter().enumerate() {
        out.extend(added.next_if(|(place, _)| *place == at).map(|(_, parenthesis)| TokenWithSpan::new(parenthesis, token.span)));
        out.push(token);
    }
    out
}
