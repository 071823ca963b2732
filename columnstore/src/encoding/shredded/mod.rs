//! Shredded JSON: a lossless encoding that stores the frequent paths of documents as typed child columns.
//!
//! ```text
//! children = schema templates { slot }
//! slot     = [presence] values [[presence] formats] [[presence] exceptions]
//! ```
//! A *slot* holds the values at one path of object keys. A *template* is a document in which each such value is replaced by a marker.
//! A *format* records how a value was written, and an *exception* is the text of a value that no format reproduces. docs/development/format.md has
//! the details.

mod assemble;
mod finder;
mod presence;
mod sample;
mod scalars;
mod schema;
mod slot;
mod split;
#[cfg(test)]
mod tests;
mod views;

pub use assemble::JsonDocuments;
pub use presence::RowSpan;
pub use schema::{JsonType, ShreddedPath};
pub(crate) use schema::{SCHEMA_CHILD, Schema};
pub use slot::JsonSlot;
pub(crate) use split::{Child, shred};
