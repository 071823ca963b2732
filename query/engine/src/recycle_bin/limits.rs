//! Bounds the recycle bin, so that a program that drops objects in a loop exhausts neither the disk nor the catalog.
//!
//! The loop must not displace the objects of others. So tables are counted per database, and disk space is taken from the database that
//! has the most in the bin. Dropped databases have no owner to count them by: see [`surplus_databases`].

use std::cmp::Reverse;
use std::collections::HashMap;

use stoa_plan::names::TableName;

use super::{Dropped, RecycleBin, objects, original_key, purge_automatically};

/// Free disk space above which nothing is purged for space. Spilling needs half of it.
const RESERVE: u64 = 2 << 30;
const MAX_PER_NAME: usize = 20;
/// Per database. Dropped tables stay in the catalog and in every checkpoint.
const MAX_TABLES: usize = 500;
/// Each partition of a dropped database keeps its threads and open files.
const MAX_DATABASES: usize = 50;
/// So many of those are the ones that were dropped first and last.
const OLDEST_DATABASES: usize = 20;
const LATEST_DATABASES: usize = 10;

/// What an object counts toward.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Share {
    /// The dropped tables of a database.
    Tables(String),
    /// The dropped databases of a name.
    Database(String),
}

impl Share {
    pub fn of_table(key: &str, home: &str) -> Share {
        Share::Tables(TableName::decode(key).database_or(home).to_owned())
    }

    fn of(object: &Dropped, home: &str) -> Share {
        match object {
            Dropped::Table(def) => Share::of_table(&def.name, home),
            Dropped::Database(_) => Share::Database(object.name().name.to_lowercase()),
        }
    }
}

/// Whether dropped objects of this size are in the way. A small disk keeps room to write them twice.
fn is_short(free: u64, bytes: u64) -> bool {
    free < RESERVE.min(bytes.saturating_mul(2))
}

/// Purges the objects that exceed the limits on their number. `objects` has the latest first.
pub(super) fn limit_count(bin: &dyn RecycleBin, objects: &[Dropped]) {
    purge_automatically(bin, &surplus(objects, bin.database_name(), |object| object.bytes(bin)), "it has too many objects");
}

fn surplus<'o>(objects: &'o [Dropped], home: &str, bytes: impl Fn(&Dropped) -> u64) -> Vec<&'o Dropped> {
    let (mut per_name, mut per_database, mut databases, mut surplus) = (HashMap::new(), HashMap::new(), vec![], vec![]);
    for object in objects {
        let is_table = matches!(object, Dropped::Table(_));
        let versions = per_name.entry((is_table, original_key(object.key()).to_lowercase())).or_insert(0);
        *versions += 1;
        if *versions > MAX_PER_NAME {
            surplus.push(object);
        } else if is_table {
            let tables = per_database.entry(Share::of(object, home)).or_insert(0);
            *tables += 1;
            surplus.extend((*tables > MAX_TABLES).then_some(object));
        } else {
            databases.push(object);
        }
    }
    surplus.extend(surplus_databases(&databases, bytes));
    surplus
}

/// The oldest databases stay, so that later drops cannot displace them, and the latest, so that a mistake can be undone in a full bin.
/// Of the others the largest stay. `databases` has the latest first.
fn surplus_databases<'o>(databases: &[&'o Dropped], bytes: impl Fn(&Dropped) -> u64) -> Vec<&'o Dropped> {
    if databases.len() <= MAX_DATABASES {
        return vec![];
    }
    let mut others = databases[LATEST_DATABASES..databases.len() - OLDEST_DATABASES].to_vec();
    others.sort_by_cached_key(|database| bytes(database));
    others.truncate(databases.len() - MAX_DATABASES);
    others
}

/// Makes room for an object that is being dropped. Returns `false` if the disk is too full to keep it, or if that would displace objects
/// of a smaller share.
pub(super) fn admit(bin: &dyn RecycleBin, share: Share, bytes: impl FnOnce() -> u64) -> bool {
    let Some(free) = bin.free_space().filter(|free| *free < RESERVE) else { return true };
    free_space(bin, free, Some((share, bytes()))).is_some()
}

/// Purges objects if disk space is short. Returns whether it was.
pub(super) fn limit_space(bin: &dyn RecycleBin) -> bool {
    bin.free_space().filter(|free| *free < RESERVE).and_then(|free| free_space(bin, free, None)).is_some_and(|count| count > 0)
}

/// Purges the objects of [`choose`], and returns their number.
fn free_space(bin: &dyn RecycleBin, free: u64, incoming: Option<(Share, u64)>) -> Option<usize> {
    let objects = objects(bin);
    let sized = objects.iter().rev().map(|object| (object, (Share::of(object, bin.database_name()), object.bytes(bin))));
    let (oldest, sizes): (Vec<&Dropped>, Vec<_>) = sized.filter(|(_, (_, bytes))| *bytes > 0).unzip();
    let chosen = Vec::from_iter(choose(free, sizes, incoming)?.into_iter().map(|at| oldest[at]));
    purge_automatically(bin, &chosen, "disk space is low");
    Some(chosen.len())
}

/// The positions of the objects that must go; `None` if the incoming one must. `objects` has the oldest first.
fn choose(free: u64, mut objects: Vec<(Share, u64)>, incoming: Option<(Share, u64)>) -> Option<Vec<usize>> {
    let stored = objects.len();
    objects.extend(incoming.filter(|(_, bytes)| *bytes > 0));
    let mut order = purge_order(&objects);
    let later = order.split_off(order.iter().position(|at| *at == stored).unwrap_or(stored));
    let sizes = Vec::from_iter(order.iter().map(|at| objects[*at].1));
    let staying: u64 = later.iter().map(|at| objects[*at].1).sum();
    if is_short(free + sizes.iter().sum::<u64>(), staying) {
        return None;
    }
    order.truncate(victims(free, &sizes, staying));
    Some(order)
}

/// Each step takes the oldest object of the share that is largest then. All dropped databases compete as one with the shares of tables,
/// because a user can give them any number of names.
fn purge_order(objects: &[(Share, u64)]) -> Vec<usize> {
    let (mut ranks, mut shares) = (vec![0; objects.len()], HashMap::new());
    for (at, (share, bytes)) in objects.iter().enumerate().rev() {
        let remaining = shares.entry(share).or_insert(0);
        *remaining += bytes;
        ranks[at] = *remaining;
    }
    let mut order = Vec::from_iter(0..objects.len());
    order.sort_by_key(|at| Reverse(ranks[*at]));
    let mut remaining = 0;
    for at in order.iter().rev().filter(|at| matches!(objects[**at].0, Share::Database(_))) {
        remaining += objects[*at].1;
        ranks[*at] = remaining;
    }
    order.sort_by_key(|at| Reverse(ranks[*at]));
    order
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
        assert_eq!(surplus(&objects, "stoa", |_| 0).len(), 100 - MAX_PER_NAME);
        objects.extend((0..100).map(|number| dropped(&number.to_string())));
        assert_eq!(objects.len() - surplus(&objects, "stoa", |_| 0).len(), MAX_DATABASES);
    }

    #[test]
    fn the_oldest_latest_and_largest_databases_stay() {
        let objects = Vec::from_iter(
            (1..=200).rev().map(|id| Dropped::Database(DroppedName { name: &id.to_string(), id, retention: 1 }.encode())),
        );
        let purged = surplus(&objects, "stoa", |object| u64::from(object.name().id == 100));
        let kept = Vec::from_iter((1..=200).filter(|id| purged.iter().all(|object| object.name().id != *id)));
        assert_eq!(kept, Vec::from_iter((1..40).chain([100]).chain(191..=200)));
    }

    #[test]
    fn space_is_taken_from_the_largest_share() {
        let tables = |database: &str, bytes| (Share::Tables(database.to_owned()), bytes);
        let with_ledger = |others: Vec<(Share, u64)>| [vec![tables("shop", 30)], others].concat();
        let flood = with_ledger(vec![tables("scratch", 20); 20]);
        let databases = with_ledger((0..20).map(|name| (Share::Database(name.to_string()), 20)).collect());
        for objects in [flood.clone(), databases] {
            assert_eq!(choose(0, objects, None), Some(Vec::from_iter(1..=18)));
        }
        assert!(!choose(0, flood, Some(tables("scratch", 20))).unwrap().contains(&0));
        // It would fit in place of the ledger.
        assert_eq!(choose(50, with_ledger(vec![]), Some(tables("scratch", 40))), None);
        assert_eq!(choose(50, with_ledger(vec![]), Some(tables("shop", 40))), Some(vec![0]));
    }
}
