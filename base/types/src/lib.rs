//! Logical types and values, shared by the planner, the executor and storage.

#![forbid(unsafe_code)]

mod arrow;
mod charset;
mod collation;
mod column_type;
mod data_type;
mod decimal;
mod declaration;
pub mod declarations;
mod description;
mod hex;
mod labels;
mod nested;
mod registry;
mod value;
mod write_counts;

pub use arrow::{JSON_EXTENSION, LOGICAL_TYPE_KEY, json_metadata};
pub use charset::Charset;
pub use collation::{Collation, KeyColumn};
pub use data_type::DataType;
pub use decimal::{decimal_average, decimal_to_f64, divides_exactly};
pub use declaration::Declaration;
pub use description::ColumnDescription;
pub use labels::{EnumKind, EnumType};
pub use nested::{
    ListType, MAX_ENUM_LABELS, MAX_TYPE_DEPTH, MAX_TYPE_LEAVES, MAX_VECTOR_DIMENSIONS, MapType, StructType, TypeError,
};
pub use value::{Literal, Value};

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::column_type::{ColumnType, sql_type};
    pub use crate::data_type::is_float;
    pub use crate::decimal::powers_of_ten;
    pub use crate::hex::{push_hex, to_hex};
    pub use crate::registry::quota::{TypeQuota, checked, declared, stored};
    pub use crate::write_counts::WriteCounts;
}
