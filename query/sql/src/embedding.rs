//! What programs ask of a text before they run it: which tables it may read, which values it takes, and one INSERT for many rows.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};
use stoa_admin::quote_identifier;

use crate::dialect::StoredSql;
use crate::file_tables::{Level, follows_table};
use crate::rewrite;
use crate::token::{Lines, closing};
use crate::{SqlError, token};

/// The names in a text that stand where tables do, in lower case unless quoted; names of WITH queries are among them.
#[must_use]
pub fn table_names(sql: &str) -> Vec<String> {
    let Ok(tokens) = rewrite::tokenize(sql) else { return vec![] };
    let mut names = Vec::new();
    for rest in table_positions(&tokens) {
        if let Token::Word(word) = &rest[0].token
            && !is_keyword(&rest[0].token, Keyword::SELECT)
            && !matches!(rest.get(1).map(|next| &next.token), Some(Token::LParen | Token::Period))
        {
            let name = token::fold(&word.value, word.quote_style);
            if !names.contains(&name) {
                names.push(name);
            }
        }
    }
    names
}

/// Replaces each `database.table` in a query for which `replacement` returns a text. It gets the database in lower case.
pub fn replace_qualified_tables(sql: &str, mut replacement: impl FnMut(&str, &str) -> Option<String>) -> String {
    let (tokens, lines) = (rewrite::tokenize(sql).unwrap_or_default(), Lines::new(sql));
    let (mut replaced, mut end) = (String::new(), 0);
    for rest in table_positions(&tokens) {
        if let [first, period, last, ..] = rest
            && let (Token::Word(database), Token::Period, Token::Word(table)) = (&first.token, &period.token, &last.token)
            && let Some(before) = sql.get(end..lines.offset(first.span.start))
            && let Some(text) = replacement(&database.value.to_lowercase(), &token::fold(&table.value, table.quote_style))
        {
            replaced.extend([before, &text]);
            end = lines.offset(last.span.end);
        }
    }
    replaced + sql.get(end..).unwrap_or_default()
}

/// The remaining tokens, at least one, at each position where a table can begin.
fn table_positions(tokens: &[TokenWithSpan]) -> Vec<&[TokenWithSpan]> {
    let begins = Level { selects: true, tables: false };
    let (mut positions, mut levels, mut expects) = (Vec::new(), vec![begins], false);
    for (at, token) in tokens.iter().enumerate() {
        if expects {
            positions.push(&tokens[at..]);
        }
        if token.token == Token::SemiColon {
            levels = vec![begins];
        }
        // MERGE and DELETE have their other tables after USING.
        expects = follows_table(token, &mut levels, tokens[..at].last()) || is_keyword(&token.token, Keyword::USING);
    }
    positions
}

/// All identifiers and keywords of a text, without their quotes.
///
/// # Errors
/// If the text cannot be tokenized.
pub fn identifiers(sql: &str) -> Result<Vec<String>, SqlError> {
    let StoredSql { text: sql, dialect, .. } = StoredSql::decode(sql);
    let tokens = rewrite::tokenize_as(sql, dialect)?;
    let identifier = |(at, token): (usize, &TokenWithSpan)| match &token.token {
        Token::Word(word) => Some(word.value.clone()),
        // The parser accepts `database.'table'`.
        Token::SingleQuotedString(name) if at > 0 && tokens[at - 1].token == Token::Period => Some(name.clone()),
        _ => None,
    };
    Ok(tokens.iter().enumerate().filter_map(identifier).collect())
}

/// What stands for a value in a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parameter {
    /// `?`: the next value.
    Next,
    /// `$2`, `?2` or `:2`: a value by its number, from 1 on.
    Number(usize),
    /// `$name` or `:name`.
    Name(String),
}

/// A text with `?` for each of its parameters, at the same places, and what they are. Those inside PREPARE belong to its EXECUTE, and stay.
///
/// # Errors
/// If the text cannot be read.
pub fn parameters(sql: &str) -> Result<(Cow<'_, str>, Vec<Parameter>), SqlError> {
    if !sql.contains(['?', '$', ':']) {
        return Ok((Cow::Borrowed(sql), vec![]));
    }
    let tokens = rewrite::tokenize(sql)?;
    let (lines, mut places, mut found) = (Lines::new(sql), BTreeSet::new(), BTreeMap::new());
    let statements = tokens.split(|token| token.token == Token::SemiColon);
    for tokens in statements.filter(|tokens| token::keyword(tokens.first()) != Keyword::PREPARE) {
        for at in 0..tokens.len() {
            let Some((parameter, last)) = parameter(tokens, at) else { continue };
            if parameter != Parameter::Next {
                places.insert((lines.offset(tokens[at].span.start), lines.offset(last.span.end)));
            }
            found.insert(tokens[at].span.start, parameter);
        }
    }
    // The tokens of `FROM ... SELECT ...` are not in the order of the text; `places` and `found` are.
    let found = found.into_values().collect();
    let (mut text, mut end) = (String::new(), 0);
    for (from, to) in places {
        text.push_str(sql.get(end..from).unwrap_or_default());
        text.push('?');
        // What follows keeps its place, for errors.
        text.extend(std::iter::repeat_n(' ', sql.get(from + 1..to).map_or(0, |rest| rest.chars().count())));
        end = to;
    }
    if end == 0 {
        return Ok((Cow::Borrowed(sql), found));
    }
    text.push_str(sql.get(end..).unwrap_or_default());
    Ok((Cow::Owned(text), found))
}

/// Replaces each `?` that has a value with a constant, for protocols that cannot send its type.
///
/// # Errors
/// If the text cannot be tokenized, or a value has no literal.
pub fn inline_parameters(sql: &str, values: &[Option<&stoa_plan::Literal>]) -> Result<String, SqlError> {
    let (lines, mut text, mut end) = (Lines::new(sql), String::new(), 0);
    let tokens = rewrite::tokenize(sql)?;
    // The parser refuses its parameters.
    if crate::parse::pipeline::begins(&tokens) {
        return Ok(sql.to_owned());
    }
    let placeholders = tokens.into_iter().filter(|token| matches!(token.token, Token::Placeholder(_)));
    let places: BTreeSet<usize> = placeholders.map(|token| lines.offset(token.span.start)).collect();
    for (at, value) in places.into_iter().zip(values).filter_map(|(at, value)| Some((at, (*value)?))) {
        text.extend([sql.get(end..at).unwrap_or_default(), " ", &crate::variables::constant_sql(value)?]);
        end = at + 1;
    }
    Ok(text + sql.get(end..).unwrap_or_default())
}

/// The parameter that begins at a token, and its last one.
pub(crate) fn parameter(tokens: &[TokenWithSpan], at: usize) -> Option<(Parameter, &TokenWithSpan)> {
    let of = |name: &str| match name.parse() {
        Ok(number) => Parameter::Number(number),
        Err(_) => Parameter::Name(name.to_owned()),
    };
    let token = &tokens[at];
    match &token.token {
        Token::Placeholder(written) if written == "?" => Some((Parameter::Next, token)),
        Token::Placeholder(written) => Some((of(written.trim_start_matches(['?', '$', ':'])), token)),
        Token::Colon => {
            let next = tokens.get(at + 1).filter(|next| next.span.start == token.span.end)?;
            let operand = is_separator(&tokens[..at], token);
            match &next.token {
                Token::Word(Word { value, quote_style: None, .. }) if !operand => Some((Parameter::Name(value.clone()), next)),
                Token::Number(number, _) if !operand && !opens_subscript(&tokens[..at]) => Some((of(number), next)),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Whether a colon follows an operand, as in the path `a:b`, the slice `a[1:2]` and the struct `{'a':1}`.
fn is_separator(before: &[TokenWithSpan], colon: &TokenWithSpan) -> bool {
    let Some((last, earlier)) = before.split_last() else { return false };
    match &last.token {
        Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_) | Token::RBracket | Token::RBrace => true,
        Token::Word(_) | Token::RParen if last.span.end == colon.span.start => true,
        Token::Word(word) if word.quote_style.is_some() => true,
        Token::Word(_) if token::keyword(earlier.last()) == Keyword::LAMBDA && is_argument(earlier) => true,
        // After a space, a word may be a keyword before a parameter, unless it begins an element.
        Token::Word(word) => {
            let begins =
                earlier.last().is_some_and(|token| matches!(token.token, Token::LBrace | Token::LBracket | Token::Comma));
            let prefixes = [Keyword::NOT, Keyword::CASE, Keyword::INTERVAL, Keyword::DATE, Keyword::TIME, Keyword::TIMESTAMP];
            begins && !prefixes.contains(&word.keyword)
        }
        _ => false,
    }
}

/// Whether the last token follows a comma, as the lambda of a call does.
fn is_argument(tokens: &[TokenWithSpan]) -> bool {
    matches!(tokens, [.., comma, _] if comma.token == Token::Comma)
}

/// Whether the last token is the bracket of a subscript: `a[:2]` is a slice, and `[:2]` a list with a parameter.
fn opens_subscript(tokens: &[TokenWithSpan]) -> bool {
    let [.., before, bracket] = tokens else { return false };
    let is_operand = matches!(
        before.token,
        Token::Word(_) | Token::SingleQuotedString(_) | Token::Placeholder(_) | Token::RParen | Token::RBracket
    );
    bracket.token == Token::LBracket
        && before.span.end == bracket.span.start
        && is_operand
        && !is_keyword(&before.token, Keyword::ARRAY)
}

/// An `INSERT ... VALUES (...)` whose parameters are the columns of a table, so that it inserts a row for each of that; `None` if it is
/// no such statement.
///
/// # Errors
/// If the text cannot be read.
pub fn insert_from(sql: &str, table: &str, columns: &[String]) -> Result<Option<String>, SqlError> {
    let tokens = rewrite::tokenize(sql)?;
    let inserts = tokens
        .first()
        .is_some_and(|first| is_keyword(&first.token, Keyword::INSERT) || is_keyword(&first.token, Keyword::REPLACE));
    let values = tokens.windows(2).position(|two| {
        (is_keyword(&two[0].token, Keyword::VALUES) || is_keyword(&two[0].token, Keyword::VALUE)) && two[1].token == Token::LParen
    });
    let (true, Some(values)) = (inserts, values) else { return Ok(None) };
    let Some(close) = closing(&tokens, values + 1) else { return Ok(None) };
    let (row, rest) = (&tokens[values + 2..close], &tokens[close + 1..]);
    let has_parameters = |tokens: &[TokenWithSpan]| tokens.iter().any(|token| matches!(token.token, Token::Placeholder(_)));
    let is_one_row = rest.iter().all(|token| token.token != Token::SemiColon) || rest.len() == 1;
    let other = rest.first().is_some_and(|next| next.token == Token::Comma) || has_parameters(rest) || !is_one_row;
    if other || has_parameters(&tokens[..values]) || row.iter().any(|token| is_keyword(&token.token, Keyword::DEFAULT)) {
        return Ok(None);
    }
    let lines = Lines::new(sql);
    let mut text = sql.get(..lines.offset(tokens[values].span.start)).unwrap_or_default().to_owned();
    text.push_str("SELECT ");
    let (mut end, mut names) = (lines.offset(tokens[values + 1].span.end), columns.iter());
    for token in row.iter().filter(|token| matches!(token.token, Token::Placeholder(_))) {
        let Some(name) = names.next() else { return Ok(None) };
        text.push_str(sql.get(end..lines.offset(token.span.start)).unwrap_or_default());
        text.push_str(&format!("{}.{}", quote_identifier(table), quote_identifier(name)));
        end = lines.offset(token.span.end);
    }
    text.push_str(sql.get(end..lines.offset(tokens[close].span.start)).unwrap_or_default());
    text.push_str(&format!(" FROM {} ", quote_identifier(table)));
    text.push_str(sql.get(lines.offset(tokens[close].span.end)..).unwrap_or_default());
    Ok(names.next().is_none().then_some(text))
}

fn is_keyword(token: &Token, keyword: Keyword) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.keyword == keyword)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_where_tables_stand() {
        let names = |sql| table_names(sql).join(" ");
        assert_eq!(
            names("SELECT a, b FROM Df JOIN \"Other\" o USING (a), third WHERE extract(year FROM d) = 1"),
            "df Other third"
        );
        assert_eq!(names("INSERT INTO t SELECT * FROM (SELECT x FROM df) WHERE x IN (SELECT y FROM e)"), "df e");
        assert_eq!(names("UPDATE t SET a = df.a FROM df WHERE t.b = df.b"), "df");
        assert_eq!(names("MERGE INTO t USING df ON t.a = df.a WHEN MATCHED THEN DELETE"), "df");
        assert_eq!(names("SELECT 1; SELECT * FROM range(3), a.b, c"), "c");
        assert_eq!(names("SELECT 'FROM x"), "");
    }

    #[test]
    fn parameters_of_every_form_become_question_marks_in_place() {
        let read = |sql| {
            let (text, found) = parameters(sql).unwrap();
            (text.into_owned(), found)
        };
        let name = |name: &str| Parameter::Name(name.to_owned());
        assert_eq!(read("SELECT ?, '?', ?"), ("SELECT ?, '?', ?".to_owned(), vec![Parameter::Next; 2]));
        assert_eq!(
            read("SELECT $2 + $1,\n$größe x"),
            ("SELECT ?  + ? ,\n?      x".to_owned(), vec![Parameter::Number(2), Parameter::Number(1), name("größe")])
        );
        assert_eq!(read("SELECT :a::int, ':b', a[1:2], x:y"), ("SELECT ? ::int, ':b', a[1:2], x:y".to_owned(), vec![name("a")]));
        for sql in
            ["SELECT {'a':1, b :x}", "SELECT a[:2], a[1 :n], '{}':k", "PREPARE p AS SELECT $1, $1", "PREPARE p AS SELECT ?"]
        {
            assert_eq!(read(sql), (sql.to_owned(), vec![]));
        }
        assert_eq!(read("SELECT {'a': :1}, [:2], a[:i], NOT :b").0, "SELECT {'a': ? }, [? ], a[? ], NOT ? ");
        assert_eq!(read("FROM (SELECT $1 AS a) SELECT a - $2").0, "FROM (SELECT ?  AS a) SELECT a - ? ");
    }

    #[test]
    fn an_insert_of_values_takes_the_rows_of_a_table() {
        let columns = ["a".to_owned(), "b".to_owned()];
        let insert = |sql| insert_from(sql, "r", &columns).unwrap();
        assert_eq!(
            insert("INSERT INTO t (x, y) VALUES (?, upper(?)) ON CONFLICT DO NOTHING").as_deref(),
            Some("INSERT INTO t (x, y) SELECT \"r\".\"a\", upper(\"r\".\"b\") FROM \"r\"  ON CONFLICT DO NOTHING")
        );
        for sql in [
            "INSERT INTO t VALUES (?, ?), (1, 2)",
            "INSERT INTO t VALUES (?)",
            "INSERT INTO t VALUES (?, ?, ?)",
            "INSERT INTO t VALUES (?, DEFAULT, ?)",
            "INSERT INTO t VALUES (?, 1) ON DUPLICATE KEY UPDATE a = ?",
            "INSERT INTO t SELECT ?, ?",
            "UPDATE t SET a = ? WHERE b = ?",
        ] {
            assert_eq!(insert(sql), None, "{sql}");
        }
    }
}
