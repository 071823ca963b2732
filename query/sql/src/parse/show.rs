//! SHOW and DESCRIBE.

use sqlparser::tokenizer::Token;
use stoa_admin::{AdminCommand, UserCommand};

use super::cursor::{Cursor, is_word};
use super::{backups, cluster, copy, maintenance, users};
use crate::token::Lines;
use crate::{Show, ShowFilter, Shown, SqlError, Statement};

const SHOWN: &str = "TABLES, COLUMNS FROM table, INDEX FROM table, CREATE TABLE, DATABASES, TABLE STATUS, USERS, GRANTS, PROCESSLIST, \
                     DROPPED, PIPELINES, MATERIALIZED VIEWS, ROW POLICIES, COLUMNAR MERGE STATUS, \
                     and in a cluster LEAVES, AGGREGATORS, PARTITIONS, CLUSTER STATUS, REBALANCE STATUS";

/// The words of each list; of two, the second one may be several.
const LISTS: [(&[&str], Shown); 28] = [
    (&["MATERIALIZED", "VIEWS"], Shown::MaterializedViews),
    (&["PIPELINES"], Shown::Pipelines),
    (&["MASTER", "STATUS"], Shown::BinaryLogStatus),
    (&["BINARY", "LOG", "STATUS"], Shown::BinaryLogStatus),
    (&["REPLICA", "STATUS"], Shown::ReplicaStatus),
    (&["SLAVE", "STATUS"], Shown::ReplicaStatus),
    (&["TABLES"], Shown::Tables),
    (&["TEMPORARY", "TABLES"], Shown::TemporaryTables),
    (&["DATABASES"], Shown::Databases),
    (&["SCHEMAS"], Shown::Databases),
    (&["COLUMNS"], Shown::Columns),
    (&["FIELDS"], Shown::Columns),
    (&["INDEX"], Shown::Keys),
    (&["INDEXES"], Shown::Keys),
    (&["KEYS"], Shown::Keys),
    (&["TABLE", "STATUS"], Shown::TableStatus),
    (&["COLLATION"], Shown::Collations),
    (&["CHARACTER", "SET"], Shown::CharacterSets),
    (&["CHARSET"], Shown::CharacterSets),
    (&["STORAGE", "ENGINES"], Shown::Engines),
    (&["ENGINES"], Shown::Engines),
    (&["PLUGINS"], Shown::Plugins),
    (&["TRIGGERS"], Shown::Triggers),
    (&["EVENTS"], Shown::Events),
    (&["PROCEDURE", "STATUS"], Shown::Procedures),
    (&["FUNCTION", "STATUS"], Shown::Functions),
    (&["FUNCTIONS"], Shown::Functions),
    (&["PROCESSLIST"], Shown::ProcessList),
];

pub(super) fn show(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("GRANTS") {
        return users::show_grants(cursor);
    }
    if cursor.take("PROFILE") {
        let json = cursor.take("JSON");
        return cursor.expect_end().map(|()| Statement::Session(crate::OfSession::ShowProfile { json }));
    }
    if cursor.take("DROPPED") {
        return super::recycle::show(cursor);
    }
    if cursor.take("USERS") {
        cursor.expect_end()?;
        return Ok(Statement::Admin(AdminCommand::User(UserCommand::List)));
    }
    if cursor.take("BACKUPS") {
        return backups::show(cursor);
    }
    if cursor.take("COLUMNAR") {
        return maintenance::merge_status(cursor);
    }
    if cursor.take("CREATE") {
        return create(cursor);
    }
    let full = cursor.take("FULL");
    let is_next = |cursor: &Cursor<'_>, words: &[&str]| (0..).zip(words).all(|(at, word)| is_word(cursor.peek_at(at), word));
    if let Some((words, what)) = LISTS.iter().find(|(words, _)| is_next(&cursor, words)) {
        for _ in *words {
            cursor.next();
        }
        return list(cursor, Show { full, ..Show::all(*what) }, lines);
    }
    match cluster::show(&mut cursor)? {
        Some(statement) => Ok(statement),
        None => Err(cursor.error(&format!("expected SHOW with one of {SHOWN}"))),
    }
}

fn from(cursor: &mut Cursor<'_>) -> bool {
    cursor.take("FROM") || cursor.take("IN")
}

/// The clauses behind a list's name.
fn list(mut cursor: Cursor<'_>, mut show: Show, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    if matches!(show.what, Shown::Columns | Shown::Keys) {
        if !from(&mut cursor) {
            return Err(cursor.error("expected FROM"));
        }
        if let Some((file, rest)) = crate::file_tables::table(cursor.rest())? {
            Cursor::new(&cursor.rest()[rest..]).expect_end()?;
            return Ok(Statement::DescribeFile(file));
        }
        show.table = Some(cursor.table()?);
    }
    if from(&mut cursor) {
        show.database = Some(cursor.name()?);
    }
    if cursor.take("LIKE") {
        let pattern = copy::text(&mut cursor).ok_or_else(|| cursor.error("expected a pattern in quotes"))?;
        show.filter = Some(ShowFilter::Like(pattern));
    } else if cursor.take("WHERE") {
        let condition = cursor.rest();
        cursor.expression()?;
        let condition = &condition[..condition.len() - cursor.rest().len()];
        show.filter = Some(ShowFilter::Where(lines.slice(condition).to_owned()));
    }
    cursor.expect_end()?;
    if let (Some(database), Some(table)) = (&show.database, &show.table) {
        show.table = Some(stoa_plan::names::qualified(database, table));
        show.database = None;
    }
    let is_whole = show.database.is_none() && show.filter.is_none();
    Ok(match show {
        Show { what: Shown::Tables, full: false, .. } if is_whole => Statement::ShowTables,
        Show { what: Shown::Databases, .. } if is_whole => Statement::Admin(AdminCommand::Databases),
        Show { what: Shown::ProcessList, .. } if is_whole => Statement::Admin(AdminCommand::ProcessList),
        Show { what: Shown::Columns, full: false, table: Some(name), .. } if is_whole => Statement::Describe { name },
        show => Statement::Show(show),
    })
}

/// `SHOW CREATE TABLE t`, behind CREATE.
fn create(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    if cursor.take("USER") {
        return users::show_create(cursor);
    }
    let what = if cursor.take("TABLE") {
        Shown::CreateTable
    } else if cursor.take("VIEW") {
        Shown::CreateView
    } else if cursor.take_two("MATERIALIZED", "VIEW") {
        Shown::CreateMaterializedView
    } else if cursor.take("DATABASE") || cursor.take("SCHEMA") {
        Shown::CreateDatabase
    } else {
        return Err(cursor.error("expected TABLE, VIEW, DATABASE or USER"));
    };
    // It is in what is shown then.
    let if_missing = cursor.take("IF");
    if if_missing {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
    }
    let name = cursor.table()?;
    cursor.expect_end()?;
    Ok(Statement::Show(match what {
        Shown::CreateDatabase => Show { full: if_missing, database: Some(name), ..Show::all(what) },
        _ => Show { table: Some(name), ..Show::all(what) },
    }))
}

/// `DESCRIBE t [column]`, behind DESCRIBE.
pub(super) fn describe(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    if cursor.peek_word().is_some_and(|word| ["SELECT", "WITH", "VALUES", "FROM"].contains(&word.as_str())) {
        return Ok(Statement::DescribeQuery(super::query(cursor.rest(), lines)?));
    }
    if let Some((file, rest)) = crate::file_tables::table(cursor.rest())? {
        Cursor::new(&cursor.rest()[rest..]).expect_end()?;
        return Ok(Statement::DescribeFile(file));
    }
    let name = cursor.table()?;
    if let Some(Token::Word(_)) = cursor.peek() {
        let filter = Some(ShowFilter::Like(cursor.name()?));
        cursor.expect_end()?;
        return Ok(Statement::Show(Show { table: Some(name), filter, ..Show::all(Shown::Columns) }));
    }
    cursor.expect_end()?;
    Ok(Statement::Describe { name })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    fn one(sql: &str) -> Statement {
        parse(sql).unwrap_or_else(|e| panic!("{sql}: {e}")).remove(0)
    }

    #[test]
    fn lists_have_a_table_a_database_and_a_filter() {
        let like = |pattern: &str| Some(ShowFilter::Like(pattern.to_owned()));
        let tables = Show { full: true, database: Some("shop".into()), filter: like("a%"), ..Show::all(Shown::Tables) };
        assert_eq!(one("SHOW FULL TABLES FROM `shop` LIKE 'a%'"), Statement::Show(tables));
        let keys = Show { table: Some(stoa_plan::names::qualified("shop", "t")), ..Show::all(Shown::Keys) };
        assert_eq!(one("SHOW KEYS FROM t FROM shop"), Statement::Show(keys.clone()));
        assert_eq!(one("SHOW INDEX IN shop.t"), Statement::Show(keys));
        let condition = Some(ShowFilter::Where("Charset = 'utf8'".into()));
        assert_eq!(
            one("SHOW COLLATION WHERE Charset = 'utf8'"),
            Statement::Show(Show { filter: condition, ..Show::all(Shown::Collations) })
        );
        assert_eq!(one("SHOW TABLES"), Statement::ShowTables);
        assert_eq!(one("DESC t"), Statement::Describe { name: "t".into() });
        for wrong in ["SHOW COLUMNS", "SHOW TABLES LIKE a", "SHOW CREATE t", "SHOW TABLES FROM a FROM b", "SHOW NOTHING"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
