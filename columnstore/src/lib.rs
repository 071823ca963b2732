//! Compressed column segments on disk: encodings, zone maps, bitmap indexes, partitions, the data directory.
//!
//! A [`Database`] is one locked data directory with a catalog of tables and a log of commits. A [`Table`] is an immutable snapshot: per
//! [`Partition`] a list of [`Segment`]s, each one mmapped file of up to 2^20 rows, with the rows that are deleted, and the rows that
//! are in memory only. A [`Column`] of a segment filters and reads itself in its encoded
//! form. Rows are addressed in blocks of [`BLOCK_ROWS`].
//!
//! Column types are the canonical Arrow types of the plan (`Utf8View` for strings, `Decimal64` up to 18 digits, `Decimal128` above,
//! `Date32`, `Time64(Microsecond)`, `Timestamp(Microsecond)`, `Binary`, integers, floats, `Boolean`).

mod address;
mod alter;
mod bitmap_index;
mod checksum;
mod clock;
mod computed;
mod database;
mod definition;
pub mod disk;
pub mod encoding;
mod error;
mod frequent;
mod keys;
mod listing;
mod log;
mod lookup;
mod mapped;
mod memory;
mod native;
pub mod predicate;
mod reads;
mod schema_change;
mod segment;
mod sharding;
mod sizes;
mod sketch;
mod statistics;
mod summary;
mod table;
mod types;
mod writer;
mod zone;

pub use address::{address_in_partition, partition_of_address};
pub use alter::{AlterTable, Layout};
pub use bitmap_index::ValueIndex;
pub use checksum::checksum;
pub use clock::{Clock, MAX_TIMESTAMP};
pub use computed::{Check, Computed};
pub use database::{
    BackupContents, BackupFile, BackupSegment, BackupSource, CheckReport, CommitPause, CopyReceiver, CopySource, Damage,
    Database, FORMAT_VERSION, FetchFile, FileReceiver, LogRecord, MergeState, MergeStatus, MergeThrottle, Position, Replication,
    Savepoint, SegmentFile, Snapshot, Transaction, decode_definition, encode_definition, lock_file,
};
pub use definition::{
    BitmapIndex, ColumnDef, Durability, MAX_PARTITIONS, MAX_RECORD_BYTES, MAX_SEGMENT_ROWS, Options, TableDef, UniqueKey,
};
pub use encoding::{Encoded, EncodedColumn, Encoding, PreparedPredicate, encode, encode_as};
pub use error::{Error, Result};
pub use frequent::Frequent;
pub use listing::{StorageDetail, StorageListing, StorageRequest, bound_text};
pub use lookup::{FoundRows, Outcome as LookupOutcome, Wanted};
pub use mapped::in_memory;
pub use predicate::{Datum, KeySet, Predicate};
pub use reads::Reads;
pub use schema_change::{HIDDEN_MARK, SchemaChange, TableState, TableVersion};
pub use segment::{Column, ColumnInfo, FilterCounters, PreparedFilter, Segment, StoredColumn};
pub use sharding::{ShardHasher, partition_of, rows_by_partition, shard_hashes};
pub use sketch::{CoarseSketch, Sketch};
pub use statistics::{ColumnStatistics, TableStatistics};
pub use table::{Partition, Scanned, Stored, Table};
pub use types::is_storable;
pub use writer::{Origin, RowNames, RowNumbers, TableWriter, conform};
pub use zone::{Verdict, Zone};

/// Rows of a block, the unit of zone maps, bit-packing and random access.
pub const BLOCK_ROWS: usize = 1024;
