//! Operators of JSON that the tokenizer does not find. SingleStore's `a::$b` and `a::%b`: the parser takes what stands behind `::` for a type,
//! so that `$b` and `%b` become names in quotes. PostgreSQL's `a#>b` and `a@>b`: names may have a `#` or an `@`.

use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

/// `#>`, `#>>` and `#-` right behind a name, before a path such as `'{a,0}'`; and `@>`.
fn with_hash(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    for at in 1..tokens.len().saturating_sub(1) {
        let found = match tokens[at].token {
            Token::Gt => Token::HashArrow,
            Token::ShiftRight => Token::HashLongArrow,
            Token::Minus => Token::HashMinus,
            _ => continue,
        };
        let is_path = matches!(&tokens[at + 1].token, Token::SingleQuotedString(path) if path.trim_start().starts_with('{'));
        let (before, operator) = (&tokens[at - 1], &tokens[at]);
        let Token::Word(word) = &before.token else { continue };
        let is_glued = word.quote_style.is_none() && before.span.end == operator.span.start;
        if let Some(name) = word.value.strip_suffix('#').filter(|_| is_path && is_glued) {
            tokens[at - 1].token = Token::make_word(name, None);
            tokens[at].token = found;
        } else if let Some(name) = word.value.strip_suffix('@').filter(|_| is_glued && found == Token::HashArrow) {
            tokens[at - 1].token = Token::make_word(name, None);
            tokens[at].token = Token::AtArrow;
        }
    }
    tokens
}

/// The tokens with such keys as names.
pub(crate) fn as_names(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let tokens = with_hash(tokens);
    let is_key = |pair: &[TokenWithSpan]| {
        pair[0].token == Token::DoubleColon && matches!(pair[1].token, Token::Placeholder(_) | Token::Mod)
    };
    if !tokens.windows(2).any(is_key) {
        return tokens;
    }
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut rest = tokens.into_iter().peekable();
    while let Some(token) = rest.next() {
        let behind = out.last().is_some_and(|before| before.token == Token::DoubleColon);
        let key = match (&token.token, rest.peek()) {
            (Token::Placeholder(key), _) if behind && key.starts_with('$') => Some((key.clone(), token.span)),
            (Token::Mod, Some(TokenWithSpan { token: Token::Word(key), span })) if behind => {
                Some((format!("%{}", key.value), Span { start: token.span.start, end: span.end }))
            }
            _ => None,
        };
        match key {
            Some((key, span)) => {
                if token.token == Token::Mod {
                    rest.next();
                }
                out.push(TokenWithSpan { token: Token::make_word(&key, Some('"')), span });
            }
            None => out.push(token),
        }
    }
    out
}
