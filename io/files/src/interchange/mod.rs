//! Conversions between the engine's arrays and those of files, clients and other libraries.

mod assign;
mod export;
mod import;
mod json;
mod leaves;
mod map_metadata;
mod text;

pub use assign::assign;
pub(crate) use export::is_native_json;
pub use export::{export, needs_export};
pub(crate) use import::{PARQUET_INTERVAL, checked_type, import, is_uuid};
pub use import::{native_type, read_as, read_in_zone};
pub(crate) use json::to_json;
pub use leaves::map_leaves;
pub use text::{export_for_mysql, export_instants, printable};
pub(crate) use text::{interval_texts, is_native_interval};

type Result<T> = std::result::Result<T, arrow::error::ArrowError>;

pub(crate) const UUID_EXTENSION: &str = "arrow.uuid";
/// Field metadata with the labels of a Polars `Enum`, each as `length;label`.
const POLARS_ENUM_KEY: &str = "_PL_ENUM_VALUES2";
