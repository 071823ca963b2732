//! Bounds the recycle bin, so that a program that drops objects in a loop exhausts neither the disk nor the catalog.
//!
//! The oldest objects are purged first.

use std::collections::HashMap;

use super::{Dropped, RecycleBin, objects, original_key, purge_automatically};

/// Free disk space above which nothing is purged for space. Spilling needs half of it.
const RESERVE: u64 = 2 << 30;
const MAX_PER_NAME: usize = 20;
/// Dropped tables stay in the catalog and in every checkpoint.
const MAX_TABLES: usize = 500;
/// Each partition of a dropped database keeps its threads and open files.
const MAX_DATABASES: usize = 50;

/// Whether dropped objects of this size are in the way. A small disk keeps room to write them twice.
fn is_short(free: u64, bytes: u64) -> bool {
    free < RESERVE.min(bytes.saturating_mul(2))
}

/// Purges the objects that exceed the limits on their number. `objects` has the latest first.
pub(super) fn limit_count(bin: &dyn RecycleBin, objects: &[Dropped]) {
    purge_automatically(bin, &surplus(objects), "it has too many objects");
}

fn surplus(objects: &[Dropped]) -> Vec<&Dropped> {
    let (mut per_name, mut tables, mut databases) = (HashMap::new(), 0, 0);
    let is_surplus = |object: &&Dropped| {
        let is_table = matches!(object, Dropped::Table(_));
        let (kept, limit) = if is_table { (&mut tables, MAX_TABLES) } else { (&mut databases, MAX_DATABASES) };
        let versions = per_name.entry((is_table, original_key(object.key()).to_lowercase())).or_insert(0);
        *versions += 1;
        *kept += usize::from(*versions <= MAX_PER_NAME);
        *versions > MAX_PER_NAME || *kept > limit
    };
    objects.iter().filter(is_surplus).collect()
}

/// Makes room for an object that is being dropped. Returns `false` if the disk is too full to keep it.
pub(super) fn admit(bin: &dyn RecycleBin, bytes: impl FnOnce() -> u64) -> bool {
    let Some(free) = bin.free_space().filter(|free| *free < RESERVE) else { return true };
    let bytes = bytes();
    let reclaimable: u64 = objects(bin).iter().map(|object| object.bytes(bin)).sum();
    if is_short(free + reclaimable, bytes) {
        return false;
    }
    limit_space(bin, bytes);
    true
}

/// Purges objects if disk space is short, counting `incoming` bytes that stay. Returns whether it was.
pub(super) fn limit_space(bin: &dyn RecycleBin, incoming: u64) -> bool {
    let Some(free) = bin.free_space().filter(|free| *free < RESERVE) else { return false };
    let objects = objects(bin);
    let sized = objects.iter().rev().map(|object| (object, object.bytes(bin)));
    let (oldest, sizes): (Vec<&Dropped>, Vec<u64>) = sized.filter(|(_, bytes)| *bytes > 0).unzip();
    let count = victims(free, &sizes, incoming);
    purge_automatically(bin, &oldest[..count], "disk space is low");
    count > 0
}

/// How many of the first objects must go.
fn victims(mut free: u64, sizes: &[u64], incoming: u64) -> usize {
    let (mut kept, mut count) = (sizes.iter().sum::<u64>() + incoming, 0);
    if is_short(free, kept) {
        // Twice the minimum is freed, so that a running load has room until the next check.
        while count < sizes.len() && is_short(free / 2, kept) {
            (free, kept, count) = (free + sizes[count], kept - sizes[count], count + 1);
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use stoa_plan::names::DroppedName;

    use super::*;

    #[test]
    fn only_a_nearly_full_disk_loses_objects() {
        assert_eq!(victims(RESERVE, &[100 * RESERVE], 0), 0);
        assert_eq!(victims(RESERVE - 1, &[RESERVE; 5], 0), 2);
        assert_eq!(victims(100, &[10, 10], 10), 0);
        assert_eq!(victims(0, &[100, 10], 0), 1);
    }

    #[test]
    fn versions_of_one_name_do_not_displace_other_objects() {
        let dropped = |name: &str| Dropped::Database(DroppedName { name, id: 1, retention: 1 }.encode());
        let mut objects = vec![dropped("loop"); 100];
        objects.push(dropped("important"));
        assert_eq!(surplus(&objects).len(), 100 - MAX_PER_NAME);
        objects.extend((0..100).map(|number| dropped(&number.to_string())));
        assert_eq!(objects.len() - surplus(&objects).len(), MAX_DATABASES);
    }
}
