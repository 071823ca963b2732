//! UNDROP, PURGE and SHOW DROPPED.

use stoa_plan::names::TableName;

use super::cluster::number;
use super::cursor::Cursor;
use crate::{DroppedKind, DroppedObject, Recycle, SqlError, Statement};

/// `UNDROP object [{AS | RENAME TO} name]`, `PURGE object`, `PURGE DROPPED`.
pub(super) fn undrop_or_purge(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    if cursor.take("PURGE") {
        let object = if cursor.take("DROPPED") { None } else { Some(object(&mut cursor)?) };
        return end(&cursor, Recycle::Purge(object));
    }
    cursor.next();
    let object = object(&mut cursor)?;
    if !cursor.take("AS") && !cursor.take_two("RENAME", "TO") {
        return end(&cursor, Recycle::Undrop { object, new_name: None });
    }
    let (start, written) = (cursor.clone(), cursor.table()?);
    let TableName { database, table } = TableName::decode(&written);
    if table.is_empty() || table.contains(char::is_control) {
        return Err(start.error("expected a name"));
    }
    if database.is_some() && database != TableName::decode(&object.name).database {
        return Err(start.error("expected a name without a database"));
    }
    end(&cursor, Recycle::Undrop { object, new_name: Some(table.to_owned()) })
}

/// `SHOW DROPPED [TABLES | DATABASES]`, after DROPPED.
pub(super) fn show(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let kinds = [("TABLES", DroppedKind::Table), ("DATABASES", DroppedKind::Database), ("SCHEMAS", DroppedKind::Database)];
    let kind = kinds.into_iter().find_map(|(word, kind)| cursor.take(word).then_some(kind));
    end(&cursor, Recycle::Show(kind))
}

fn object(cursor: &mut Cursor<'_>) -> Result<DroppedObject, SqlError> {
    let (kind, name) = if cursor.take("TABLE") {
        (DroppedKind::Table, cursor.table()?)
    } else if cursor.take("DATABASE") || cursor.take("SCHEMA") {
        (DroppedKind::Database, cursor.name()?)
    } else {
        return Err(cursor.error("expected TABLE or DATABASE"));
    };
    let id = if cursor.take("ID") { Some(number(cursor)?) } else { None };
    Ok(DroppedObject { kind, name, id })
}

pub(super) fn end(cursor: &Cursor<'_>, statement: Recycle) -> Result<Statement, SqlError> {
    cursor.expect_end()?;
    Ok(Statement::Recycle(statement))
}
