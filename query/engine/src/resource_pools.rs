//! The listing of resource pools, and their file in a data directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use parking_lot::Mutex;
use stoa_admin::{DEFAULT_POOL, PoolSetting, ResourcePools};
use stoa_columnstore::internal::replace_file;

use crate::{Error, Outcome, Result, Store};

const FILE: &str = "resource_pools.json";

/// Whether the session's user may manage pools, and so use any of them.
pub(crate) fn is_administrator(store: &dyn Store) -> bool {
    let has_cluster = || store.grants().iter().flat_map(|granted| &granted.privileges).any(|name| name == "CLUSTER");
    store.deployment().auth_context().map_or_else(has_cluster, |auth| auth.is_administrator())
}

/// Each pool with the values of [`PoolSetting::ALL`], the built-in one first.
pub(crate) fn listed(pools: &ResourcePools) -> impl Iterator<Item = (&str, [Option<i64>; 6])> {
    std::iter::once(DEFAULT_POOL).chain(pools.pools.keys().map(String::as_str)).map(|name| {
        let value = |setting| pools.pools.get(name)?.get(&setting).copied().map(i64::from);
        (name, PoolSetting::ALL.map(|setting| value(setting).or((setting == PoolSetting::MemoryPercentage).then_some(100))))
    })
}

/// SHOW RESOURCE POOLS.
///
/// # Errors
/// If the result cannot be built.
pub fn show_resource_pools(pools: &ResourcePools) -> Result<Outcome> {
    let names: ArrayRef = Arc::new(StringViewArray::from_iter_values(listed(pools).map(|(name, _)| name)));
    let mut columns = vec![("Pool_Name", names)];
    for (at, setting) in PoolSetting::ALL.iter().enumerate() {
        columns.push((setting.name(), Arc::new(listed(pools).map(|(_, values)| values[at]).collect::<Int64Array>())));
    }
    let batch = RecordBatch::try_from_iter(columns).map_err(stoa_exec::Error::from)?;
    Ok(Outcome::Rows { schema: batch.schema(), batches: vec![batch] })
}

/// The resource pools of a data directory.
pub(crate) struct PoolFile {
    /// Locked during a change, so that statements do not wait for the disk.
    directory: Mutex<PathBuf>,
    current: Mutex<Arc<ResourcePools>>,
}

impl PoolFile {
    pub fn open(directory: &Path) -> Result<PoolFile> {
        let path = directory.join(FILE);
        let pools = match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(pools) => pools,
            Err(error) if error.kind() == io::ErrorKind::NotFound => ResourcePools::default(),
            Err(error) => {
                return Err(Error::Invalid(format!(
                    "cannot read {}: {error}; remove it to drop all resource pools",
                    path.display()
                )));
            }
        };
        Ok(PoolFile { directory: Mutex::new(directory.to_owned()), current: Mutex::new(Arc::new(pools)) })
    }

    pub fn current(&self) -> Arc<ResourcePools> {
        self.current.lock().clone()
    }

    /// Changes the pools, and writes them if they differ then.
    pub fn update<T>(&self, change: impl FnOnce(&mut ResourcePools) -> Result<T>) -> Result<T> {
        let directory = self.directory.lock();
        let mut pools = (*self.current()).clone();
        let done = change(&mut pools)?;
        if pools == *self.current() {
            return Ok(done);
        }
        let path = directory.join(FILE);
        let write = || replace_file(&path, &serde_json::to_vec_pretty(&pools)?, true);
        write().map_err(|error| Error::Invalid(format!("cannot write {}: {error}", path.display())))?;
        *self.current.lock() = Arc::new(pools);
        Ok(done)
    }
}
