//! Items for the other crates of Stoa. They may change in any release.

use arrow::array::ArrayRef;
use encoding_rs::Encoding;
use stoa_functions::internal::CastRules;

use crate::Column;
pub use crate::allowed::{confined, is_below_address, leaves_folders};
pub use crate::blocks::{Block, Blocks, Carry, PendingBlock};
use crate::decode::reason;
pub use crate::delimited::{
    Candidates, Fit, Resemblance, Separators, Spacing, TITLE_ROWS, Trailing, Unpadded, Width, candidates, has_spreadsheet_start,
    is_other_header, is_title, may_group_with_points, simplified, spacing,
};
pub use crate::filter::Bounds;
pub use crate::foreign::wide_decimals;
pub use crate::input::{TextStorage, decompressed, is_compressed, open_text};
pub use crate::interchange::{assign, export_instants};
pub use crate::json::framing::{Arrays, Cursor as JsonCursor, Frame, Framing, Scope, indent};
pub use crate::json::root::Document;
pub use crate::many::lake::{LakeFormat, check_listed as refuse_lake_keys, check_local as refuse_lake_files};
pub use crate::many::{percent_decoded, read_fields};
pub use crate::parquet::cache::memory_limit;
pub use crate::pushdown::{Pruning, keeps_order};
pub use crate::remote::store as remote_store;
pub use crate::sized_cache::SizedCache;
pub use crate::snapshot::{DataFile, FieldType, Manifest, Snapshot, TableField, TableSchema};
pub use crate::table::{match_names, name_position, names_columns};
pub use crate::values::temporal::discards_offset;
use crate::values::{Forms, Texts};
pub use crate::values::{year_text, year_values};
pub use stoa_functions::internal::mysql::is_year;

/// As [`crate::decode::parse_values`], with the casts of a session.
///
/// # Errors
/// Describes the first value that does not fit.
pub fn assign_texts(
    texts: &[Option<&[u8]>],
    column: &Column,
    casts: CastRules,
    raw_bytes: Option<&'static Encoding>,
) -> Result<ArrayRef, String> {
    let forms = Forms { casts, raw_bytes, ..Forms::default() };
    Texts { column: texts, empty_is_null: true, inferred: false, forms }.array_of(column).map_err(|error| reason(&error))
}
