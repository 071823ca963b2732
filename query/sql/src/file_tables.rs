//! Files in FROM: `FROM 'sales/*.csv'` and `FROM read_csv('x.csv', header = false)` become tables of the statement's own, which the binder
//! sees as any other. The engine supplies their rows. The files of the views that a statement names are among them.

use std::hash::{DefaultHasher, Hash, Hasher};

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};
use stoa_plan::names::{LocalName, TableName};

use crate::dialect::StoredSql;
use crate::rewrite::tokenize_as;
use crate::search_path::{MAX_VIEW_DEPTH, Resolved, SearchPath};
use crate::token::fold;
use crate::{Catalog, CatalogEntry, FileOptions, FileTable, SqlError, Statement};

/// Begins the name of the table of a file.
const FILE: &str = "file:";

/// The functions that read files, and the format that each stands for.
const FUNCTIONS: [(&str, Option<&str>); 11] = [
    ("read_csv", Some("csv")),
    ("read_csv_auto", Some("csv")),
    ("read_json", Some("json")),
    ("read_json_auto", Some("json")),
    ("read_parquet", Some("parquet")),
    ("parquet_scan", Some("parquet")),
    ("read_arrow", Some("arrow")),
    ("iceberg_scan", Some("iceberg")),
    ("delta_scan", Some("delta")),
    ("read_xlsx", None),
    ("read_file", None),
];

/// One level of parentheses.
#[derive(Clone, Copy, Default)]
pub(crate) struct Level {
    /// A SELECT or UPDATE is open, so that FROM names tables: in functions it stands between arguments.
    pub selects: bool,
    /// The tables of its FROM clause follow.
    pub tables: bool,
}

/// Tokens with names in the place of files, and these files.
type Named = (Vec<TokenWithSpan>, Vec<FileTable>);

/// A statement whose files are tables, and these; `None` if it reads no file but those that the catalog has as tables.
/// A table that [`Catalog::needs_streaming`] counts as a file, but is not listed.
///
/// # Errors
/// If the arguments of a function that reads files are none.
pub fn file_tables(statement: &Statement, catalog: &dyn Catalog) -> Result<Option<(Statement, Vec<FileTable>)>, SqlError> {
    let mut views = Views { catalog, path: SearchPath::Session, depth: 0, seen: vec![], files: vec![], streams: false };
    let mut renamed = None;
    match (statement, statement.query_text()) {
        (Statement::Describe { name }, _) => views.add(SearchPath::Session.resolve(catalog, None, None, name))?,
        // The stored text of a view keeps the names of its files.
        (Statement::CreateView { query, .. } | Statement::CreateTemporaryView { query, .. }, _) => {
            views.add_text(query.tokens().to_vec(), None)?;
        }
        // An INSERT of literals has been read without tokens.
        (_, Some(query)) if query.has_tokens() => {
            views.add_named(query.tokens(), None)?;
            if let Some((tokens, files)) = with_names(query.tokens(), |file| unused_name(file, query.tokens(), catalog))? {
                views.files.extend(files);
                renamed = Some(statement.with_query_text(query.with_tokens(tokens)));
            }
        }
        _ => {}
    }
    let are_open = renamed.is_none() && views.files.iter().all(|file| catalog.table(&file.name).is_some());
    Ok((!are_open || views.streams).then(|| (renamed.unwrap_or_else(|| statement.clone()), views.files)))
}

/// A name for a file of a statement that no relation of its text or of the catalog has, so that neither hides the other.
fn unused_name(file: &FileTable, tokens: &[TokenWithSpan], catalog: &dyn Catalog) -> String {
    let name = file.name.as_str();
    let is_taken = tokens.iter().any(|token| matches!(&token.token, Token::Word(word) if word.value.eq_ignore_ascii_case(name)))
        || SearchPath::Session.resolve(catalog, None, None, name).entry.is_some();
    if is_taken { LocalName::of_statement(name).encode() } else { name.to_owned() }
}

/// The tokens of a view with names in the place of its files. A name depends on its files and options alone, so that all views of a
/// statement agree on it.
pub(crate) fn of_view(tokens: Vec<TokenWithSpan>) -> Result<Named, SqlError> {
    let name = |file: &FileTable| {
        let mut hasher = DefaultHasher::new();
        (&file.paths, &file.options).hash(&mut hasher);
        LocalName::Temporary { name: &named(file.paths.clone(), vec![]).name, tag: &format!("{:x}", hasher.finish()) }.encode()
    };
    Ok(with_names(&tokens, name)?.unwrap_or((tokens, vec![])))
}

/// Whether a name is that of a file of a view, which is in no database.
pub(crate) fn is_file(name: &Ident) -> bool {
    matches!(LocalName::decode(&name.value), LocalName::Temporary { name, .. } if name.starts_with(FILE))
}

/// Collects the files of views.
struct Views<'a> {
    catalog: &'a dyn Catalog,
    /// The search path and nesting depth of the text that is read.
    path: SearchPath,
    depth: u32,
    /// The views that were looked at, and whether each is temporary: they may read each other.
    seen: Vec<(String, bool)>,
    /// A name was found that [`Catalog::needs_streaming`].
    streams: bool,
    files: Vec<FileTable>,
}

impl Views<'_> {
    /// Those of the view of a name, if there is one.
    fn add(&mut self, Resolved { name, entry, temporary }: Resolved) -> Result<(), SqlError> {
        self.streams |= entry.is_none() && self.catalog.needs_streaming(&name);
        let Some(CatalogEntry::View(text)) = entry else { return Ok(()) };
        // The binder reports views that are nested too deeply.
        if self.depth >= MAX_VIEW_DEPTH || self.seen.contains(&(name.clone(), temporary)) {
            return Ok(());
        }
        self.seen.push((name.clone(), temporary));
        let StoredSql { text, dialect, .. } = StoredSql::decode(&text);
        let outside = (self.path, self.depth);
        (self.path, self.depth) = (SearchPath::of_view(temporary), self.depth + 1);
        self.add_text(tokenize_as(text, dialect)?, TableName::decode(&name).database)?;
        (self.path, self.depth) = outside;
        Ok(())
    }

    /// Those of the text of a view in a database.
    fn add_text(&mut self, tokens: Vec<TokenWithSpan>, database: Option<&str>) -> Result<(), SqlError> {
        let (tokens, mut files) = of_view(tokens)?;
        files.retain(|file| !self.files.contains(file));
        self.files.extend(files);
        self.add_named(&tokens, database)
    }

    /// Those of the views that a text names.
    fn add_named(&mut self, tokens: &[TokenWithSpan], database: Option<&str>) -> Result<(), SqlError> {
        let name = |at: usize| match &tokens.get(at)?.token {
            Token::Word(word) => Some(fold(&word.value, word.quote_style)),
            _ => None,
        };
        let mut levels = vec![Level::default()];
        for at in (0..tokens.len()).filter(|at| precedes_table(tokens, *at, &mut levels)) {
            let Some(first) = name(at + 1) else { continue };
            let second = tokens.get(at + 2).filter(|token| token.token == Token::Period).and_then(|_| name(at + 3));
            let (qualifier, name) = second.as_ref().map_or((None, &first), |second| (Some(first.as_str()), second));
            self.add(self.path.resolve(self.catalog, database, qualifier, name))?;
        }
        Ok(())
    }
}

/// `None` if there are no files. `name` gives that of the table of a file.
fn with_names(tokens: &[TokenWithSpan], name: impl Fn(&FileTable) -> String) -> Result<Option<Named>, SqlError> {
    // Most queries have none, and are not copied.
    let begins = |two: &[TokenWithSpan]| {
        let before = [Keyword::FROM, Keyword::JOIN, Keyword::USING].into_iter().any(|word| is(&two[0].token, word));
        let is_file = |text: &str| before || (two[0].token == Token::Comma && text.contains(['.', '/']));
        text(&two[1].token).is_some_and(is_file) || function(&two[1].token).is_some()
    };
    if !tokens.windows(2).any(begins) {
        return Ok(None);
    }
    let (mut out, mut found, mut levels) = (Vec::with_capacity(tokens.len()), vec![], vec![Level::default()]);
    let (mut at, mut expects) = (0, false);
    while let Some(token) = tokens.get(at) {
        if expects && let Some((table, end)) = table(&tokens[at..])? {
            let table = add(&mut found, table);
            out.push(word(token, &name(table)));
            at += end;
            if !has_alias(tokens.get(at)) {
                out.push(word(token, table.name.trim_start_matches(FILE)));
            }
            expects = false;
            continue;
        }
        expects = precedes_table(tokens, at, &mut levels);
        out.push(token.clone());
        at += 1;
    }
    let files: Vec<FileTable> = found.into_iter().map(|file| FileTable { name: name(&file), ..file }).collect();
    Ok((!files.is_empty()).then_some((out, files)))
}

/// As [`follows_table`], and behind the USING of a DELETE or MERGE.
fn precedes_table(tokens: &[TokenWithSpan], at: usize, levels: &mut Vec<Level>) -> bool {
    let token = &tokens[at];
    follows_table(token, levels, tokens.get(at.wrapping_sub(1))) || levels.len() == 1 && is(&token.token, Keyword::USING)
}

/// Whether a table follows a token.
pub(crate) fn follows_table(token: &TokenWithSpan, levels: &mut Vec<Level>, before: Option<&TokenWithSpan>) -> bool {
    match &token.token {
        Token::LParen => {
            // `FROM ('x.csv' JOIN ...)` is as good as without the parenthesis.
            let tables =
                levels.last().is_some_and(|level| level.tables) && before.is_some_and(|token| is_before_table(&token.token));
            levels.push(Level { selects: false, tables });
            return tables;
        }
        Token::RParen if levels.len() > 1 => {
            levels.pop();
            return false;
        }
        _ => {}
    }
    let Some(level) = levels.last_mut() else { return false };
    match &token.token {
        Token::Comma => level.tables,
        Token::Word(Word { keyword, quote_style: None, .. }) => match keyword {
            Keyword::SELECT | Keyword::UPDATE => {
                *level = Level { selects: true, tables: false };
                false
            }
            // `IS DISTINCT FROM` compares.
            Keyword::FROM if !before.is_some_and(|token| is(&token.token, Keyword::DISTINCT)) => {
                // `FROM t SELECT a`.
                let begins = before.is_none_or(|before| is(&before.token, Keyword::UNION) || is(&before.token, Keyword::ALL));
                level.tables = level.selects || begins;
                level.tables
            }
            Keyword::JOIN => level.tables,
            Keyword::WHERE
            | Keyword::VALUES
            | Keyword::GROUP
            | Keyword::HAVING
            | Keyword::ORDER
            | Keyword::LIMIT
            | Keyword::OFFSET
            | Keyword::WINDOW
            | Keyword::QUALIFY
            | Keyword::UNION
            | Keyword::EXCEPT
            | Keyword::INTERSECT
            | Keyword::FETCH => {
                level.tables = false;
                false
            }
            _ => false,
        },
        _ => false,
    }
}

fn is(token: &Token, keyword: Keyword) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.keyword == keyword)
}

fn is_before_table(token: &Token) -> bool {
    matches!(token, Token::Comma) || is(token, Keyword::FROM) || is(token, Keyword::JOIN)
}

/// Whether a name for the table follows it.
fn has_alias(token: Option<&TokenWithSpan>) -> bool {
    match token.map(|token| &token.token) {
        Some(Token::Word(word)) => word.quote_style.is_some() || matches!(word.keyword, Keyword::AS | Keyword::NoKeyword),
        _ => false,
    }
}

fn word(place: &TokenWithSpan, name: &str) -> TokenWithSpan {
    let ident = Ident::with_quote('"', name);
    TokenWithSpan { token: Token::make_word(&ident.value, Some('"')), span: place.span }
}

/// Adds a table under a name that no other has, unless the same is there.
fn add(found: &mut Vec<FileTable>, table: FileTable) -> &FileTable {
    if let Some(same) = found.iter().position(|other| other.paths == table.paths && other.options == table.options) {
        return &found[same];
    }
    let base = table.name.clone();
    let taken = |name: &String| found.iter().any(|other| other.name == *name);
    let name = (1..).map(|number| if number == 1 { base.clone() } else { format!("{base}_{number}") }).find(|name| !taken(name));
    found.push(FileTable { name: name.unwrap_or(base), ..table });
    &found[found.len() - 1]
}

/// The function that reads files of a name, and its format.
fn function(token: &Token) -> Option<&'static (&'static str, Option<&'static str>)> {
    let Token::Word(word) = token else { return None };
    FUNCTIONS.iter().find(|(name, _)| word.quote_style.is_none() && word.value.eq_ignore_ascii_case(name))
}

/// The table that tokens begin with, and how many they are.
pub(crate) fn table(tokens: &[TokenWithSpan]) -> Result<Option<(FileTable, usize)>, SqlError> {
    let Some(first) = tokens.first() else { return Ok(None) };
    if let Some(path) = text(&first.token) {
        return Ok(Some((named(vec![path.to_owned()], vec![]), 1)));
    }
    let called = tokens.get(1).is_some_and(|token| token.token == Token::LParen);
    let Some((name, format)) = function(&first.token).filter(|_| called) else { return Ok(None) };
    let (mut paths, mut options): (Vec<String>, FileOptions) = (vec![], vec![]);
    options.extend(format.map(|format| ("format".to_owned(), format.to_owned())));
    let mut at = 2;
    loop {
        let Some(token) = tokens.get(at) else { return Err(SqlError::new("missing closing parenthesis")) };
        let wrong = || {
            SqlError::at(
                format!("expected a quoted file name or an option such as header = true, found {token}"),
                token.span.start,
            )
        };
        match &token.token {
            Token::RParen => break,
            Token::Comma | Token::LBracket | Token::RBracket => at += 1,
            Token::Word(option)
                if matches!(tokens.get(at + 1).map(|t| &t.token), Some(Token::Eq | Token::RArrow | Token::Assignment)) =>
            {
                let (value, length) = option_value(&tokens[at + 2..]).ok_or_else(wrong)?;
                options.push((option.value.to_lowercase(), value));
                at += 2 + length;
            }
            other => {
                paths.push(text(other).ok_or_else(wrong)?.to_owned());
                at += 1;
            }
        }
    }
    if paths.is_empty() {
        return Err(SqlError::at(format!("{name} requires a file name"), first.span.start));
    }
    Ok(Some((named(paths, options), at + 1)))
}

/// The value that tokens begin with, and how many they are.
fn option_value(tokens: &[TokenWithSpan]) -> Option<(String, usize)> {
    let (first, second) = (&tokens.first()?.token, tokens.get(1).map(|token| &token.token));
    let is_time = [Keyword::DATE, Keyword::TIMESTAMP, Keyword::TIMESTAMPTZ].into_iter().any(|ty| is(first, ty));
    Some(match (first, second) {
        (_, Some(second)) if is_time && let Some(time) = text(second) => (time.to_owned(), 2),
        (Token::Minus, Some(Token::Number(number, _))) => (format!("-{number}"), 2),
        (Token::Number(number, _), _) => (number.clone(), 1),
        (Token::Word(word), _) => (word.value.clone(), 1),
        (other, _) => (text(other)?.to_owned(), 1),
    })
}

fn text(token: &Token) -> Option<&str> {
    match token {
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Some(text),
        _ => None,
    }
}

/// A table with the name of its first file, without folders and what is behind the first point; of a pattern, that of the folder.
fn named(paths: Vec<String>, options: FileOptions) -> FileTable {
    let stem = |part: &str| part.split('.').next().unwrap_or_default().to_owned();
    let is_name = |stem: &String| stem.chars().any(char::is_alphanumeric) && !stem.contains(['*', '?', '[']);
    let stem = paths[0].rsplit(['/', '\\']).map(stem).find(is_name).unwrap_or_else(|| "files".to_owned());
    FileTable { name: format!("{FILE}{stem}"), paths, options }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bind::NoTables;
    use crate::parse;

    /// The names and files that a statement reads.
    fn found(sql: &str) -> Vec<(String, Vec<String>)> {
        let statement = parse(sql).unwrap().remove(0);
        let tables = file_tables(&statement, &NoTables).unwrap().map(|(_, tables)| tables).unwrap_or_default();
        tables.into_iter().map(|table| (table.name, table.paths)).collect()
    }

    #[test]
    fn texts_are_tables_only_where_tables_stand() {
        let table = |name: &str, paths: &[&str]| {
            (format!("file:{name}"), paths.iter().map(|path| (*path).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(
            found("SELECT * FROM 'a/x.csv' JOIN 'y.parquet' y ON x.a = y.a"),
            [table("x", &["a/x.csv"]), table("y", &["y.parquet"])]
        );
        assert_eq!(
            found("SELECT count(*) FROM t, read_csv(['a.csv', 'b.csv'], header = false) WHERE b = 'c.csv'"),
            [table("a", &["a.csv", "b.csv"])]
        );
        assert_eq!(
            found("SELECT (SELECT max(a) FROM 'x.csv'), trim(BOTH 'x' FROM 'y.csv') FROM 'x.csv' AS z"),
            [table("x", &["x.csv"])]
        );
        assert_eq!(found("SELECT * FROM t, 'x.csv' x WHERE x.a IN ('1.5', 'b')"), [table("x", &["x.csv"])]);
        assert_eq!(found("INSERT INTO t SELECT * FROM 'x.csv'"), [table("x", &["x.csv"])]);
        assert_eq!(found("SELECT * FROM '../sales/2*.csv'"), [table("sales", &["../sales/2*.csv"])]);
        for sql in [
            "SELECT substring('abc' FROM 'b')",
            "SELECT a IS DISTINCT FROM 'x' FROM t",
            "SELECT a FROM t WHERE a IN ('x', 'y') ORDER BY 'x'",
            "INSERT INTO t VALUES ('a', 'b')",
        ] {
            assert_eq!(found(sql), [], "{sql}");
        }
    }

    #[test]
    fn options_follow_the_files() {
        let statement = parse("SELECT * FROM read_csv('x.csv', delimiter => ';', header = false, skip = 2)").unwrap().remove(0);
        let (_, tables) = file_tables(&statement, &NoTables).unwrap().unwrap();
        let options = [("format", "csv"), ("delimiter", ";"), ("header", "false"), ("skip", "2")];
        assert_eq!(tables[0].options, options.map(|(name, value)| (name.to_owned(), value.to_owned())));
        for sql in ["SELECT * FROM read_csv()", "SELECT * FROM read_csv('x', 3)"] {
            assert!(file_tables(&parse(sql).unwrap()[0], &NoTables).is_err(), "{sql}");
        }
    }
}
