//! Lists as Python writes them, in calls with arrows that the binder knows: `lambda x: x + 1` is `x -> (x + 1)`, and
//! `[x * 2 FOR x IN list IF x > 1]` is `list_transform(list_filter(list, x -> (x > 1)), x -> (x * 2))`.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::keyword;

/// What has been read within a pair of parentheses or brackets, or outside of all.
#[derive(Default)]
struct Level {
    /// Where it begins in the new tokens.
    start: usize,
    is_list: bool,
    /// Bodies of functions that end with the argument.
    bodies: usize,
    /// Where FOR, IN and IF stand in the new tokens.
    words: Vec<usize>,
}

fn is_lambda(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("lambda"))
}

/// The names between `lambda` and the colon, and how many tokens these are.
fn names(tokens: &[TokenWithSpan]) -> Option<(&[TokenWithSpan], usize)> {
    let end = tokens.iter().position(|token| !matches!(token.token, Token::Word(_) | Token::Comma))?;
    (end > 0 && tokens[end].token == Token::Colon).then_some((&tokens[..end], end + 1))
}

/// `x`, or `(x, i)`.
fn parameters(names: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let mark = |token| TokenWithSpan::new(token, names[0].span);
    match names {
        [_] => names.to_vec(),
        several => [&[mark(Token::LParen)], several, &[mark(Token::RParen)]].concat(),
    }
}

/// The tokens of a text with arrows in the place of both.
pub(crate) fn as_arrows(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let has_lists = |tokens: &[TokenWithSpan]| {
        let has = |wanted: &dyn Fn(&TokenWithSpan) -> bool| tokens.iter().any(wanted);
        has(&|token| token.token == Token::LBracket) && has(&|token| keyword(Some(token)) == Keyword::FOR)
    };
    if !has_lists(&tokens) && !tokens.iter().any(is_lambda) {
        return tokens;
    }
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len() + 8);
    let mut levels = vec![Level::default()];
    let mut at = 0;
    while let Some(token) = tokens.get(at) {
        at += 1;
        let last = levels.len() - 1;
        if matches!(token.token, Token::Comma | Token::RParen | Token::RBracket | Token::SemiColon) {
            let bodies = std::mem::take(&mut levels[last].bodies);
            out.extend(std::iter::repeat_n(TokenWithSpan::new(Token::RParen, token.span), bodies));
        }
        match &token.token {
            Token::LParen | Token::LBracket => {
                levels.push(Level { start: out.len(), is_list: token.token == Token::LBracket, ..Level::default() });
            }
            Token::RParen | Token::RBracket if last > 0 => {
                let level = levels.pop().unwrap_or_default();
                if let [each, of, ..] = level.words[..] {
                    let list = out.split_off(level.start);
                    let place = |at: usize| at - level.start;
                    out.extend(transformed(&list, place(each), place(of), level.words.get(2).copied().map(place)));
                    continue;
                }
            }
            Token::Word(_) if is_lambda(token) => {
                if let Some((names, length)) = names(&tokens[at..]) {
                    out.extend(parameters(names));
                    out.extend([Token::Arrow, Token::LParen].map(|mark| TokenWithSpan::new(mark, token.span)));
                    levels[last].bodies += 1;
                    at += length;
                    continue;
                }
            }
            Token::Word(word) if levels[last].is_list => {
                let next = [Keyword::FOR, Keyword::IN, Keyword::IF].get(levels[last].words.len());
                if word.quote_style.is_none() && Some(&word.keyword) == next {
                    levels[last].words.push(out.len());
                }
            }
            _ => {}
        }
        out.push(token.clone());
    }
    out
}

/// The calls for `[value FOR x IN list IF condition`, with the places of these words.
fn transformed(list: &[TokenWithSpan], each: usize, of: usize, only: Option<usize>) -> Vec<TokenWithSpan> {
    let mark = |token| TokenWithSpan::new(token, list[0].span);
    let (value, names) = (&list[1..each], &list[each + 1..of]);
    if names.is_empty() {
        return list.to_vec();
    }
    let (source, condition) = match only {
        Some(only) => (&list[of + 1..only], Some(&list[only + 1..])),
        None => (&list[of + 1..], None),
    };
    let applied = |function: &str, list: Vec<TokenWithSpan>, body: &[TokenWithSpan]| {
        let begin = vec![mark(Token::make_word(function, None)), mark(Token::LParen)];
        let arrow = [Token::Arrow, Token::LParen].map(mark);
        let end = [Token::RParen, Token::RParen].map(mark);
        [&begin, &list[..], &[mark(Token::Comma)], &parameters(names), &arrow, body, &end].concat()
    };
    let kept = match condition {
        Some(condition) => applied("list_filter", source.to_vec(), condition),
        None => source.to_vec(),
    };
    applied("list_transform", kept, value)
}

#[cfg(test)]
mod tests {
    use crate::token::tokenize;

    #[test]
    fn lists_of_python_are_calls_with_arrows() {
        let read = |text: &str| {
            let tokens = tokenize(text).unwrap();
            tokens.iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ")
        };
        for (text, arrows) in [
            ("f(a, lambda x: x + 1, 2)", "f ( a , x -> ( x + 1 ) , 2 )"),
            ("f(lambda x, i: f(b, lambda y: y))", "f ( ( x , i ) -> ( f ( b , y -> ( y ) ) ) )"),
            ("SELECT lambda, [a FROM b]", "SELECT lambda , [ a FROM b ]"),
            ("[x * 2 FOR x IN l]", "list_transform ( l , x -> ( x * 2 ) )"),
            (
                "[x for x in [1, 2] if x in (1)]",
                "list_transform ( list_filter ( [ 1 , 2 ] , x -> ( x in ( 1 ) ) ) , x -> ( x ) )",
            ),
            ("[substring(x FROM 1 FOR 2), 3]", "[ substring ( x FROM 1 FOR 2 ) , 3 ]"),
            ("[[y FOR y IN x] FOR x IN l]", "list_transform ( l , x -> ( list_transform ( x , y -> ( y ) ) ) )"),
        ] {
            assert_eq!(read(text), arrows, "{text}");
        }
    }
}
