//! Messages about a leaf: what it has, what changes there, and how its tables stand.

use stoa_schema::common_capnp::row_sink;
use stoa_schema::leaf_capnp::{
    self, change, decision, entered, leaf, load, loading, merge_status, received, statistics, status, storage_request,
};

use super::{Change, DatabaseStatus, MergeStatus, OptimizeHow, StorageDetail, StorageRequest};
use crate::messages::read_texts;
use crate::{Failure, FailureKind, MAJOR, MINOR, Result};

/// Writes the leaf that a connection entered, or why it did not, with the version of this side.
pub(super) fn write_entered(entered: Result<leaf::Client>, mut to: entered::Builder<'_>) {
    to.set_major(MAJOR);
    to.set_minor(MINOR);
    match entered {
        Ok(leaf) => to.set_leaf(leaf),
        Err(failure) => failure.write(to.init_failure()),
    }
}

/// Reads the leaf that a connection entered, and its minor version.
pub(super) fn read_entered(from: entered::Reader<'_>) -> Result<(leaf::Client, u16)> {
    match from.which().map_err(capnp::Error::from)? {
        entered::Leaf(leaf) => Ok((leaf?, from.get_minor())),
        entered::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(super) fn write_status(databases: &[DatabaseStatus], to: status::Builder<'_>) -> capnp::Result<()> {
    let mut list = to.init_databases(databases.len() as u32);
    (0u32..).zip(databases).try_for_each(|(i, database)| {
        let mut to = list.reborrow().get(i);
        to.set_name(&database.name);
        to.set_bytes(database.bytes);
        to.set_ordinals(&database.ordinals[..])
    })
}

pub(super) fn read_status(from: status::Reader<'_>) -> capnp::Result<Vec<DatabaseStatus>> {
    let read = |from: status::database::Reader<'_>| {
        Ok(DatabaseStatus {
            name: from.get_name()?.to_string()?,
            ordinals: from.get_ordinals()?.iter().collect(),
            bytes: from.get_bytes(),
        })
    };
    from.get_databases()?.iter().map(read).collect()
}

pub(super) fn write_storage_request(from: &StorageRequest, mut to: storage_request::Builder<'_>) -> capnp::Result<()> {
    to.set_database(&from.database);
    to.set_detail(match from.detail {
        StorageDetail::Columns => storage_request::Detail::Columns,
        StorageDetail::Segments => storage_request::Detail::Segments,
        StorageDetail::ColumnSegments => storage_request::Detail::ColumnSegments,
        StorageDetail::MaterializedViews => storage_request::Detail::MaterializedViews,
    });
    to.set_ordinals(&from.ordinals[..])?;
    to.set_tables(&from.tables[..])?;
    to.set_columns(&from.columns[..])
}

pub(super) fn read_storage_request(from: storage_request::Reader<'_>) -> capnp::Result<StorageRequest> {
    Ok(StorageRequest {
        database: from.get_database()?.to_string()?,
        ordinals: from.get_ordinals()?.iter().collect(),
        detail: match from.get_detail()? {
            storage_request::Detail::Columns => StorageDetail::Columns,
            storage_request::Detail::Segments => StorageDetail::Segments,
            storage_request::Detail::ColumnSegments => StorageDetail::ColumnSegments,
            storage_request::Detail::MaterializedViews => StorageDetail::MaterializedViews,
        },
        tables: read_texts(from.get_tables()?)?,
        columns: read_texts(from.get_columns()?)?,
    })
}

/// Writes the load that began, or why none did.
pub(crate) fn write_loading(loading: Result<load::Client>, mut to: loading::Builder<'_>) {
    match loading {
        Ok(load) => to.set_load(load),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(crate) fn read_loading(from: loading::Reader<'_>) -> Result<load::Client> {
    match from.which().map_err(capnp::Error::from)? {
        loading::Load(load) => Ok(load?),
        loading::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the sink for the rows of another fragment.
pub(super) fn write_received(sink: Result<row_sink::Client>, mut to: received::Builder<'_>) {
    match sink {
        Ok(sink) => to.set_sink(sink),
        Err(failure) => failure.write(to.init_failure()),
    }
}

/// Reads whether a leaf takes rows; the sink itself was used before.
pub(super) fn read_received(from: received::Reader<'_>) -> Result<()> {
    match from.which().map_err(capnp::Error::from)? {
        received::Sink(_) => Ok(()),
        received::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(super) fn write_change(change: &Change, mut to: change::Builder<'_>) -> capnp::Result<()> {
    match change {
        Change::CreatePartitions { database, ordinals } => {
            let mut to = to.init_create_partitions();
            to.set_database(database);
            to.set_ordinals(&ordinals[..])?;
        }
        Change::DropDatabase(name) => to.set_drop_database(name),
        Change::CreateTable { database, definition } => {
            let mut to = to.init_create_table();
            to.set_database(database);
            to.set_definition(definition);
        }
        Change::DropTable { database, table } => {
            let mut to = to.init_drop_table();
            to.set_database(database);
            to.set_table(table);
        }
        Change::TruncateTable { database, table } => {
            let mut to = to.init_truncate_table();
            to.set_database(database);
            to.set_table(table);
        }
        Change::AlterTable { database, definition } => {
            let mut to = to.init_alter_table();
            to.set_database(database);
            to.set_definition(definition);
        }
    }
    Ok(())
}

pub(super) fn read_change(from: change::Reader<'_>) -> capnp::Result<Change> {
    Ok(match from.which()? {
        change::CreatePartitions(from) => Change::CreatePartitions {
            database: from.get_database()?.to_string()?,
            ordinals: from.get_ordinals()?.iter().collect(),
        },
        change::DropDatabase(name) => Change::DropDatabase(name?.to_string()?),
        change::CreateTable(from) => {
            Change::CreateTable { database: from.get_database()?.to_string()?, definition: from.get_definition()?.to_vec() }
        }
        change::DropTable(from) => {
            Change::DropTable { database: from.get_database()?.to_string()?, table: from.get_table()?.to_string()? }
        }
        change::TruncateTable(from) => {
            Change::TruncateTable { database: from.get_database()?.to_string()?, table: from.get_table()?.to_string()? }
        }
        change::AlterTable(from) => {
            Change::AlterTable { database: from.get_database()?.to_string()?, definition: from.get_definition()?.to_vec() }
        }
    })
}

/// Writes statistics of tables, which are a message of their own.
pub(super) fn write_statistics(tables: Result<Vec<u8>>, mut to: statistics::Builder<'_>) {
    match tables {
        Ok(tables) => to.set_tables(&tables),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_statistics(from: statistics::Reader<'_>) -> Result<Vec<u8>> {
    match from.which().map_err(capnp::Error::from)? {
        statistics::Tables(tables) => Ok(tables?.to_vec()),
        statistics::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes how a prepared transaction ends in a partition: its commit timestamp, or none if it is dropped.
pub(super) fn write_resolution(commit: Option<u64>, mut to: leaf::resolve_params::Builder<'_>) {
    to.set_commit(commit.is_some());
    to.set_moment(commit.unwrap_or(0));
}

pub(super) fn read_resolution(from: leaf::resolve_params::Reader<'_>) -> Option<u64> {
    from.get_commit().then_some(from.get_moment())
}

/// Writes the decision about a transaction: its commit timestamp, or none if it never commits.
pub(super) fn write_decision(decision: Result<Option<u64>>, mut to: decision::Builder<'_>) {
    match decision {
        Ok(commit) => {
            to.set_commit(commit.is_some());
            to.set_moment(commit.unwrap_or(0));
        }
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_decision(from: decision::Reader<'_>) -> Result<Option<u64>> {
    match from.which().map_err(capnp::Error::from)? {
        decision::Commit(commit) => Ok(commit.then_some(from.get_moment())),
        decision::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

impl From<OptimizeHow> for leaf_capnp::OptimizeHow {
    fn from(how: OptimizeHow) -> leaf_capnp::OptimizeHow {
        match how {
            OptimizeHow::Merge => leaf_capnp::OptimizeHow::Merge,
            OptimizeHow::Full => leaf_capnp::OptimizeHow::Full,
            OptimizeHow::Flush => leaf_capnp::OptimizeHow::Flush,
            OptimizeHow::ViewStates => leaf_capnp::OptimizeHow::ViewStates,
        }
    }
}

impl From<leaf_capnp::OptimizeHow> for OptimizeHow {
    fn from(how: leaf_capnp::OptimizeHow) -> OptimizeHow {
        match how {
            leaf_capnp::OptimizeHow::Merge => OptimizeHow::Merge,
            leaf_capnp::OptimizeHow::Full => OptimizeHow::Full,
            leaf_capnp::OptimizeHow::Flush => OptimizeHow::Flush,
            leaf_capnp::OptimizeHow::ViewStates => OptimizeHow::ViewStates,
        }
    }
}

pub(super) fn write_merge_status(status: Result<Vec<MergeStatus>>, to: merge_status::Builder<'_>) {
    let too_many = |_| Failure::new(FailureKind::Fatal, "there are too many partitions for one message");
    let counted = status.and_then(|all| Ok((u32::try_from(all.len()).map_err(too_many)?, all)));
    let (count, all) = match counted {
        Ok(counted) => counted,
        Err(failure) => return failure.write(to.init_failure()),
    };
    let mut list = to.init_partitions(count);
    for (i, one) in (0u32..).zip(&all) {
        let mut to = list.reborrow().get(i);
        to.set_table(&one.table);
        to.set_ordinal(one.ordinal);
        to.set_segments(one.segments);
        to.set_to_merge(one.to_merge);
        to.set_rows_in_memory(one.rows_in_memory);
        to.set_deleted_rows(one.deleted_rows);
        to.set_state(&one.state);
        to.set_error(&one.error);
    }
}

pub(super) fn read_merge_status(from: merge_status::Reader<'_>) -> Result<Vec<MergeStatus>> {
    let partitions = match from.which().map_err(capnp::Error::from)? {
        merge_status::Partitions(partitions) => partitions?,
        merge_status::Failure(failure) => return Err(Failure::read(failure?)?),
    };
    let read = |from: merge_status::partition::Reader<'_>| {
        Ok(MergeStatus {
            table: from.get_table()?.to_string()?,
            ordinal: from.get_ordinal(),
            segments: from.get_segments(),
            to_merge: from.get_to_merge(),
            rows_in_memory: from.get_rows_in_memory(),
            deleted_rows: from.get_deleted_rows(),
            state: from.get_state()?.to_string()?,
            error: from.get_error()?.to_string()?,
        })
    };
    Ok(partitions.iter().map(read).collect::<capnp::Result<_>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::round_trip;

    fn failure() -> Failure {
        Failure::new(FailureKind::User, "no such database")
    }

    #[test]
    fn statuses_come_back() {
        let databases = vec![DatabaseStatus { name: "d".into(), ordinals: vec![0, 7], bytes: 9 }];
        let read = round_trip::<status::Owned, _>(|to| write_status(&databases, to).unwrap(), |from| read_status(from).unwrap());
        assert_eq!(read, databases);
        let (table, state, error) = ("t".to_owned(), "failed".to_owned(), "full".to_owned());
        let one = MergeStatus { table, ordinal: 1, segments: 2, to_merge: 3, rows_in_memory: 4, deleted_rows: 5, state, error };
        for status in [Ok(vec![one]), Err(failure())] {
            let read = round_trip::<merge_status::Owned, _>(|to| write_merge_status(status.clone(), to), read_merge_status);
            assert_eq!(read, status);
        }
    }

    #[test]
    fn changes_come_back() {
        let (database, table, definition) = (|| "d".to_owned(), || "t".to_owned(), || vec![1, 2]);
        for change in [
            Change::CreatePartitions { database: database(), ordinals: vec![1, 2] },
            Change::DropDatabase(database()),
            Change::CreateTable { database: database(), definition: definition() },
            Change::DropTable { database: database(), table: table() },
            Change::TruncateTable { database: database(), table: table() },
            Change::AlterTable { database: database(), definition: definition() },
        ] {
            let read = round_trip::<change::Owned, _>(|to| write_change(&change, to).unwrap(), |from| read_change(from).unwrap());
            assert_eq!(read, change);
        }
        for how in [OptimizeHow::Merge, OptimizeHow::Full, OptimizeHow::Flush, OptimizeHow::ViewStates] {
            assert_eq!(OptimizeHow::from(leaf_capnp::OptimizeHow::from(how)), how);
        }
    }

    #[test]
    fn results_come_back() {
        for tables in [Ok(vec![1, 2]), Err(failure())] {
            assert_eq!(round_trip::<statistics::Owned, _>(|to| write_statistics(tables.clone(), to), read_statistics), tables);
        }
        for decision in [Ok(Some(5)), Ok(None), Err(failure())] {
            assert_eq!(round_trip::<decision::Owned, _>(|to| write_decision(decision.clone(), to), read_decision), decision);
        }
        for commit in [Some(5), None] {
            let read = round_trip::<leaf::resolve_params::Owned, _>(|to| write_resolution(commit, to), read_resolution);
            assert_eq!(read, commit);
        }
        let read = round_trip::<entered::Owned, _>(|to| write_entered(Err(failure()), to), |from| read_entered(from).map(drop));
        assert_eq!(read, Err(failure()));
        let read = round_trip::<loading::Owned, _>(|to| write_loading(Err(failure()), to), |from| read_loading(from).map(drop));
        assert_eq!(read, Err(failure()));
        assert_eq!(round_trip::<received::Owned, _>(|to| write_received(Err(failure()), to), read_received), Err(failure()));
    }
}
