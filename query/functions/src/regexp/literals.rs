//! The literals that a regular expression requires, as a prefilter for scans.

use regex_syntax::hir::{Hir, HirKind, Look};

/// Longer expressions are not analyzed.
const MAX_BYTES: usize = 1024;

/// A LIKE pattern, escaped by backslashes, that matches a superset of the strings that a regular expression without flags matches.
#[must_use]
pub fn like_superset(expression: &str) -> Option<String> {
    let hir = regex_syntax::parse(Some(expression).filter(|own| own.len() <= MAX_BYTES)?).ok()?;
    let parts = if let HirKind::Concat(parts) = hir.kind() { &parts[..] } else { std::slice::from_ref(&hir) };
    let (start, parts) = parts.strip_prefix(&[Hir::look(Look::Start)]).map_or(("%", parts), |rest| ("", rest));
    let (end, parts) = parts.strip_suffix(&[Hir::look(Look::End)]).map_or(("%", parts), |rest| ("", rest));
    let mut pattern = start.to_owned();
    parts.iter().for_each(|part| append(part, &mut pattern));
    Some(pattern + end)
}

fn append(hir: &Hir, pattern: &mut String) {
    match hir.kind() {
        HirKind::Literal(literal) if let Ok(text) = str::from_utf8(&literal.0) => {
            pattern.extend(text.chars().flat_map(|own| ['\\', own]));
        }
        HirKind::Capture(group) => append(&group.sub, pattern),
        HirKind::Concat(parts) => parts.iter().for_each(|part| append(part, pattern)),
        _ => pattern.push('%'),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_required_literals_are_kept() {
        for (expression, expected) in
            [("a(b[0-9]+)%", r"%\a\b%\%%"), ("^ab?c$", r"\a%\c"), ("ab|cd", "%%%"), ("(?mi)^a1", r"%%%\1%")]
        {
            assert_eq!(super::like_superset(expression).unwrap(), expected);
        }
    }
}
