//! Removes function bodies and doc comments before parsing. They are most of the source, and `syn` is slow in a debug build.

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};

pub fn outline(tokens: TokenStream) -> TokenStream {
    let mut kept: Vec<TokenTree> = Vec::new();
    let mut in_signature = false;
    for token in tokens {
        let follows =
            |characters: &str| matches!(kept.last(), Some(TokenTree::Punct(last)) if characters.contains(last.as_char()));
        match token {
            TokenTree::Group(group) if follows("#") && is_doc_comment(&group) => drop(kept.pop()),
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace && !follows("!<") && !names_macro(&kept) => {
                let content = if std::mem::take(&mut in_signature) { TokenStream::new() } else { outline(group.stream()) };
                kept.push(Group::new(Delimiter::Brace, content).into());
            }
            token => {
                match (kept.last(), &token) {
                    (Some(TokenTree::Ident(keyword)), TokenTree::Ident(_)) if keyword == "fn" => in_signature = true,
                    (_, TokenTree::Punct(punct)) if punct.as_char() == ';' => in_signature = false,
                    // The body after `-> !` is kept.
                    (_, TokenTree::Group(group)) if group.delimiter() == Delimiter::Brace => in_signature = false,
                    _ => {}
                }
                kept.push(token);
            }
        }
    }
    kept.into_iter().collect()
}

fn names_macro(tokens: &[TokenTree]) -> bool {
    matches!(tokens, [.., TokenTree::Ident(keyword), _, _] if keyword == "macro_rules")
}

fn is_doc_comment(attribute: &Group) -> bool {
    let tokens: Vec<_> = attribute.stream().into_iter().collect();
    matches!(&tokens[..], [TokenTree::Ident(name), TokenTree::Punct(_), _] if name == "doc")
}
