//! Chooses how the rows of a new or rebuilt table are distributed, so that its unique keys can be enforced.

use stoa_columnstore::internal::{global_keys, has_global_keys};
use stoa_columnstore::{TableDef, UniqueKey};
use stoa_sql::NewKey;

use crate::context::Context;
use crate::statements::expressions::is_generated;
use crate::{Error, Result};

/// Completes the distribution of a table. An `explicit` shard key stays. Otherwise the first of these that exists is chosen:
/// a shard key that all unique keys contain, one that makes some of them global, or a reference table.
pub(crate) fn choose(cx: &Context, def: TableDef, explicit: bool) -> Result<TableDef> {
    let obstacle = obstacle_to_global_keys(cx, &def);
    if explicit && let Some((global, obstacle)) = global_keys(&def).next().zip(obstacle) {
        let names = |key: &[u32]| Vec::from_iter(key.iter().map(|at| def.columns[*at as usize].name.as_str())).join(", ");
        let kind = if global.key.name == NewKey::PRIMARY { "PRIMARY" } else { "UNIQUE" };
        let (key, shard_key) = (names(&global.key.columns), names(&def.shard_key));
        return Err(Error::Invalid(format!("{kind} KEY ({key}) must contain the shard key ({shard_key}) {obstacle}")));
    }
    if explicit || def.reference || def.unique_keys.is_empty() || has_usable_shard_key(&def) && !has_global_keys(&def) {
        return Ok(def);
    }
    let is_common = |ordinal: &u32| is_whole(&def, *ordinal) && def.unique_keys.iter().all(|key| key.columns.contains(ordinal));
    let mut shard_key = Vec::from_iter(def.unique_keys[0].columns.iter().copied().filter(is_common));
    if shard_key.is_empty() && obstacle.is_none() {
        shard_key = best_shard_key(&def);
    }
    Ok(TableDef { reference: shard_key.is_empty(), shard_key, ..def })
}

/// As [`choose`], for a table that is derived from `source`. If that has global keys, its shard key stays where possible.
pub(crate) fn inherit(cx: &Context, def: TableDef, source: &TableDef) -> Result<TableDef> {
    let stays = has_global_keys(source) && has_usable_shard_key(&def) && obstacle_to_global_keys(cx, &def).is_none();
    choose(cx, def, stays)
}

fn obstacle_to_global_keys(cx: &Context, def: &TableDef) -> Option<&'static str> {
    // A transaction can use a temporary table that is newer than its snapshot, but not the key tables.
    if def.is_temporary() {
        return Some("in a temporary table");
    }
    cx.store.deployment().lacks_global_keys().then_some("until all nodes are upgraded")
}

/// Whether no unique key covers only a prefix of a column.
fn is_whole(def: &TableDef, ordinal: u32) -> bool {
    !def.declarations().is_unique_by_prefix(&def.columns[ordinal as usize].name)
}

fn has_usable_shard_key(def: &TableDef) -> bool {
    !def.shard_key.is_empty() && def.shard_key.iter().all(|ordinal| is_whole(def, *ordinal))
}

/// A shard key that is not merely a unique key, or else the first unique key. NULLs share a partition, so keys without them are preferred.
fn best_shard_key(def: &TableDef) -> Vec<u32> {
    if has_usable_shard_key(def) && def.unique_keys.iter().all(|key| key.columns != def.shard_key) {
        return def.shard_key.clone();
    }
    let is_usable = |ordinal: &u32| is_whole(def, *ordinal) && !is_generated(def, *ordinal as usize);
    let usable = |key: &UniqueKey| Vec::from_iter(key.columns.iter().copied().filter(is_usable));
    let candidates = def.unique_keys.iter().map(usable).filter(|columns| !columns.is_empty());
    candidates.min_by_key(|columns| columns.iter().any(|at| def.columns[*at as usize].nullable)).unwrap_or_default()
}
