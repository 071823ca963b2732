//! SQL text to plans.
//!
//! [`parse`] splits a text into [`Statement`]s, and [`prepare`] takes one with parameters; [`bind_query`], [`bind_insert`],
//! [`bind_update`], [`bind_delete`] and [`bind_merge`] turn the ones that read or change rows into a [`stoa_plan::Query`]; an INSERT of plain literals
//! has its rows at once, by [`literal_rows`]. The grammar is that of `sqlparser`; this is the only crate that knows it. The plan
//! is the query as it is written: `stoa-plan` makes it fast.
//!
//! Invariants: no text makes it panic; every error has a description and, where it is known, the line and column; what the plan
//! cannot express is rejected by name, never dropped.

#![forbid(unsafe_code)]

mod aliases;
mod backquotes;
mod bind;
mod catalog;
mod compat;
mod constants;
mod dialect;
mod dimensions;
mod embedding;
mod error;
mod file_tables;
#[doc(hidden)]
pub mod internal;
mod lexeme;
mod literal_tokens;
mod literals;
mod mysql;
mod native_types;
mod nesting;
mod numbers;
mod over;
mod parameters;
mod parse;
mod placeholders;
mod prepared;
mod redact;
mod rewrite;
mod schemas;
mod script;
mod search_path;
mod sequence_calls;
mod shape;
mod source;
mod statement;
mod syntax;
mod table_references;
mod token;
mod types;
mod variables;
mod view_security;
mod walk;
mod with_changes;

pub use backquotes::in_backquotes;
pub use bind::keys::lower_keys;
pub use bind::stored_defaults::stored_constant;
pub use bind::{BoundPipeline, PipelineField, bind_pipeline};
pub use bind::{
    CHANGED, DEFINED, DUPLICATES, Defined, Lineage, Listing, ResultColumn, SPELLINGS, Sharing, Spelling, bind_delete,
    bind_duplicate_update, bind_insert, bind_query, bind_query_once, bind_result, bind_stored_view, bind_table_query,
    bind_update, bind_view, check_stored_view, describe_query, relocatable_view_text, temporary_view_text, view_text,
};
pub use bind::{
    ColumnReference, LockWait, LockingQuery, RowQuery, RowScope, RowSelection, RowValue, bind_locking, column_references,
};
pub use catalog::{Catalog, CatalogEntry, NativeColumns, SessionNames, SystemTable, TableColumn, TableInfo, Wanted};
pub use compat::{
    MergeStep, NATIVE_TYPES_MARK, ON_UPDATE, bind_merge, bind_shared, bind_shared_delete, bind_shared_result, bind_shared_update,
    invoker_view, literal_rows,
};
pub use dialect::Dialect;
pub use embedding::{Parameter, identifiers, inline_parameters, insert_from, parameters, replace_qualified_tables, table_names};
pub use error::{Location, SqlError};
pub use file_tables::file_tables;
pub use mysql::{
    MySqlPart, MySqlSource, MySqlStatement, MySqlToken, ProgramKind, Quoting, Reading, mysql_statements, read_mysql,
};

pub use numbers::sequence_of;
pub use over::{bind_over, rename_column};
pub use parse::{ParsedStatement, rename_tables, with_arguments};
pub use prepared::{PreparedStatement, internal_statement, prepare};
pub use redact::{has_credentials, redact_statement, redact_urls};
pub use schemas::{DEFAULT_SCHEMAS, without_schemas};
pub use script::{parse, split};
pub use sequence_calls::NumberCall;
pub use shape::Shape;
pub use source::{Source, SourceBuf};
pub use statement::pipeline::{
    AlterPipeline, PipelineDefinition, PipelineOffsets, PipelineProperties, PipelineSkip, PipelineStatement,
};
pub use statement::{Access, Assignment, DroppedKind, DroppedObject, IsolationLevel, Recycle, SessionList, Setting};
pub use statement::{
    Alter, AlterTable, BitmapIndex, Check, ColumnDef, Computed, Copy, CopyFrom, CreateSequence, CreateTable, Delete, FileOptions,
    FileTable, Ignored, Insert, Like, Merge, NewKey, OfSession, OnDuplicate, Optimize, QueryText, Savepoint, Show, ShowFilter,
    Shown, Statement, Update,
};
pub use statement::{AlterTtl, Declare, MaterializedViewStatement, TtlClause};
pub use statement::{Locking, StorageKeys, StoredProgram};
pub use stoa_admin::{backquote_identifier, quote_identifier};
pub use stoa_functions::{Zone, array_of, cast_value, value_at};
pub use token::reserved_words;
pub use types::parse_type;
pub use variables::{Variable, constant_sql, inline_variables};
pub use view_security::ViewSecurity;
pub use with_changes::{Changing, with_changes};
