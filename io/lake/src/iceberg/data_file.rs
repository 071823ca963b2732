//! A data file in a scan: its identity partition values, and the deletes that are read when it is opened.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, new_null_array};
use arrow::datatypes::DataType;
use parking_lot::Mutex;
use roaring::RoaringBitmap;
use stoa_files::RowFilter;
use stoa_files::internal::{DataFile, SizedCache, TableSchema};

use super::binary;
use super::deletes::DeleteIndex;
use super::equality::{Keys, NotDeleted};
use super::manifests::{Entry, ListEntry, Partition};
use super::partitions::Spec;
use crate::storage::{Storage, max_bytes};
use crate::{Result, invalid};

/// What the data files of a scan share.
pub(super) struct ScanDeletes {
    storage: Storage,
    schema: Arc<TableSchema>,
    index: DeleteIndex,
    /// By the position of their group.
    keys: Mutex<SizedCache<usize, Arc<Keys>>>,
}

impl ScanDeletes {
    pub fn new(storage: Storage, schema: Arc<TableSchema>, index: DeleteIndex) -> Arc<ScanDeletes> {
        Arc::new(ScanDeletes { storage, schema, index, keys: Mutex::new(SizedCache::new(max_bytes())) })
    }

    fn keys(&self, group: usize) -> Result<Arc<Keys>> {
        // The lock keeps several threads from reading the same keys.
        let mut cache = self.keys.lock();
        if let Some(keys) = cache.get(&group) {
            return Ok(keys);
        }
        let keys = Arc::new(self.index.groups[group].read(&self.storage, &self.schema)?);
        cache.insert(group, keys.clone(), keys.bytes);
        Ok(keys)
    }
}

pub(super) struct IcebergFile {
    scan: Arc<ScanDeletes>,
    location: String,
    spec: (i64, Arc<Spec>),
    partition: Partition,
    sequence: i64,
}

impl IcebergFile {
    pub fn new(scan: &Arc<ScanDeletes>, listed: &ListEntry, spec: &Arc<Spec>, entry: &Entry) -> IcebergFile {
        IcebergFile {
            scan: scan.clone(),
            location: entry.location.clone(),
            spec: (listed.spec_id, spec.clone()),
            partition: entry.partition.clone(),
            sequence: entry.sequence.unwrap_or(listed.sequence),
        }
    }
}

impl DataFile for IcebergFile {
    fn constant(&self, field: usize) -> Result<Option<ArrayRef>> {
        let (Some(at), field) = (self.spec.1.identity_of(field), &self.scan.schema.fields()[field]) else { return Ok(None) };
        let value = match self.partition.get(at) {
            Some(None) => return Ok(Some(new_null_array(&DataType::Null, 1))),
            value => value.and_then(|value| binary::decode(&field.ty, [value.as_deref()].into_iter())),
        };
        let malformed = || invalid(&self.location, format!("the partition value of '{}' is malformed", field.name));
        value.filter(|value| value.is_valid(0)).map(Some).ok_or_else(malformed)
    }

    fn deleted_rows(&self) -> Result<RoaringBitmap> {
        let files = self.scan.index.positions(&self.location, (self.spec.0, &self.partition), self.sequence);
        files.iter().try_fold(RoaringBitmap::new(), |all, file| Ok(all | file.read(&self.scan.storage, &self.location)?))
    }

    fn deleted_keys(&self) -> Result<Vec<Arc<dyn RowFilter>>> {
        let filter =
            |group| Ok(Arc::new(NotDeleted { keys: self.scan.keys(group)?, sequence: self.sequence }) as Arc<dyn RowFilter>);
        self.scan.index.key_groups((self.spec.0, &self.partition), self.sequence).into_iter().map(filter).collect()
    }
}
