//! The states of materialized views follow their segments, and losing one harms nothing else.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::{
    AlterTable, BuiltState, Database, Datum, MaterializedView, Options, RowNames, SchemaChange, Segment, Stored, Table, TableDef,
    TableVersion, ViewBuilder, ViewState, checksum, decode_definition, encode_definition,
};
use stoa_testing::wait_until;

use crate::replication::{Link, delete, deleting};
use crate::tables::{column, options};

const TABLE: &str = "wide";
/// Enough for a state file to be mapped.
const GROUPS: i64 = 2500;

/// Does what the shape of a view says, and counts its calls and the early releases of its memory.
#[derive(Default)]
struct Builder(AtomicUsize, Arc<AtomicUsize>);

/// Stands for the memory of a build, and counts the releases that precede its state.
struct Reservation {
    stored: Stored,
    view: MaterializedView,
    early_releases: Arc<AtomicUsize>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.stored.segment.view_state(&self.view).is_none() {
            self.early_releases.fetch_add(1, Ordering::SeqCst);
        }
    }
}

impl Builder {
    fn calls(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

impl ViewBuilder for Builder {
    fn build(&self, view: &MaterializedView, segment: Arc<Table>) -> BuiltState {
        let (call, stored) = (self.0.fetch_add(1, Ordering::SeqCst), &segment.partitions[0].segments[0]);
        if let Err(error) = stored.segment.column(0) {
            return BuiltState::Skipped(error.to_string());
        }
        let mut groups = aggregate(stored);
        match &*view.shape {
            b"skip" => return BuiltState::Skipped("too many groups".into()),
            b"retry" if call == 0 => return BuiltState::Retry("out of memory".into()),
            b"large" if stored.deleted.is_none() => return BuiltState::Retry("out of memory".into()),
            b"empty" => groups.clear(),
            b"damage" => flip(stored.segment.path(), 64),
            _ => {}
        }
        let (keys, sums): (Vec<i64>, Vec<i64>) = groups.into_iter().rev().unzip();
        let values = vec![array(keys), array(sums)];
        let memory = Box::new(Reservation { stored: stored.clone(), view: view.clone(), early_releases: self.1.clone() });
        BuiltState::Groups { columns: vec![column("", DataType::Int64); 2], keys: 1, values, memory }
    }
}

fn array(values: impl IntoIterator<Item = i64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(values))
}

fn noise(id: i64) -> i64 {
    checksum(&id.to_le_bytes()) as i64
}

fn integers(segment: &Segment, ordinal: usize) -> Vec<i64> {
    segment.values(ordinal, 0, segment.rows(), None).unwrap().as_primitive::<Int64Type>().values().to_vec()
}

fn aggregate(stored: &Stored) -> Vec<(i64, i64)> {
    let mut groups = BTreeMap::new();
    for (row, id) in (0..).zip(integers(&stored.segment, 0)) {
        if stored.deleted.as_ref().is_none_or(|deleted| !deleted.contains(row)) {
            *groups.entry(id % GROUPS).or_insert(0) ^= noise(id);
        }
    }
    groups.into_iter().collect()
}

fn groups(state: &ViewState) -> Vec<(i64, i64)> {
    state.groups.iter().flat_map(|groups| integers(groups, 0).into_iter().zip(integers(groups, 1))).collect()
}

fn view(shape: &str) -> MaterializedView {
    let shape = shape.as_bytes();
    MaterializedView { id: checksum(shape), name: "v".into(), shape: shape.into(), columns: vec![0], zone: "UTC".into() }
}

fn definition() -> TableDef {
    let columns = vec![column("id", DataType::Int64), column("noise", DataType::Int64)];
    TableDef { name: TABLE.into(), columns, ..TableDef::default() }
}

fn rows(from: i64, to: i64) -> RecordBatch {
    RecordBatch::try_new(definition().schema(), vec![array(from..to), array((from..to).map(noise))]).unwrap()
}

fn open(folder: &Path, segment_rows: i64) -> (Arc<Database>, Arc<Builder>) {
    let database = Database::open(folder, Options { default_partitions: 1, ..options(segment_rows as usize) }).unwrap();
    let builder = Arc::new(Builder::default());
    database.set_view_builder(builder.clone());
    (database, builder)
}

/// Creates the table with two full segments.
fn create(database: &Arc<Database>, shapes: &[&str]) {
    database.create_table(definition()).unwrap();
    set_views(database, shapes);
    let mut writer = database.writer(TABLE).unwrap();
    writer.push(&rows(0, 2 * database.options().segment_rows as i64)).unwrap();
    writer.finish().unwrap();
}

fn set_views(database: &Arc<Database>, shapes: &[&str]) {
    let old = TableDef::clone(&database.table(TABLE).unwrap().def);
    let def = old.clone().with_materialized_views(shapes.iter().copied().map(view).collect()).keeping_revision_of(&old);
    let table = TableVersion { name: TABLE.into(), version: old.version() };
    database.commit_schema(&[SchemaChange::Alter { table, def }]).unwrap();
}

fn update(database: &Database) {
    database.update_view_states(TABLE, &|| false).unwrap();
}

fn segments(database: &Database) -> Vec<Stored> {
    database.table(TABLE).unwrap().partitions[0].segments.clone()
}

/// Whether each segment has a state of exactly its live rows.
fn is_current(database: &Database, shape: &str) -> bool {
    segments(database).iter().all(|stored| {
        let state = stored.segment.view_state(&view(shape));
        state.is_some_and(|state| state.deleted == stored.deleted && groups(&state) == aggregate(stored))
    })
}

fn files(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder.join("states")).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

/// Changes a file in place.
fn flip(path: &Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[at] ^= 1;
    std::io::Write::write_all(&mut fs::File::options().write(true).open(path).unwrap(), &bytes).unwrap();
}

#[test]
fn views_are_encoded_and_follow_their_columns() {
    let view = MaterializedView { columns: definition().numbers_of(&[1]), ..view("sum") };
    let def = definition().with_materialized_views(vec![view.clone()]);
    assert_eq!(decode_definition(&encode_definition(&def)).unwrap(), def);
    let without = |name: &str| def.altered(&AlterTable::DropColumn(name.into())).unwrap();
    assert_eq!(without("id").view_ordinals(&view), Some(vec![0]));
    let add = AlterTable::AddColumn { column: column("noise", DataType::Int64), default: None, computed: None };
    assert_eq!(without("noise").altered(&add).unwrap().view_ordinals(&view), None);
    assert_eq!(def.with_materialized_views(vec![]), definition());
}

#[test]
fn states_and_skips_survive_a_restart_until_rows_are_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let (database, _) = open(folder.path(), GROUPS);
    create(&database, &[]);
    let concurrent = deleting(&database, |id| id == 3);
    set_views(&database, &["sum", "skip", "empty"]);
    concurrent.commit().unwrap();
    update(&database);
    drop(database);
    fs::write(folder.path().join("states/9.0.state"), "an orphan").unwrap();

    let (database, builder) = open(folder.path(), GROUPS);
    database.alter_table(TABLE, &AlterTable::DropColumn("noise".into())).unwrap();
    update(&database);
    assert!(is_current(&database, "sum"));
    assert_eq!((builder.calls(), files(folder.path()).len()), (0, 6));
    let coverage = ["sum", "skip", "empty"].map(|shape| database.table(TABLE).unwrap().view_coverage(&view(shape)));
    assert_eq!(coverage[1].skip_reason.as_deref(), Some("too many groups"));
    assert_eq!(coverage.map(|c| (c.covered_rows, c.skipped_segments, c.groups)), [(4999, 0, 4999), (0, 2, 0), (4999, 0, 0)]);

    let before = segments(&database).into_iter().find(|stored| stored.deleted.is_some()).unwrap();
    let held = before.segment.view_state(&view("sum")).unwrap();
    delete(&database, |id| id == 4);
    update(&database);
    assert!(is_current(&database, "sum"));
    assert_eq!((builder.calls(), groups(&held)), (3, aggregate(&before)));
}

#[test]
fn memory_is_reserved_until_the_state_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let (database, builder) = open(folder.path(), 64);
    create(&database, &["sum"]);
    update(&database);
    assert!(is_current(&database, "sum"));
    assert_eq!(builder.1.load(Ordering::SeqCst), 0);
}

#[test]
fn a_failure_is_reported_until_a_build_succeeds() {
    let folder = tempfile::tempdir().unwrap();
    let (database, _) = open(folder.path(), 64);
    let reason = |shape: &str| database.table(TABLE).unwrap().view_coverage(&view(shape)).skip_reason;
    create(&database, &["large", "sum"]);
    update(&database);
    assert!(reason("large").unwrap().ends_with("out of memory"));
    assert_eq!(reason("sum"), None);
    delete(&database, |id| id % 64 == 0);
    wait_until("the states are current", || is_current(&database, "large") && reason("large").is_none());
}

#[test]
fn masters_and_replicas_maintain_states_in_the_background() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [master, replica] = folders.each_ref().map(|folder| open(folder.path(), 64).0);
    Link::from(&master, &replica, 2);
    let have_files = |count: usize| folders.iter().all(|folder| files(folder.path()).len() == count);
    let are_current = || is_current(&master, "retry") && is_current(&replica, "retry");
    create(&master, &["retry"]);
    wait_until("the states are current", || are_current() && have_files(2));
    delete(&master, |id| id == 70);
    wait_until("the states are current", are_current);
    segments(&replica)[0].segment.discard_view_state(&view("retry"));
    wait_until("the states are current", are_current);
    set_views(&master, &[]);
    wait_until("the state files are deleted", || have_files(0));
}

#[test]
fn states_are_removed_with_their_segments() {
    let folder = tempfile::tempdir().unwrap();
    let (database, _) = open(folder.path(), 64);
    create(&database, &["sum"]);
    update(&database);
    delete(&database, |id| id < 100);
    database.optimize_table(TABLE, true).unwrap();
    update(&database);
    wait_until("the states are current", || is_current(&database, "sum") && files(folder.path()).len() == 1);
    database.drop_table(TABLE, false).unwrap();
    wait_until("the state files are deleted", || files(folder.path()).is_empty());
}

#[test]
fn every_part_of_a_state_is_verified() {
    let folder = tempfile::tempdir().unwrap();
    let (database, builder) = open(folder.path(), 64);
    create(&database, &["sum"]);
    delete(&database, |id| id % 64 == 0);
    update(&database);
    let (file, changed) = (files(folder.path()).remove(0), folder.path().join("changed"));
    for at in (0..fs::read(&file).unwrap().len()).step_by(7) {
        let calls = builder.calls();
        fs::copy(&file, &changed).unwrap();
        flip(&changed, at);
        fs::rename(&changed, &file).unwrap();
        update(&database);
        assert_eq!(builder.calls(), calls + 1, "byte {at}");
    }
}

#[test]
fn damage_of_a_mapped_state_is_not_damage_of_the_table() {
    let folder = tempfile::tempdir().unwrap();
    let (database, _) = open(folder.path(), GROUPS);
    create(&database, &["sum"]);
    update(&database);
    let paths = files(folder.path());
    assert!(fs::metadata(&paths[0]).unwrap().len() > 1 << 14);
    let states = || segments(&database).iter().filter_map(|stored| stored.segment.view_state(&view("sum"))).collect::<Vec<_>>();
    for damage in 0..3 {
        let held = states();
        match damage {
            0 => flip(&paths[0], 10_000),
            1 => fs::File::options().write(true).open(&paths[0]).unwrap().set_len(0).unwrap(),
            _ => fs::copy(&paths[1], &paths[0]).map(drop).unwrap(),
        }
        wait_until("a state is replaced", || held.iter().any(|old| !states().iter().any(|new| Arc::ptr_eq(old, new))));
        assert!(held.iter().any(|old| old.groups.as_ref().unwrap().column(1).is_err()));
        update(&database);
        assert!(is_current(&database, "sum"));
    }
    // The copy is rejected by its key when it is opened.
    fs::remove_file(&paths[0]).unwrap();
    fs::rename(&paths[1], &paths[0]).unwrap();
    update(&database);
    assert!(is_current(&database, "sum"));
    assert_eq!((files(folder.path()).len(), database.options().integrity.counts().detected), (2, 0));
}

#[test]
fn an_unwritable_folder_fails_nothing() {
    let folder = tempfile::tempdir().unwrap();
    drop(open(folder.path(), 64));
    fs::write(folder.path().join("states"), "").unwrap();
    let (database, _) = open(folder.path(), 64);
    create(&database, &["sum"]);
    update(&database);
    assert!(!is_current(&database, "sum"));
    assert_eq!((database.maintenance_error(), database.options().integrity.counts().detected), (None, 0));
    fs::remove_file(folder.path().join("states")).unwrap();
    wait_until("the states are current", || is_current(&database, "sum"));
}

#[test]
fn nothing_is_stored_for_a_segment_that_is_damaged_during_or_before_the_build() {
    let folder = tempfile::tempdir().unwrap();
    let (database, builder) = open(folder.path(), GROUPS);
    create(&database, &["damage"]);
    update(&database);
    update(&database);
    assert!(builder.calls() >= 4 && files(folder.path()).is_empty());
}

#[test]
fn a_restricted_table_has_the_statistics_of_its_rows() {
    let folder = tempfile::tempdir().unwrap();
    let (database, _) = open(folder.path(), 64);
    create(&database, &[]);
    let mut transaction = database.begin();
    transaction.insert(TABLE, &rows(500, 501), RowNames::default()).unwrap();
    let table = transaction.table(TABLE).unwrap();
    let first = |_: usize, stored: &Stored| (integers(&stored.segment, 0)[0] == 0).then(|| stored.clone());
    let figures = |table: &Table| (table.rows(), table.column_statistics(0).unwrap().max.clone());
    assert_eq!(figures(&table.restricted(first, false)), (64, Some(Datum::Int(63))));
    assert_eq!(figures(&table.restricted(first, true)), (65, Some(Datum::Int(500))));
    assert_eq!(figures(&table.restricted(|_, stored| Some(stored.clone()), false)), (128, Some(Datum::Int(127))));
}
