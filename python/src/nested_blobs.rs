//! BLOBs inside the nested values of a DataFrame that a server gets as JSON.
//!
//! That JSON has plain hexadecimal digits, which a cast to BLOB takes as characters. For such a cast they get `\x` in front.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Field, TimeUnit};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;
use stoa_client::Client;
use stoa_files::{map_leaves, native_type, taken};
use stoa_plan::DataType;
use stoa_sql::internal::cast_types;
use stoa_sql::{Statement, quote_identifier};

/// Whether a type has a BLOB inside it.
pub fn are_in(ty: DataType) -> bool {
    ty.is_nested() && ty.contains(&|leaf| leaf == DataType::Binary)
}

/// Whether a script casts to a type with nested BLOBs, or writes a table that has one. Its errors are reported when it runs.
pub fn are_needed(client: &Client, sql: &str) -> bool {
    cast_types(sql).into_iter().any(are_in) || stoa_sql::parse(sql).iter().flatten().any(|own| are_written(client, own))
}

fn are_written(client: &Client, statement: &Statement) -> bool {
    if let Ok(Some((parts, rest))) = stoa_sql::with_changes(statement) {
        return parts.iter().map(|part| &part.statement).chain([&rest]).any(|own| are_written(client, own));
    }
    let has_blobs = |table: &str| definition(client, table).is_some_and(|sql| are_needed(client, &sql));
    match statement {
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
            table.columns.iter().any(|column| are_in(column.ty))
        }
        Statement::Insert(insert) => has_blobs(&insert.table),
        Statement::Update(update) => has_blobs(&update.table),
        Statement::Merge(merge) => has_blobs(&merge.table),
        _ => false,
    }
}

/// The CREATE TABLE statement of a table. [`Client::describe`] shows nested columns as JSON.
fn definition(client: &Client, table: &str) -> Option<String> {
    let (database, table) = stoa_plan::names::parted(table);
    let name = database.into_iter().chain([table]).map(quote_identifier).collect::<Vec<_>>().join(".");
    let rows = client.query(&format!("SHOW CREATE TABLE {name}")).ok()?;
    array_value_to_string(rows.batches.iter().find(|batch| batch.num_rows() > 0)?.columns().get(1)?, 0).ok()
}

/// The rows with their nested columns as JSON that casts back to the same values.
pub fn as_json(rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let mut columns = rows.columns().to_vec();
    for (at, column) in columns.iter_mut().enumerate().filter(|(_, column)| column.data_type().is_nested()) {
        *column = taken(map_leaves(&rows.project(&[at])?, &exact_leaf)?.column(0))?;
    }
    RecordBatch::try_from_iter_with_nullable(columns.into_iter().map(|column| ("", column, true)))
}

fn exact_leaf(field: &Field, values: &ArrayRef) -> Result<(Field, ArrayRef), ArrowError> {
    let exact: ArrayRef = if let Some(blobs) = values.as_binary_opt::<i32>() {
        let text = |row: usize| blobs.is_valid(row).then(|| array_value_to_string(blobs, row).map(|hex| format!("\\x{hex}")));
        Arc::new((0..blobs.len()).map(|row| text(row).transpose()).collect::<Result<StringViewArray, _>>()?)
    } else if native_type(field) == DataType::Instant {
        cast(values, &Arrow::Timestamp(TimeUnit::Microsecond, Some("+00:00".into())))?
    } else {
        values.clone()
    };
    Ok((field.clone(), exact))
}
