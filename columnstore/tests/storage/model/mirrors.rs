//! The commits of a mirror survive a power failure whatever the durability, because its source has discarded them.

use std::path::Path;
use std::sync::Arc;

use stoa_columnstore::{Database, Durability, Options, PipelineDef, RowNames};

use super::disk::FaultyDisk;
use crate::tables::{options, wide_rows, wide_table};

/// Whether an asynchronous commit to the table of a pipeline is there after a crash.
fn survives(target: &str, seed: u64) -> bool {
    let options = Options { fsync: true, durability: Durability::Async, ..options(64) };
    let open = |disk: Arc<FaultyDisk>| Database::open_on(disk, Path::new("/data"), options.clone(), Box::new(())).unwrap();
    let (disk, def) = (FaultyDisk::new(seed), wide_table("state"));
    let database = open(disk.clone());
    database.create_table(def.clone().with_pipeline(PipelineDef { target: target.into(), ..PipelineDef::default() })).unwrap();
    let mut transaction = database.begin();
    transaction.insert("state", &wide_rows(&def, 0, 1), RowNames::default()).unwrap();
    transaction.commit().unwrap();
    open(disk.crash()).table("state").unwrap().rows() == 1
}

#[test]
fn the_cursor_of_a_mirror_is_synced() {
    assert!((0..30).all(|seed| survives("", seed)));
    assert!(!(0..30).all(|seed| survives("table", seed)));
}
