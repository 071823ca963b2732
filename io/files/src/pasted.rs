//! Text that was copied from a terminal or a page: tables drawn with lines, as `psql`, `mysql` and Markdown have them, and fences of code.
//! Lines keep their numbers.

/// The text between the fences that it begins and ends with; `None` if it has none.
pub(crate) fn without_fence(text: &[u8]) -> Option<Vec<u8>> {
    const FENCE: &[u8] = b"```";
    let text = text.strip_prefix(FENCE)?;
    let inner = &text[memchr::memchr(b'\n', text)?..];
    let end = memchr::memmem::rfind(inner, FENCE)?;
    inner[end + FENCE.len()..].trim_ascii().is_empty().then(|| inner[..end].to_vec())
}

/// The rows of a drawn table with `|` between their fields; `None` if it is none.
pub(crate) fn table(text: &[u8]) -> Option<Vec<u8>> {
    let lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect();
    // The line below the names, or the one above them.
    lines.iter().filter(|line| !line.is_empty()).take(2).find(|line| is_rule(line))?;
    let is_row = |line: &&[u8]| line.contains(&b'|') && !is_rule(line);
    let last = lines.iter().rposition(is_row)?;
    let has_borders =
        lines.iter().filter(|line| is_row(line)).all(|line| line.len() > 1 && line[0] == b'|' && line.ends_with(b"|"));
    let mut out = Vec::with_capacity(text.len());
    // How many rows there are may be said below them.
    for line in &lines[..=last] {
        if is_row(line) {
            out.extend_from_slice(if has_borders { &line[1..line.len() - 1] } else { line });
        } else if !line.is_empty() && !is_rule(line) {
            return None;
        }
        out.push(b'\n');
    }
    Some(out)
}

/// Whether a line is drawn: `----+----`, `|---|---:|`.
fn is_rule(line: &[u8]) -> bool {
    let drawn = line.iter().all(|byte| matches!(byte, b'-' | b'=' | b'+' | b'|' | b':' | b' '));
    drawn && line.iter().any(|byte| matches!(byte, b'+' | b'|')) && memchr::memmem::find(line, b"--").is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawn_tables_are_rows() {
        for (text, expected) in [
            (" id | name \n----+------\n  1 | a b  \n(1 row)\n\n", Some("id | name\n\n1 | a b\n")),
            ("+----+---+\n| id | n |\n+----+---+\n|  1 |   |\n+----+---+\n1 row in set\n", Some("\n id | n \n\n  1 |   \n")),
            ("| a | b |\n|--:|---|\n| 1 | 2 |", Some(" a | b \n\n 1 | 2 \n")),
            ("a|b\n1|2\n", None),
            ("a|b\n--|--\n1|2\nother\n3|4\n", None),
            ("--\n--\n", None),
        ] {
            assert_eq!(table(text.as_bytes()).map(|text| String::from_utf8(text).unwrap()).as_deref(), expected, "{text}");
        }
        assert_eq!(without_fence(b"```csv\na,b\n```\n").as_deref(), Some(&b"\na,b\n"[..]));
        assert_eq!((without_fence(b"```csv\na,b\n"), without_fence(b"a\n")), (None, None));
    }
}
