//! INSERT and REPLACE: their syntax is the parser's, their clauses are checked here.

use sqlparser::ast::{
    Assignment, AssignmentTarget, ConflictTarget, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    Insert as InsertAst, ObjectName, OnConflict, OnConflictAction, OnInsert, SqliteOnConflict, Statement as Ast, TableObject,
};
use sqlparser::tokenizer::{Location, TokenWithSpan};

use super::change::{column_names, set_targets, text};
use super::clauses;
use super::cursor::table_name;
use crate::dialect::StoredSql;
use crate::lexeme::Lexemes;
use crate::literals::Literals;
use crate::parse::tree;
use crate::rewrite::dml;
use crate::token::{Lines, folded};
use crate::{Dialect, Insert, OnDuplicate, QueryText, SqlError, Statement};

/// As [`insert`], if all there is are rows of plain literals.
pub(super) fn of_literals(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Option<Statement> {
    let mut found = Literals::read(Lexemes::Tokens(tokens))?;
    if found.rest.next().is_some() {
        return None;
    }
    statement_of(&found, text(tokens, lines))
}

/// As [`of_literals`], of a text that is nothing else and needs no tokens to see that.
pub(super) fn in_text(sql: &str, dialect: Dialect) -> Option<(Statement, String)> {
    let sql = sql.trim_end_matches([' ', '\t', '\n', '\r', ';']);
    let mut found = Literals::read(Lexemes::Text(sql))?;
    // Places in the text are counted from its beginning.
    if found.rest.next().is_some() || !sql.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return None;
    }
    Some((statement_of(&found, QueryText::of_text(sql).of(dialect))?, StoredSql::new(sql, dialect).encode()))
}

fn statement_of(found: &Literals<'_>, source: QueryText) -> Option<Statement> {
    let on_duplicate = if found.replace { OnDuplicate::Replace } else { OnDuplicate::Refuse };
    let table = found.table.as_ref()?.folded()?.into_owned();
    let columns = found.columns.iter().map(|column| Some(column.folded()?.into_owned())).collect::<Option<_>>()?;
    Some(Statement::Insert(Insert { on_duplicate, ..plain(table, columns, source) }))
}

fn plain(table: String, columns: Vec<String>, source: QueryText) -> Insert {
    let on_duplicate = OnDuplicate::Refuse;
    Insert {
        table,
        columns,
        on_duplicate,
        conflict_key: None,
        assigned: vec![],
        updated: vec![],
        returning: false,
        alias: None,
        source,
    }
}

/// `INSERT INTO ...`, `REPLACE INTO ...`.
pub(super) fn insert(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let place = tokens[0].span.start;
    let tokens = dml::by_name(tokens);
    let tokens = dml::insert_source(&tokens);
    let (parsed, alias) = dml::without_alias(&tokens);
    // The tree of a long statement serves only to check its clauses.
    let shortened = if QueryText::is_long_dml(&parsed) { with_first_row_only(&parsed) } else { None };
    let (Ast::Insert(insert), with) = tree::parse_change(shortened.as_deref().unwrap_or(&parsed[..]))? else {
        return Err(SqlError::at("expected INSERT INTO", place));
    };
    clauses::of_insert(&insert)?;
    let TableObject::TableName(name) = &insert.table else {
        return Err(SqlError::unsupported("INSERT into a table function").placed(place));
    };
    let table = table_name(name, place)?;
    let alias = alias.or_else(|| name.0.last()?.as_ident().cloned()).unwrap_or_else(|| Ident::with_quote('"', &table));
    let source = QueryText::new(parsed.to_vec(), lines.slice(&tokens)).of(lines.dialect);
    let returning = insert.returning.is_some();
    let on_key = on_key(&insert, &alias, place)?;
    let OnKey { on_duplicate, conflict_key, assigned } = on_key;
    let assigned_first = insert.assignments.iter().filter_map(|assignment| match &assignment.target {
        AssignmentTarget::ColumnName(column) => column_name(column),
        AssignmentTarget::Tuple(_) => None,
    });
    let columns = insert.columns.iter().filter_map(column_name).chain(assigned_first).collect();
    let updated = column_names(set_targets(update_assignments(insert.on.as_ref()), &alias)?);
    let plain = plain(table, columns, source.parsed_dml(Ast::Insert(insert), with));
    Ok(Statement::Insert(Insert { on_duplicate, conflict_key, assigned, updated, returning, alias: Some(alias), ..plain }))
}

/// An INSERT of plain literals without its later rows.
fn with_first_row_only(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    let found = Literals::read(Lexemes::Tokens(tokens))?;
    let (Lexemes::Tokens(later), Lexemes::Tokens(clauses)) = (found.after_first_row, found.rest) else { return None };
    Some([&tokens[..tokens.len() - later.len()], clauses].concat())
}

/// The column that a list names.
pub(super) fn column_name(name: &ObjectName) -> Option<String> {
    Some(folded(name.0.last()?.as_ident()?))
}

/// Those of `ON DUPLICATE KEY UPDATE` or `DO UPDATE`.
fn update_assignments(on: Option<&OnInsert>) -> &[Assignment] {
    match on {
        Some(OnInsert::DuplicateKeyUpdate(assignments)) => assignments,
        Some(OnInsert::OnConflict(OnConflict { action: OnConflictAction::DoUpdate(update), .. })) => &update.assignments,
        _ => &[],
    }
}

/// What becomes of rows whose keys are there.
struct OnKey {
    on_duplicate: OnDuplicate,
    conflict_key: Option<Vec<String>>,
    assigned: Vec<String>,
}

fn on_key(insert: &InsertAst, table: &Ident, place: Location) -> Result<OnKey, SqlError> {
    let all = |on_duplicate| OnKey { on_duplicate, conflict_key: None, assigned: vec![] };
    let first = match &insert.or {
        Some(SqliteOnConflict::Replace) => OnDuplicate::Replace,
        Some(SqliteOnConflict::Ignore) => OnDuplicate::Skip,
        Some(other) => return Err(SqlError::unsupported(format!("INSERT {other}")).placed(place)),
        None if insert.replace_into => OnDuplicate::Replace,
        None if insert.ignore => OnDuplicate::Skip,
        None => OnDuplicate::Refuse,
    };
    let Some(on) = &insert.on else { return Ok(all(first)) };
    let update_wins = first == OnDuplicate::Skip && matches!(on, OnInsert::DuplicateKeyUpdate(_));
    if first != OnDuplicate::Refuse && !update_wins {
        return Err(SqlError::at(
            "REPLACE and INSERT IGNORE cannot be combined with ON CONFLICT, nor REPLACE with ON DUPLICATE KEY UPDATE",
            place,
        ));
    }
    let new = new_row(insert);
    match on {
        // `new.id` may then be the value of another column.
        OnInsert::DuplicateKeyUpdate(assignments) if !column_aliases(insert).is_empty() => {
            Ok(OnKey { assigned: column_names(set_targets(assignments, table)?), ..all(OnDuplicate::Update) })
        }
        _ if !column_aliases(insert).is_empty() => {
            Err(SqlError::unsupported("a column alias list with ON CONFLICT").placed(place))
        }
        OnInsert::DuplicateKeyUpdate(assignments) => {
            Ok(OnKey { assigned: assigned(assignments, table, &new)?, ..all(OnDuplicate::Update) })
        }
        OnInsert::OnConflict(OnConflict { conflict_target, action }) => {
            let conflict_key = Some(match conflict_target {
                None => vec![],
                Some(ConflictTarget::Columns(columns)) => columns.iter().map(folded).collect(),
                Some(ConflictTarget::OnConstraint(_)) => {
                    return Err(SqlError::at("ON CONFLICT ON CONSTRAINT is not supported: list the key columns", place));
                }
            });
            match action {
                OnConflictAction::DoNothing => Ok(OnKey { conflict_key, ..all(OnDuplicate::Skip) }),
                OnConflictAction::DoUpdate(update) => {
                    let assigned = assigned(&update.assignments, table, &new)?;
                    Ok(OnKey { conflict_key, assigned, ..all(OnDuplicate::Update) })
                }
            }
        }
        _ => Err(SqlError::unsupported("this clause of INSERT").placed(place)),
    }
}

/// The names in `AS new (a, b)`.
pub(crate) fn column_aliases(insert: &InsertAst) -> &[Ident] {
    insert.insert_alias.as_ref().and_then(|alias| alias.col_aliases.as_deref()).unwrap_or_default()
}

/// What the row that was to be inserted is called.
pub(crate) fn new_row(insert: &InsertAst) -> Ident {
    let alias = insert.insert_alias.as_ref().and_then(|alias| alias.row_alias.0.last()?.as_ident());
    alias.cloned().unwrap_or_else(|| Ident::new("excluded"))
}

/// The columns that are assigned, but for those that take their own new value: keys that are equal hold that already.
pub(crate) fn assigned(assignments: &[Assignment], table: &Ident, new: &Ident) -> Result<Vec<String>, SqlError> {
    let targets = set_targets(assignments, table)?;
    let same = |column: &Ident, value: &Expr| new_value(value, new).is_some_and(|name| folded(name) == folded(column));
    let others = targets
        .into_iter()
        .zip(assignments)
        .filter(|(target, set)| !target.fields.is_empty() || !same(target.column, &set.value));
    Ok(column_names(others.map(|(target, _)| target)))
}

/// The column whose new value an expression is: `excluded.c` or `VALUES(c)`.
pub(crate) fn new_value<'a>(expr: &'a Expr, new: &Ident) -> Option<&'a Ident> {
    match expr {
        Expr::CompoundIdentifier(parts) => match &parts[..] {
            [row, column] if folded(row) == folded(new) => Some(column),
            _ => None,
        },
        Expr::Function(function) if is_values(function) => values_column(function),
        _ => None,
    }
}

/// Whether it is a call of VALUES.
pub(crate) fn is_values(function: &Function) -> bool {
    function.name.to_string().eq_ignore_ascii_case("values")
}

fn values_column(function: &Function) -> Option<&Ident> {
    let FunctionArguments::List(list) = &function.args else { return None };
    match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name)))] => Some(name),
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::CompoundIdentifier(parts)))] => parts.last(),
        _ => None,
    }
}
