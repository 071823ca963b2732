//! The machine under a node: the disk that its data is on and the memory of its process, as metrics, in the log and for `/health`.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use metrics::{counter, gauge};
use stoa_columnstore::internal::ColumnCache;
use stoa_coordinator::LITTLE_ROOM;

use crate::{Error, Result};

/// How often the disk is looked at.
const PERIOD: Duration = Duration::from_secs(2);
/// Free bytes under which nothing is written any more, or soon not.
const NO_ROOM: u64 = 16 << 20;

/// See the module.
pub struct Machine {
    data: PathBuf,
}

/// How much room a disk has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Room {
    Enough,
    Little,
    None,
}

impl Room {
    /// What there is of it after it was `before`: somewhat more than the limit ends a warning.
    fn of(free: u64, before: Room) -> Room {
        let little = if before == Room::Enough { LITTLE_ROOM } else { LITTLE_ROOM + LITTLE_ROOM / 8 };
        match free {
            free if free < NO_ROOM => Room::None,
            free if free < little => Room::Little,
            _ => Room::Enough,
        }
    }
}

impl Machine {
    /// Looks after the disk of a folder, which is there, as long as it lives.
    ///
    /// # Errors
    /// If there is no thread for it.
    pub fn watch(data: &Path) -> Result<Arc<Machine>> {
        let machine = Arc::new(Machine { data: data.to_owned() });
        let watched = Arc::downgrade(&machine);
        let spawned = std::thread::Builder::new().name("stoa-disk".to_owned()).spawn(move || warn(&watched));
        spawned.map_err(|e| Error::Invalid(format!("cannot start a thread: {e}")))?;
        Ok(machine)
    }

    fn free(&self) -> Option<u64> {
        fs4::available_space(&self.data).ok()
    }

    /// Tells whether the disk has room for data that is not essential.
    pub fn has_room(self: &Arc<Self>) -> impl Fn() -> bool + Send + 'static {
        let machine = self.clone();
        move || machine.free().is_none_or(|free| free >= NO_ROOM)
    }

    /// What is wrong, a line each.
    #[must_use]
    pub fn troubles(&self) -> Vec<String> {
        let little = self.free().filter(|free| *free < LITTLE_ROOM);
        little.map(|free| format!("the disk of {} has {} MiB free", self.data.display(), free >> 20)).into_iter().collect()
    }

    /// Sets the gauges.
    pub fn record(&self) {
        if let (Some(free), Ok(size)) = (self.free(), fs4::total_space(&self.data)) {
            gauge!("stoa_disk_free_bytes").set(free as f64);
            gauge!("stoa_disk_size_bytes").set(size as f64);
        }
        let cache = ColumnCache::statistics();
        gauge!("stoa_column_cache_bytes").set(cache.bytes as f64);
        gauge!("stoa_column_cache_capacity_bytes").set(cache.capacity as f64);
        counter!("stoa_column_cache_misses_total").absolute(cache.misses);
        counter!("stoa_column_cache_evictions_total").absolute(cache.evictions);
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        for (field, name) in [("VmRSS:", "process_resident_memory_bytes"), ("RssFile:", "stoa_memory_mapped_bytes")] {
            if let Some(bytes) = bytes_of(&status, field) {
                gauge!(name).set(bytes as f64);
            }
        }
    }
}

/// A field of `/proc/self/status`, which is in KiB.
fn bytes_of(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib << 10)
}

/// Logs when room becomes little or none, and when there is enough again.
fn warn(machine: &Weak<Machine>) {
    let mut before = Room::Enough;
    while let Some(machine) = machine.upgrade() {
        if let Some(free) = machine.free() {
            let (room, folder) = (Room::of(free, before), machine.data.display());
            match room {
                _ if room == before => {}
                Room::None => tracing::error!(%folder, free, "the disk is full: writes fail until space is freed"),
                Room::Little => tracing::warn!(%folder, free, "disk space is low: writes will fail when the disk is full"),
                Room::Enough => tracing::info!(%folder, free, "disk space is available again"),
            }
            before = room;
        }
        drop(machine);
        std::thread::sleep(PERIOD);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_logged_once() {
        let mut room = Room::Enough;
        let mut changes = Vec::new();
        for free in
            [LITTLE_ROOM, LITTLE_ROOM - 1, LITTLE_ROOM + 1, NO_ROOM, NO_ROOM - 1, 0, NO_ROOM, 2 * LITTLE_ROOM, LITTLE_ROOM]
        {
            let now = Room::of(free, room);
            if now != room {
                changes.push(now);
            }
            room = now;
        }
        assert_eq!(changes, [Room::Little, Room::None, Room::Little, Room::Enough]);
    }

    #[test]
    fn memory_is_read_as_the_system_writes_it() {
        let status = "Name:\tstoa\nVmRSS:\t   51234 kB\nRssFile:\t  12 kB\n";
        assert_eq!(bytes_of(status, "VmRSS:"), Some(51234 << 10));
        assert_eq!(bytes_of(status, "RssFile:"), Some(12 << 10));
        assert_eq!(bytes_of("VmRSS: many", "VmRSS:"), None);
    }
}
