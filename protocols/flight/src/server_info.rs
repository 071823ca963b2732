//! What clients ask about the server: what it can do, and which types there are.

use std::sync::LazyLock;

use arrow::array::RecordBatch;
use arrow_flight::error::Result as Built;
use arrow_flight::sql::metadata::{SqlInfoData, SqlInfoDataBuilder, XdbcTypeInfo, XdbcTypeInfoData, XdbcTypeInfoDataBuilder};
use arrow_flight::sql::{
    CommandGetSqlInfo, CommandGetXdbcTypeInfo, Nullable, Searchable, SqlInfo, SqlSupportedCaseSensitivity,
    SqlSupportedTransaction, XdbcDataType,
};
use stoa_rpc::{Failure, FailureKind, FlightResult};

use crate::metadata::refused;

static INFOS: LazyLock<Built<SqlInfoData>> = LazyLock::new(|| {
    let mut infos = SqlInfoDataBuilder::new();
    infos.append(SqlInfo::FlightSqlServerName, "Stoa");
    infos.append(SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION"));
    infos.append(SqlInfo::FlightSqlServerArrowVersion, "1.3");
    infos.append(SqlInfo::FlightSqlServerReadOnly, false);
    infos.append(SqlInfo::FlightSqlServerSql, true);
    infos.append(SqlInfo::FlightSqlServerSubstrait, false);
    infos.append(SqlInfo::FlightSqlServerTransaction, SqlSupportedTransaction::Transaction as i32);
    infos.append(SqlInfo::FlightSqlServerCancel, true);
    infos.append(SqlInfo::FlightSqlServerBulkIngestion, true);
    infos.append(SqlInfo::FlightSqlServerIngestTransactionsSupported, true);
    infos.append(SqlInfo::FlightSqlServerStatementTimeout, 0);
    infos.append(SqlInfo::FlightSqlServerTransactionTimeout, 0);
    infos.append(SqlInfo::SqlDdlCatalog, false);
    infos.append(SqlInfo::SqlDdlSchema, true);
    infos.append(SqlInfo::SqlDdlTable, true);
    infos.append(SqlInfo::SqlIdentifierCase, SqlSupportedCaseSensitivity::SqlCaseSensitivityLowercase as i32);
    infos.append(SqlInfo::SqlQuotedIdentifierCase, SqlSupportedCaseSensitivity::SqlCaseSensitivityCaseInsensitive as i32);
    infos.append(SqlInfo::SqlIdentifierQuoteChar, "\"");
    infos.append(SqlInfo::SqlAllTablesAreSelectable, true);
    infos.append(SqlInfo::SqlSearchStringEscape, "\\");
    infos.append(SqlInfo::SqlSchemaTerm, "database");
    infos.append(SqlInfo::SqlCatalogTerm, "catalog");
    infos.build()
});

/// Types: name, kind, digits or characters, what stands around a value, and what is written behind the name.
type Type = (&'static str, XdbcDataType, Option<i32>, Option<&'static str>, &'static [&'static str]);

const TYPES: [Type; 17] = [
    ("BOOL", XdbcDataType::XdbcBit, Some(1), None, &[]),
    ("TINYINT", XdbcDataType::XdbcTinyint, Some(3), None, &[]),
    ("SMALLINT", XdbcDataType::XdbcSmallint, Some(5), None, &[]),
    ("INT", XdbcDataType::XdbcInteger, Some(10), None, &[]),
    ("BIGINT", XdbcDataType::XdbcBigint, Some(19), None, &[]),
    ("FLOAT", XdbcDataType::XdbcReal, Some(7), None, &[]),
    ("DOUBLE", XdbcDataType::XdbcDouble, Some(15), None, &[]),
    ("DECIMAL", XdbcDataType::XdbcDecimal, Some(38), None, &["precision", "scale"]),
    ("DATE", XdbcDataType::XdbcDate, Some(10), Some("'"), &[]),
    ("TIME", XdbcDataType::XdbcTime, Some(15), Some("'"), &[]),
    ("TIMESTAMP", XdbcDataType::XdbcTimestamp, Some(26), Some("'"), &[]),
    ("INTERVAL", XdbcDataType::XdbcInterval, None, Some("'"), &[]),
    ("VARCHAR", XdbcDataType::XdbcVarchar, None, Some("'"), &["length"]),
    ("TEXT", XdbcDataType::XdbcLongvarchar, None, Some("'"), &[]),
    ("JSON", XdbcDataType::XdbcLongvarchar, None, Some("'"), &[]),
    ("UUID", XdbcDataType::XdbcChar, Some(36), Some("'"), &[]),
    ("BLOB", XdbcDataType::XdbcLongvarbinary, None, None, &[]),
];

static XDBC: LazyLock<Built<XdbcTypeInfoData>> = LazyLock::new(|| {
    let mut types = XdbcTypeInfoDataBuilder::new();
    for (name, kind, size, quote, parameters) in TYPES {
        let is_number = quote.is_none() && size.is_some();
        types.append(XdbcTypeInfo {
            type_name: name.to_owned(),
            data_type: kind,
            column_size: size,
            literal_prefix: quote.map(str::to_owned),
            literal_suffix: quote.map(str::to_owned),
            create_params: (!parameters.is_empty()).then(|| parameters.iter().map(|name| (*name).to_owned()).collect()),
            nullable: Nullable::NullabilityNullable,
            case_sensitive: matches!(name, "VARCHAR" | "TEXT"),
            searchable: Searchable::Full,
            unsigned_attribute: is_number.then_some(false),
            fixed_prec_scale: false,
            auto_increment: is_number.then_some(name.ends_with("INT")),
            local_type_name: Some(name.to_owned()),
            minimum_scale: (name == "DECIMAL").then_some(0),
            maximum_scale: (name == "DECIMAL").then_some(38),
            sql_data_type: kind,
            datetime_subcode: None,
            num_prec_radix: is_number.then_some(10),
            interval_precision: None,
        });
    }
    types.build()
});

fn built<T>(made: &'static Built<T>) -> FlightResult<&'static T> {
    Ok(made.as_ref().map_err(|error| Failure::new(FailureKind::Fatal, error.to_string()))?)
}

/// What the server can do.
pub(crate) fn infos(command: CommandGetSqlInfo) -> FlightResult<RecordBatch> {
    Ok(command.into_builder(built(&INFOS)?).build().map_err(refused)?)
}

/// The types of SQL.
pub(crate) fn types(command: CommandGetXdbcTypeInfo) -> FlightResult<RecordBatch> {
    Ok(command.into_builder(built(&XDBC)?).build().map_err(refused)?)
}
