//! Items for the other crates of Stoa. They may change in any release.

pub use stoa_functions::internal::{CastDialect, CastRules, Misfit};

pub use crate::bind::row_policies::text::{stored_condition, with_renamed_column, written_condition};
pub use crate::bind::row_policies::{FreeIds, bind_row_check, bind_visible_scan};
pub use crate::bind::{
    BoundMerge, BoundStream, StepKind, bind_export, bind_merge_steps, bind_stream, bind_table_rows, external_type, literal_bytes,
};
pub use crate::bind::{CheckedFunction, calls_sql_function, check_function, function_misfit};
pub use crate::dialect::stored::{StoredRules, StoredSql};
pub use crate::literals::LiteralRows;
pub use crate::parameters::Parameters;
pub use crate::parse::functions::awaits_function_end;
pub use crate::statement::accounts::{AccountOptions, AccountStatement, Identified, Privileges, Roles, UserClause};
pub use crate::statement::archive::{ArchiveStatement, RestoreTarget, shown_keep};
pub use crate::statement::catalog_database::{CatalogDatabase, IcebergCatalog};
pub use crate::statement::function::{
    FunctionAction, FunctionDefinition, FunctionParameter, FunctionStatement, ValueType, function_name, shown_function,
};
pub use crate::statement::mirror::{MirrorAction, MirrorStatement};
pub use crate::statement::pipeline::StreamClauses;
pub use crate::statement::row_policy::{DumpedPolicy, PolicyCondition, RowFilter, RowPolicyStatement};
pub use crate::statement::settings::{GlobalScope, SettingsStatement};
pub use crate::types::cast_types;
pub use crate::variables::{
    calls_session_function, capture_variables, session_functions, unknown_value, without_session_functions,
};
pub use crate::with_changes::{LockedCte, Parts, parts_of};
