//! Rows from files and to files. What a file holds is found out from its content: its format, how its text is written, names and types of its columns.
//! Then its rows come in the types of a table. A
//! [`RowWriter`] writes what is read back equal. Nothing here knows the engine.
//!
//! Every detected property is one of the `Options`, so users can override it.

mod allowed;
mod arrays;
mod arrow_file;
mod arrow_messages;
mod blocks;
mod cancel;
#[doc(hidden)]
pub mod decode;
mod delimited;
mod error;
mod evidence;
mod filter;
mod foreign;
mod input;
mod interchange;
#[doc(hidden)]
pub mod internal;
mod json;
mod many;
mod mysql_times;
mod names;
mod options;
mod parquet;
mod pasted;
mod projection;
mod pushdown;
mod remote;
mod row_filter;
mod sink;
mod sized_cache;
mod snapshot;
mod source;
mod table;
mod values;
mod workbook;
mod write;

pub use cancel::Cancel;
pub use delimited::Note;
pub use error::{Error, Result};
pub use evidence::evidence;
pub use filter::{ColumnRequest, Filters, fitted};
pub use foreign::{read_columns, sql_type, taken};
pub use input::{Progress, reserve_standard_input};
pub use interchange::{export, export_for_mysql, map_leaves, native_type, needs_export, printable, read_as, read_in_zone};
pub use many::{
    Files, SeenFile, ShareReader, SharedTable, Stream, expand, expand_cancellable, is_below, read_share, write_share,
};
pub use mysql_times::{check_times_of_day, has_long_times, mysql_time_text};
pub use options::{Compression, DateOrder, Format, Options};
pub use pushdown::{BoundsFilter, ColumnClaims};
pub use remote::{Addresses, RemoteFile, RemoteStore, is_address, use_addresses, use_remote_store};
pub use row_filter::RowFilter;
pub use sink::{BadRow, Place, Rejected, Sink};
pub use source::Source;
pub use table::{Column, Table};
pub use write::{CopyWriter, OutputFile, RowWriter, Texts, output_format};

pub use self::parquet::limit_footer_cache;
