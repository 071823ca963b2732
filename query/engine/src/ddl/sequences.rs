//! CREATE SEQUENCE and DROP SEQUENCE.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::DataType;
use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef, TableKind};
use stoa_exec::CancelToken;
use stoa_sql::CreateSequence;

use super::schema::SchemaTransaction;
use crate::names::kinds::{no_sequence, sequences_of};
use crate::writes::Writes;
use crate::{Error, Result, Store, is_sequence};

/// The table of a sequence; `owned`: it is dropped with the table of its column.
pub(crate) fn definition(name: &str, owned: bool) -> TableDef {
    let column = |name: &str| ColumnDef {
        name: name.to_owned(),
        ty: DataType::Int64,
        nullable: false,
        bitmap_index: BitmapIndex::None,
        sql_type: "BIGINT".to_owned(),
    };
    let columns = ["last_value", "increment_by", "max_value"].map(column).into();
    // The shard key never changes, so that the row stays in one partition.
    TableDef { name: name.to_owned(), columns, shard_key: vec![1], partitions: 1, ..TableDef::default() }
        .with_kind(TableKind::Sequence { owned })
}

/// Creates the table of a sequence with its row.
pub(crate) fn create(store: &dyn Store, def: &TableDef, sequence: &CreateSequence) -> Result<()> {
    let first = sequence.start.unwrap_or(1).checked_sub(sequence.increment);
    let first = first.ok_or_else(|| Error::Invalid(format!("the START value of sequence '{}' is too low", def.name)))?;
    let row = [("last_value", first), ("increment_by", sequence.increment), ("max_value", sequence.max)];
    let row = row.map(|(name, value)| (name, Arc::new(Int64Array::from(vec![value])) as ArrayRef));
    let (row, mut tries) = (RecordBatch::try_from_iter(row).map_err(stoa_exec::Error::from)?, store.retry_limit().tries());
    loop {
        let mut rows = store.create_table_rows(def.clone())?;
        match rows.push(&row).and_then(|()| rows.finish()) {
            Ok(_) => return Ok(()),
            Err(error) => tries.after(error, &CancelToken::default())?,
        }
    }
}

/// CREATE SEQUENCE.
pub(crate) fn create_statement(writes: &Writes, sequence: &CreateSequence) -> Result<String> {
    let _exclusive = SchemaTransaction::begin(writes.store(), &[&sequence.name], &writes.cx().activity.cancel())?;
    if sequence.if_not_exists && writes.store().table(&sequence.name).is_some_and(|def| is_sequence(&def)) {
        return Ok(format!("sequence {} already exists, skipping", sequence.name));
    }
    create(writes.store(), &definition(&sequence.name, false), sequence)?;
    Ok(format!("sequence {} created", sequence.name))
}

/// DROP SEQUENCE.
pub(crate) fn drop_statement(writes: &Writes, names: &[String], if_exists: bool) -> Result<String> {
    let held: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut transaction = SchemaTransaction::begin(writes.store(), &held, &writes.cx().activity.cancel())?;
    for name in names {
        match writes.store().table(name) {
            None if if_exists => continue,
            Some(def) if is_sequence(&def) => transaction.drop_table(&def),
            _ => return Err(no_sequence(name)),
        }
        let uses = |def: &&Arc<TableDef>| sequences_of(def).any(|used| used.eq_ignore_ascii_case(name));
        if let Some(def) = writes.store().tables().iter().find(uses) {
            let way_out = format!("DROP the DEFAULT of the column, or the table '{}'", def.name);
            return Err(Error::Invalid(format!("sequence '{name}' is used by table '{}': {way_out} first", def.name)));
        }
    }
    transaction.commit()?;
    Ok(format!("sequence {} dropped", names.join(", ")))
}
