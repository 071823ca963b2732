//! Spellings of locking clauses that the parser lacks.

use sqlparser::keywords::Keyword as K;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::keyword;

/// Each spelling, and the word after FOR that it stands for. Without foreign keys, NO KEY makes no difference.
const SPELLINGS: [(&[K], &str); 5] = [
    (&[K::FOR, K::UPDATE], "UPDATE"),
    (&[K::FOR, K::NO, K::KEY, K::UPDATE], "UPDATE"),
    (&[K::FOR, K::SHARE], "SHARE"),
    (&[K::FOR, K::KEY, K::SHARE], "SHARE"),
    (&[K::LOCK, K::IN, K::SHARE, K::MODE], "SHARE"),
];

/// The length and strength of the locking clause that begins at a token.
fn clause_at(tokens: &[TokenWithSpan], at: usize) -> Option<(usize, &'static str)> {
    matches!(keyword(tokens.get(at)), K::FOR | K::LOCK).then_some(())?;
    let (words, strength) =
        SPELLINGS.iter().find(|(words, _)| (at..).zip(*words).all(|(at, word)| keyword(tokens.get(at)) == *word))?;
    Some((words.len(), strength))
}

/// Whether FOR UPDATE begins at a token.
pub(crate) fn is_for_update(tokens: &[TokenWithSpan], at: usize) -> bool {
    // In `[x FOR update IN list]`, the word is a name.
    matches!(clause_at(tokens, at), Some((length, "UPDATE")) if keyword(tokens.get(at + length)) != K::IN)
}

/// Whether FOR SHARE may begin at a token.
pub(crate) fn is_for_share(tokens: &[TokenWithSpan], at: usize) -> bool {
    matches!(clause_at(tokens, at), Some((_, "SHARE")))
}

/// Moves a LIMIT, OFFSET or FETCH that follows the locking clauses at the start of the tokens before them.
fn limit_first(tokens: &mut [TokenWithSpan]) {
    let mut clauses = tokens.iter().take_while(|next| matches!(next.token, Token::Word(_) | Token::Comma | Token::Period));
    let Some(limit) = clauses.position(|next| matches!(keyword(Some(next)), K::LIMIT | K::OFFSET | K::FETCH)) else { return };
    let mut depth = 0;
    let end = tokens.iter().position(|next| {
        depth += i32::from(next.token == Token::LParen) - i32::from(next.token == Token::RParen);
        depth < 0 || matches!(next.token, Token::SemiColon | Token::EOF)
    });
    let end = end.unwrap_or(tokens.len());
    tokens[..end].rotate_left(limit);
}

/// Spells each clause as FOR UPDATE or FOR SHARE, with one clause per table of its OF list.
pub(crate) fn normalized(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let Some(mut at) = (0..tokens.len()).find(|at| clause_at(&tokens, *at).is_some()) else { return tokens };
    if is_for_update(&tokens, at) {
        limit_first(&mut tokens[at..]);
    }
    let mut all = tokens[..at].to_vec();
    while let Some(token) = tokens.get(at) {
        let Some((length, strength)) = clause_at(&tokens, at) else {
            all.push(token.clone());
            at += 1;
            continue;
        };
        let head = ["FOR", strength, "OF"].map(|word| TokenWithSpan::new(Token::make_keyword(word), token.span));
        all.extend_from_slice(if length == 2 { &tokens[at..at + 2] } else { &head[..2] });
        at += length;
        if keyword(tokens.get(at)) != K::OF {
            continue;
        }
        let mut end = at + 2;
        while tokens.get(end).is_some_and(|next| matches!(next.token, Token::Comma | Token::Period)) {
            end += 2;
        }
        let (list, rest) = tokens[at..].split_at(end.min(tokens.len()) - at);
        let wait = rest.iter().take(2).take_while(|next| matches!(keyword(Some(next)), K::NOWAIT | K::SKIP | K::LOCKED));
        for token in list {
            match token.token {
                Token::Comma => all.extend(wait.clone().chain(&head).cloned()),
                _ => all.push(token.clone()),
            }
        }
        at = end;
    }
    all
}
