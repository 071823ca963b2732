//! Compressed column segments on disk: encodings, zone maps, bitmap indexes, partitions, the data directory.
//!
//! A [`Database`] is one locked data directory with a catalog of tables and a log of commits. A [`Table`] is an immutable snapshot: per
//! [`Partition`] a list of [`Segment`]s, each one mmapped file of up to 2^20 rows, with the rows that are deleted, and the rows that
//! are in memory only. A [`Column`] of a segment filters and reads itself in its encoded
//! form. Rows are addressed in blocks of [`BLOCK_ROWS`].
//!
//! Column types are the canonical Arrow types of the plan (`Utf8View` for strings, `Decimal64` up to 18 digits, `Decimal128` above,
//! `Date32`, `Time64(Microsecond)`, `Timestamp(Microsecond)`, `Binary`, integers, floats, `Boolean`, `Interval(MonthDayNano)`), and `List`,
//! `Struct`, `Map` and `FixedSizeList<Float32>` of these.
//!
//! Each module imports only from those listed before it. `xtask::tidy::modules` enforces the order.
//!
//! | Modules | Responsibility |
//! |---|---|
//! | `error`, `snapshot_holds`, `clock`, `checksum`, `disk` | Errors, retained and commit timestamps, the file system interface, memory maps |
//! | `position`, `spool` | Places in the log; files that are kept for the archive |
//! | `cache` | Memory accounting and eviction of footers and open columns |
//! | `predicate`, `values` | Filter conditions; storable types, sizes and shard hashes |
//! | `encoding` | Compressed columns |
//! | `index` | Zone maps, bitmap and key indexes, sketches |
//! | `definition`, `options` | Table definitions and checks of incoming rows; settings |
//! | `segment` | Immutable segment files and their index files |
//! | `table` | Table snapshots: partitions, rows in memory, unique keys, statistics |
//! | `log` | The write-ahead log and its records |
//! | `catalog` | The state machine, the manifest, crash recovery, offline verification |
//! | `database` | An open data directory and its concurrency control |

mod cache;
mod catalog;
mod checksum;
mod clock;
mod database;
mod definition;
pub mod disk;
pub mod encoding;
mod error;
mod index;
mod log;
mod options;
mod position;
pub mod predicate;
mod segment;
mod snapshot_holds;
mod spool;
mod table;
mod values;
mod version;

/// Items that Stoa's other crates need, and that carry no promise of compatibility.
#[doc(hidden)]
pub mod internal {
    pub use crate::cache::{CacheStatistics, ColumnCache, Hold, QueryMemory};
    pub use crate::clock::advance;
    pub use crate::database::archived_log::{AddedSegment, ArchivedLog, ArchivedRecord, Continuity};
    pub use crate::database::backup::{BackupManifest, verify_backup_file};
    pub use crate::database::copy::resync::Resync;
    pub use crate::database::deadlock::{Deadlock, Resolution, deadlock_error};
    pub use crate::database::pending_commit::PendingCommit;
    pub use crate::database::repair::repair_damaged;
    pub use crate::database::replay::{InDoubt, Replay, commits_decided};
    pub use crate::database::replication::small_records;
    pub use crate::database::reserve_of;
    pub use crate::database::staging::{discard_received, uses_file};
    pub use crate::database::{Replaced, is_aborted};
    pub use crate::definition::alter::widen_column;
    pub use crate::definition::carry_over::{carried_columns, carries_over, keeps_locks, lasting_identity};
    pub use crate::definition::codec::{decode_proposed, encode_proposed};
    pub use crate::definition::conform::ColumnRules;
    pub use crate::definition::global_keys::{GlobalKey, KeyOwners, global_keys, has_global_keys};
    pub use crate::definition::indexes::{TableIndex, ordered_column, table_indexes};
    pub use crate::definition::pipeline::{is_withheld, withheld};
    pub use crate::definition::row_policies::RowPolicy;
    pub use crate::disk::mapped::has_excess_mappings;
    pub use crate::disk::private::{create_private_folder, private_file, replace_file};
    pub use crate::disk::reserve::Reserve;
    pub use crate::disk::root::move_directory;
    pub use crate::disk::waiting::{without_repair, without_waiting};
    pub use crate::index::alphabet::Alphabet;
    pub use crate::index::key_encoding::{KeyRanges, MAX_KEY_BYTES};
    pub use crate::index::zone::ZoneMaps;
    pub use crate::log::journal::Journal;
    pub use crate::log::record_time::record_time;
    pub use crate::log::sync_time::recent_sync_time;
    pub use crate::segment::NewFile;
    pub use crate::segment::collated_filter::CollatedFilter;
    pub use crate::segment::index_reader::IndexReader;
    pub use crate::segment::pinned_footer::PinnedFooter;
    pub use crate::spool::{DEFAULT_SPOOL_LIMIT, set_spool_limit, spooled_bytes};
    pub use crate::table::address::segment_of_address;
    pub use crate::table::bounds::ColumnBounds;
    pub use crate::values::widening::widens;
}

pub use catalog::check::{CheckReport, Damage};
pub use catalog::directory::lock_file;
pub use checksum::checksum;
pub use clock::{Clock, MAX_TIMESTAMP};
pub use database::{
    BackupContents, BackupFile, BackupSegment, BackupSource, BackupTable, BuiltState, CheckedSegments, CommitPause, CopyReceiver,
    CopySource, Database, Fence, FetchFile, FileReceiver, LockWait, Locks, LogRecord, MergeState, MergeStatus, Origin, Position,
    Replication, Savepoint, Scrubbed, Scrubber, SegmentFile, Snapshot, Splitter, TableWriter, Transaction, ViewBuilder,
};
pub use definition::alter::{AlterTable, Layout};
pub use definition::cast::cast as cast_column;
pub use definition::codec::{decode_definition, encode_definition};
pub use definition::collation::comparison_key;
pub use definition::computed::{Check, Computed};
pub use definition::conform::{RowNames, RowNumbers, conform, conform_column};
pub use definition::indexes::IndexDef;
pub use definition::kind::TableKind;
pub use definition::materialized::MaterializedView;
pub use definition::pipeline::{Definer, PipelineDef, PipelineState};
pub use definition::schema_change::{SchemaChange, TableState, TableVersion};
pub use definition::ttl::Ttl;
pub use definition::{BitmapIndex, ColumnDef, MAX_PARTITIONS, TableDef, UniqueKey};
pub use disk::mapped::in_memory;
pub use encoding::{Encoded, EncodedColumn, Encoding, PreparedPredicate, encode, encode_as};
pub use error::{Error, Result};
pub use index::bitmap_index::ValueIndex;
pub use index::frequent::Frequent;
pub use index::sketch::{CoarseSketch, Sketch};
pub use index::zone::{Verdict, Zone};
pub use log::last_write::last_logged_write;
pub use options::integrity::{FileFingerprint, Integrity, IntegrityCounts, NO_HEALTHY_COPY, RepairSource};
pub use options::merge_throttle::MergeThrottle;
pub use options::{Durability, MAX_RECORD_BYTES, MAX_SEGMENT_ROWS, Options};
pub use predicate::{Datum, KeySet, Predicate};
pub use segment::{Column, ColumnInfo, FilterCounters, PreparedFilter, Segment, StoredColumn, VerifiedFile, ViewState};
pub use snapshot_holds::SnapshotHolds;
pub use stoa_schema::names::DroppedName;
pub use table::address::{address_in_partition, partition_of_address};
pub use table::listing::{StorageDetail, StorageListing, StorageRequest, bound_text};
pub use table::lookup::{FoundRows, LookupOutcome, Wanted};
pub use table::materialized::ViewCoverage;
pub use table::reads::Reads;
pub use table::row_set::RowSet;
pub use table::statistics::{ColumnStatistics, TableStatistics};
pub use table::{Partition, Scanned, Stored, Table};
pub use values::sharding::{ShardHasher, partition_of, rows_by_partition, shard_hashes, value_hash};
pub use values::types::is_storable;
pub use version::FORMAT_VERSION;

/// Rows of a block, the unit of zone maps, bit-packing and random access.
pub const BLOCK_ROWS: usize = 1024;
