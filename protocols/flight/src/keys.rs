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

/// The database, if given, and the name of a table.
type Table<'a> = (Option<&'a str>, &'a str);

/// An empty table name matches any. Rules have the numbers of `UpdateDeleteRules`.
const FOREIGN_KEYS: &str = "SELECT ? AS pk_catalog, k.REFERENCED_TABLE_SCHEMA, k.REFERENCED_TABLE_NAME, k.REFERENCED_COLUMN_NAME, \
    ? AS fk_catalog, k.TABLE_SCHEMA, k.TABLE_NAME, k.COLUMN_NAME, k.ORDINAL_POSITION, k.CONSTRAINT_NAME, r.UNIQUE_CONSTRAINT_NAME, \
    field(r.UPDATE_RULE, 'RESTRICT', 'SET NULL', 'NO ACTION', 'SET DEFAULT') AS on_update, \
    field(r.DELETE_RULE, 'RESTRICT', 'SET NULL', 'NO ACTION', 'SET DEFAULT') AS on_delete \
    FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r \
    ON r.CONSTRAINT_SCHEMA = k.TABLE_SCHEMA AND r.TABLE_NAME = k.TABLE_NAME AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME \
    WHERE k.REFERENCED_TABLE_NAME IS NOT NULL AND ? IN ('', k.REFERENCED_TABLE_SCHEMA) AND ? IN ('', k.REFERENCED_TABLE_NAME) \
    AND ? IN ('', k.TABLE_SCHEMA) AND ? IN ('', k.TABLE_NAME) ORDER BY 2, 3, 6, 7, 10, 9";

fn foreign_key_schema() -> Schema {
    use DataType::{Int32, UInt8, Utf8};
    schema(&[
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
    ])
}

impl Login {
    /// The columns of the foreign keys from `child` to `parent`; `None` is any table.
    pub fn foreign_keys(
        &self,
        parent: Option<Table<'_>>,
        child: Option<Table<'_>>,
        cancelled: &Cancelled,
    ) -> FlightResult<RecordBatch> {
        let current = self.inner.session().database();
        let [parent, child] =
            [parent, child].map(|table| table.map_or(("", ""), |(database, name)| (database.unwrap_or(&current), name)));
        let rows = self.query(FOREIGN_KEYS, &[CATALOG, CATALOG, parent.0, parent.1, child.0, child.1], cancelled)?;
        let schema = foreign_key_schema();
        let columns = rows.columns().iter().zip(schema.fields()).map(|(column, field)| cast(column, field.data_type()));
        let columns: Vec<ArrayRef> = columns.collect::<Result<_, _>>().map_err(internal)?;
        Ok(RecordBatch::try_new(Arc::new(schema), columns).map_err(internal)?)
    }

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
