//! Keys of tables.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema};
use arrow_flight::sql::CommandGetPrimaryKeys;
use stoa_rpc::FlightResult;
use stoa_rpc::session::Cancelled;

use crate::logins::Login;
use crate::metadata::CATALOG;
use crate::statements::internal;

fn schema(fields: &[(&str, DataType, bool)]) -> Schema {
    Schema::new(fields.iter().map(|(name, ty, nullable)| Field::new(*name, ty.clone(), *nullable)).collect::<Vec<_>>())
}

/// The foreign keys of all tables: there are none.
pub(crate) fn foreign_keys() -> RecordBatch {
    use DataType::{Int32, UInt8, Utf8};
    RecordBatch::new_empty(Arc::new(schema(&[
        ("pk_catalog_name", Utf8, true),
        ("pk_db_schema_name", Utf8, true),
        ("pk_table_name", Utf8, false),
        ("pk_column_name", Utf8, false),
        ("fk_catalog_name", Utf8, true),
        ("fk_db_schema_name", Utf8, true),
        ("fk_table_name", Utf8, false),
        ("fk_column_name", Utf8, false),
        ("key_sequence", Int32, false),
        ("fk_key_name", Utf8, true),
        ("pk_key_name", Utf8, true),
        ("update_rule", UInt8, false),
        ("delete_rule", UInt8, false),
    ])))
}

impl Login {
    /// The columns of a table's primary key.
    pub fn primary_keys(&self, command: &CommandGetPrimaryKeys, cancelled: &Cancelled) -> FlightResult<RecordBatch> {
        use DataType::{Int32, Utf8};
        let database = command.db_schema.clone().unwrap_or_else(|| self.inner.session().database());
        let sql = "SELECT ?, TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, ORDINAL_POSITION, CONSTRAINT_NAME \
             FROM information_schema.KEY_COLUMN_USAGE WHERE CONSTRAINT_NAME = 'PRIMARY' AND TABLE_SCHEMA = ? AND TABLE_NAME = ? \
             ORDER BY ORDINAL_POSITION";
        let rows = self.query(sql, &[CATALOG, &database, &command.table], cancelled)?;
        let types = [Utf8, Utf8, Utf8, Utf8, Int32, Utf8];
        let columns = rows.columns().iter().zip(&types).map(|(column, ty)| cast(column, ty));
        let mut columns: Vec<ArrayRef> = columns.collect::<Result<_, _>>().map_err(internal)?;
        if rows.num_rows() == 0 {
            columns[4] = Arc::new(Int32Array::from(Vec::<i32>::new()));
        }
        let schema = schema(&[
            ("catalog_name", Utf8, true),
            ("db_schema_name", Utf8, true),
            ("table_name", Utf8, false),
            ("column_name", Utf8, false),
            ("key_sequence", Int32, false),
            ("key_name", Utf8, true),
        ]);
        Ok(RecordBatch::try_new(Arc::new(schema), columns).map_err(internal)?)
    }
}
