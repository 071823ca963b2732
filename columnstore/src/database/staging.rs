//! Staging: replicas receive a segment file before the record that names it is logged, so commit time is independent of size.
//!
//! A master announces each file as it is written, and waits for the transfers before it takes the commit lock. A replica deletes the
//! received files that no record claims. Safety does not depend on staging, because a replica refuses a record whose files it lacks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::Database;
use super::head::Role;
use crate::options::Durability;
use crate::segment::{NewFile, Segment};
use crate::{Error, Result};

/// The interval at which a waiting thread syncs asynchronous commits.
const WAIT_SLICE: Duration = Duration::from_millis(100);

/// Starts to send a new segment to the replicas.
pub(super) fn announce(database: &Database, segment: &Segment) {
    let role = database.head.lock().role.clone();
    if let Role::Master(replication) = role {
        replication.stage(NewFile::of(segment));
    }
}

/// The number of replicas that commits wait for.
pub(super) fn replicas(database: &Database) -> usize {
    let role = database.head.lock().role.clone();
    if let Role::Master(replication) = role { replication.required_replicas() } else { 0 }
}

/// Whether the required replicas have the files within `timeout`. The caller must not hold the commit lock.
pub(super) fn wait_for(database: &Database, files: &[NewFile], timeout: Duration) -> Result<bool> {
    if files.is_empty() {
        return Ok(true);
    }
    let Role::Master(replication) = database.head.lock().role.clone() else { return Ok(true) };
    let _waits = stoa_scheduler::blocking();
    replication.wait_staged(files, timeout).map_err(Error::NotMaster)
}

/// As [`wait_for`], for as long as the transfer takes.
pub(super) fn wait<'a>(database: &Database, segments: impl Iterator<Item = &'a Arc<Segment>>) -> Result<()> {
    let files = Vec::from_iter(segments.map(|segment| NewFile::of(segment)));
    while !wait_for(database, &files, WAIT_SLICE)? {
        // This may be the maintenance thread, whose job that is. The next commit reports a failure.
        if database.durability() == Durability::Async {
            let _ = database.sync();
        }
    }
    Ok(())
}

/// Whether the newest state of a directory uses the segment file with this name.
#[must_use]
pub fn uses_file(database: &Database, name: &str) -> bool {
    let (catalog, path) = (Arc::clone(&database.head.lock().catalog), database.root().join(name));
    catalog.segment_parts().any(|segment| segment.path() == path)
}

/// Deletes a received file, or all of them, unless a record has claimed it. Nothing may be writing to it.
pub fn discard_received(database: &Database, name: Option<&str>) {
    // The lock keeps a record from claiming a file that is being deleted.
    let mut head = database.head.lock();
    // A record whose write failed may still be found after a crash. The files stay listed for a later call.
    if head.received.is_empty() || head.log.is_broken() || database.log_failure().is_some() {
        return;
    }
    let mut unclaimed = match name {
        Some(name) => head.received.take(&database.root().join(name)).into_iter().collect(),
        None => std::mem::take(&mut head.received),
    };
    if unclaimed.is_empty() {
        return;
    }
    for segment in head.catalog.segment_parts() {
        unclaimed.remove(segment.path());
    }
    for path in unclaimed.into_iter().flat_map(|path: PathBuf| [path.with_extension("part"), path]) {
        let _ = database.files.disk.remove(&path);
    }
}
