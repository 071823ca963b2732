//! Databases, tables and views, as clients of Flight SQL list them: databases are schemas in one catalog, as in `information_schema`.

use arrow::array::{AsArray, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::{Field, Schema};
use arrow::error::ArrowError;
use arrow::ipc::writer::IpcWriteOptions;
use arrow_flight::error::FlightError as Refused;
use arrow_flight::sql::{CommandGetCatalogs, CommandGetDbSchemas, CommandGetTableTypes, CommandGetTables};
use arrow_flight::{IpcMessage, SchemaAsIpc};
use prost::bytes::Bytes;
use stoa_engine::{Error, Session};
use stoa_exec::CancelToken;
use stoa_plan::DataType;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightResult};
use stoa_sql::quote_identifier;

use crate::columns::client_schema;
use crate::logins::Login;
use crate::statements::internal;

/// The only catalog.
pub(crate) const CATALOG: &str = "def";
/// Types of tables in `information_schema`, and as programs know them.
const TYPES: [(&str, &str); 3] = [("BASE TABLE", "TABLE"), ("SYSTEM VIEW", "SYSTEM TABLE"), ("VIEW", "VIEW")];

/// Columns as messages of Flight SQL have them.
pub(crate) fn schema_bytes(schema: &Schema) -> Result<Bytes, ArrowError> {
    let IpcMessage(bytes) = SchemaAsIpc::new(schema, &IpcWriteOptions::default()).try_into()?;
    Ok(bytes)
}

#[allow(clippy::needless_pass_by_value, reason = "it is what map_err hands over")]
pub(crate) fn refused(error: Refused) -> Failure {
    Failure::new(FailureKind::Fatal, error.to_string())
}

impl Login {
    /// The rows of a query about tables, with strings as its parameters.
    pub fn query(&self, sql: &'static str, values: &[&str], cancelled: &Cancelled) -> FlightResult<RecordBatch> {
        self.inner.admit(cancelled)?;
        let (session, cancel) = (self.inner.session(), CancelToken::from(cancelled.clone()));
        let found = session.query_with(sql, values, &cancel).map_err(Error::into_failure)?;
        Ok(concat_batches(&found.schema, &found.batches).map_err(internal)?)
    }

    pub fn catalogs(&self, command: CommandGetCatalogs) -> FlightResult<RecordBatch> {
        let mut catalogs = command.into_builder();
        catalogs.append(CATALOG);
        Ok(catalogs.build().map_err(refused)?)
    }

    pub fn databases(&self, command: CommandGetDbSchemas, cancelled: &Cancelled) -> FlightResult<RecordBatch> {
        let mut databases = command.into_builder();
        let found = self.query("SELECT SCHEMA_NAME FROM information_schema.SCHEMATA", &[], cancelled)?;
        let names = found.column(0).as_string_view();
        names.iter().flatten().for_each(|name| databases.append(CATALOG, name));
        Ok(databases.build().map_err(refused)?)
    }

    pub fn table_types(&self, command: CommandGetTableTypes) -> FlightResult<RecordBatch> {
        let mut types = command.into_builder();
        TYPES.iter().for_each(|(_, name)| types.append(name));
        Ok(types.build().map_err(refused)?)
    }

    pub fn tables(&self, command: &CommandGetTables, cancelled: &Cancelled) -> FlightResult<RecordBatch> {
        let sql = "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE TABLE_SCHEMA LIKE ? AND TABLE_NAME LIKE ?";
        let patterns = [&command.db_schema_filter_pattern, &command.table_name_filter_pattern];
        let found = self.query(sql, &patterns.map(|pattern| pattern.as_deref().unwrap_or("%")), cancelled)?;
        let session = self.inner.session();
        let mut tables = command.clone().into_builder();
        let column = |at: usize| found.column(at).as_string_view();
        for row in 0..found.num_rows() {
            let (database, table, ty) = (column(0).value(row), column(1).value(row), column(2).value(row));
            let ty = TYPES.iter().find(|(own, _)| *own == ty).map_or(ty, |(_, known)| known);
            // The tables of a view may be gone: it has no columns then.
            let columns = if command.include_schema { self.described(database, table, cancelled)? } else { None };
            tables.append(CATALOG, database, table, ty, &columns.unwrap_or_else(Schema::empty)).map_err(refused)?;
        }
        let tables = tables.build().map_err(refused)?;
        Ok(own_first(&tables, &session.database()).map_err(internal)?)
    }

    /// The columns of a table or view that the user may read.
    fn described(&self, database: &str, table: &str, cancelled: &Cancelled) -> FlightResult<Option<Schema>> {
        let describe = |items: &str| described(self.inner.session(), database, table, items);
        if let Some(all) = describe("*") {
            return Ok(Some(all));
        }
        let sql = "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? ORDER BY ORDINAL_POSITION";
        let listed = self.query(sql, &[database, table], cancelled)?;
        let readable = listed.column(0).as_string_view().iter().flatten().filter_map(|name| describe(&quote_identifier(name)));
        Ok(Schema::try_merge(readable).ok())
    }
}

/// Some columns of a table or view, with the names of their types.
fn described(session: &Session, database: &str, table: &str, items: &str) -> Option<Schema> {
    let sql = format!("SELECT {items} FROM {}.{}", quote_identifier(database), quote_identifier(table));
    let columns = session.columns(&sql).ok().flatten()?;
    let fields = columns.fields().iter().zip(client_schema(&columns).fields().to_vec()).map(|(own, field)| {
        let mut metadata = field.metadata().clone();
        let ty = DataType::from_arrow(own.data_type()).map(DataType::name).unwrap_or_default();
        let about = [
            ("TYPE_NAME", ty.as_str()),
            ("CATALOG_NAME", CATALOG),
            ("DB_SCHEMA_NAME", database),
            // The key of older versions of the protocol.
            ("SCHEMA_NAME", database),
            ("TABLE_NAME", table),
        ];
        metadata.extend(about.map(|(name, value)| (format!("ARROW:FLIGHT:SQL:{name}"), value.to_owned())));
        Field::new(field.name(), field.data_type().clone(), own.is_nullable()).with_metadata(metadata)
    });
    Some(Schema::new(fields.collect::<Vec<_>>()))
}

/// The tables of the session's database before those of others: a program that looks for a name takes the first that it finds.
fn own_first(tables: &RecordBatch, database: &str) -> Result<RecordBatch, ArrowError> {
    let databases = tables.column(1).as_string::<i32>();
    let (mut own, others): (Vec<u32>, Vec<u32>) =
        (0..tables.num_rows() as u32).partition(|row| databases.value(*row as usize) == database);
    own.extend(others);
    take_record_batch(tables, &UInt32Array::from(own))
}
