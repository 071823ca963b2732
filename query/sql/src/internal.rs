//! Items for the other crates of Stoa. They may change in any release.

pub use stoa_functions::internal::{CastDialect, CastRules, Misfit};

pub use crate::bind::{
    BoundMerge, BoundStream, StepKind, bind_export, bind_merge_steps, bind_stream, bind_table_rows, external_type, literal_bytes,
};
pub use crate::dialect::stored::{StoredRules, StoredSql};
pub use crate::literals::LiteralRows;
pub use crate::parameters::Parameters;
pub use crate::statement::accounts::{AccountOptions, AccountStatement, Identified, Privileges, Roles, UserClause};
pub use crate::statement::pipeline::StreamClauses;
pub use crate::types::cast_types;
pub use crate::variables::{
    calls_session_function, capture_variables, session_functions, unknown_value, without_session_functions,
};
