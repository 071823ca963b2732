//! Expands `macro_rules!` macros, which define some public enums and trait implementations. Items need no hygiene.

use std::collections::HashMap;

use proc_macro2::{Group, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::parse::discouraged::Speculative;
use syn::parse::{Parse, ParseStream, Parser};

#[derive(Clone)]
enum Capture {
    Tokens(TokenStream),
    Repeated(Vec<Capture>),
}

type Captures = HashMap<String, Capture>;

/// The expansion by the first rule that matches.
pub fn expand(rules: &TokenStream, input: &TokenStream) -> Option<TokenStream> {
    let sides: Vec<_> = rules
        .clone()
        .into_iter()
        .filter_map(|token| if let TokenTree::Group(side) = token { Some(side) } else { None })
        .collect();
    sides.as_chunks::<2>().0.iter().find_map(|rule| Some(transcribe(&rule[1], &match_all(&rule[0], input.clone()).ok()?)))
}

fn content(group: &Group) -> Vec<TokenTree> {
    group.stream().into_iter().collect()
}

fn is(token: &TokenTree, characters: &str) -> bool {
    matches!(token, TokenTree::Punct(punct) if characters.contains(punct.as_char()))
}

/// Splits the tokens after `$(...)` into the separator, the operator and the rest.
fn repetition(tokens: &[TokenTree]) -> (&[TokenTree], Option<&TokenTree>, &[TokenTree]) {
    let at = tokens.iter().position(|token| is(token, "*+?")).unwrap_or(tokens.len());
    (&tokens[..at], tokens.get(at), tokens.get(at + 1..).unwrap_or_default())
}

fn variables(group: &Group) -> Vec<String> {
    let tokens = content(group);
    let names = tokens.iter().enumerate().flat_map(|(at, token)| match token {
        TokenTree::Group(inner) => variables(inner),
        TokenTree::Ident(name) if at > 0 && is(&tokens[at - 1], "$") => vec![name.to_string()],
        _ => Vec::new(),
    });
    names.collect()
}

fn match_all(pattern: &Group, input: TokenStream) -> syn::Result<Captures> {
    (|input: ParseStream<'_>| match_prefix(&content(pattern), input)).parse2(input)
}

fn match_prefix(mut pattern: &[TokenTree], input: ParseStream<'_>) -> syn::Result<Captures> {
    let mut captures = Captures::new();
    loop {
        pattern = match pattern {
            [] => return Ok(captures),
            [dollar, TokenTree::Ident(name), _, TokenTree::Ident(kind), rest @ ..] if is(dollar, "$") => {
                captures.insert(name.to_string(), Capture::Tokens(fragment(&kind.to_string(), input)?));
                rest
            }
            [dollar, TokenTree::Group(body), rest @ ..] if is(dollar, "$") => {
                let (separator, operator, rest) = repetition(rest);
                let limit = if operator.is_some_and(|operator| is(operator, "?")) { 1 } else { usize::MAX };
                let next = |round| match_round(if round == 0 { &[] } else { separator }, body, input);
                let mut rounds: Vec<Captures> = (0..limit).map_while(next).collect();
                for name in variables(body) {
                    let values = rounds.iter_mut().filter_map(|round| round.remove(&name)).collect();
                    captures.insert(name, Capture::Repeated(values));
                }
                rest
            }
            [expected, rest @ ..] => {
                match (expected, input.parse()?) {
                    (TokenTree::Group(expected), TokenTree::Group(found)) if expected.delimiter() == found.delimiter() => {
                        captures.extend(match_all(expected, found.stream())?);
                    }
                    (_, found) if expected.to_string() == found.to_string() => {}
                    _ => return Err(input.error("unexpected token")),
                }
                rest
            }
        };
    }
}

fn match_round(separator: &[TokenTree], body: &Group, input: ParseStream<'_>) -> Option<Captures> {
    let attempt = input.fork();
    match_prefix(separator, &attempt).ok()?;
    let captures = match_prefix(&content(body), &attempt).ok().filter(|_| attempt.cursor() != input.cursor())?;
    input.advance_to(&attempt);
    Some(captures)
}

fn fragment(kind: &str, input: ParseStream<'_>) -> syn::Result<TokenStream> {
    fn take<T: Parse + ToTokens>(input: ParseStream<'_>) -> syn::Result<TokenStream> {
        Ok(input.parse::<T>()?.into_token_stream())
    }
    match kind {
        "expr" => take::<syn::Expr>(input),
        "ident" => take::<syn::Ident>(input),
        "item" => take::<syn::Item>(input),
        "lifetime" => take::<syn::Lifetime>(input),
        "literal" => take::<syn::Lit>(input),
        "meta" => take::<syn::Meta>(input),
        "pat" => syn::Pat::parse_multi(input).map(ToTokens::into_token_stream),
        "path" | "ty" => take::<syn::Type>(input),
        "vis" => take::<syn::Visibility>(input),
        _ => take::<TokenTree>(input),
    }
}

fn transcribe(template: &Group, captures: &Captures) -> TokenStream {
    let (tokens, mut output) = (content(template), TokenStream::new());
    let mut remaining = &tokens[..];
    loop {
        let (expansion, rest) = match remaining {
            [] => return output,
            [dollar, TokenTree::Ident(name), rest @ ..] if is(dollar, "$") => match captures.get(&name.to_string()) {
                Some(Capture::Tokens(tokens)) => (tokens.clone(), rest),
                _ if name == "crate" => (quote!(crate), rest),
                _ => (quote!(#dollar #name), rest),
            },
            [dollar, TokenTree::Group(body), rest @ ..] if is(dollar, "$") => {
                let (separator, _, rest) = repetition(rest);
                (repeat(body, separator, captures), rest)
            }
            [TokenTree::Group(group), rest @ ..] => {
                (Group::new(group.delimiter(), transcribe(group, captures)).into_token_stream(), rest)
            }
            [token, rest @ ..] => (token.to_token_stream(), rest),
        };
        output.extend(expansion);
        remaining = rest;
    }
}

fn repeat(body: &Group, separator: &[TokenTree], captures: &Captures) -> TokenStream {
    let used: Vec<_> = variables(body).iter().filter_map(|name| captures.get_key_value(name)).collect();
    let lengths =
        used.iter().filter_map(|(_, capture)| if let Capture::Repeated(all) = capture { Some(all.len()) } else { None });
    let mut output = TokenStream::new();
    for round in 0..lengths.min().unwrap_or(0) {
        let current = used.iter().map(|&(name, capture)| match capture {
            Capture::Repeated(all) => (name.clone(), all[round].clone()),
            Capture::Tokens(_) => (name.clone(), capture.clone()),
        });
        if round > 0 {
            output.extend(separator.iter().cloned());
        }
        output.extend(transcribe(body, &current.collect()));
    }
    output
}
