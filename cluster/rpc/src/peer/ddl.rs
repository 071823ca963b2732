//! The steps of a DDL statement that go to the leader, and their messages. Table definitions are encoded.

use std::time::Duration;

use stoa_schema::coordinator_capnp::{ddl_reply, ddl_request, schema_change};

use crate::Failure;
use crate::messages::{read_count, read_texts, write_count};

/// A step with its statement's lease, user and database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DdlRequest {
    /// 0 for [`DdlStep::Begin`].
    pub lease: u64,
    /// The user.
    pub user: String,
    /// The database of unqualified names.
    pub database: String,
    /// The step.
    pub step: DdlStep,
}

/// What a DDL statement asks of the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DdlStep {
    /// Grants a lease.
    Begin,
    /// Extends the lease, and waits until the next renewal is due. Cancelling it ends the lease.
    Renew,
    /// Ends the lease.
    End,
    /// Waits until no other statement holds these names, and takes them.
    Lock(Vec<String>),
    /// Releases names.
    Unlock(Vec<String>),
    /// Creates an empty table.
    CreateTable(Vec<u8>),
    /// Creates a view.
    CreateView {
        /// Its name.
        name: String,
        /// Its stored text.
        sql: String,
        /// Whether it may replace one.
        or_replace: bool,
    },
    /// Commits changes atomically.
    Commit(Vec<DdlChange>),
    /// Renames a database into or out of the recycle bin.
    RenameDatabase {
        /// Its name.
        from: String,
        /// Its new name.
        to: String,
    },
    /// Deletes a database.
    PurgeDatabase(String),
}

/// A part of [`DdlStep::Commit`]. A table is its name and the version that it must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DdlChange {
    /// Drops a table.
    DropTable((String, u64)),
    /// Drops a view.
    DropView(String),
    /// Creates a view with a name and a text.
    CreateView(String, String),
    /// Gives a table a new definition.
    Alter((String, u64), Vec<u8>),
    /// Replaces the first table with the second, staged one, under a definition.
    Replace((String, u64), (String, u64), Vec<u8>),
}

/// The leader's reply to a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DdlReply {
    /// The version of its catalog after the step.
    pub version: u64,
    /// The result.
    pub outcome: DdlOutcome,
}

/// The result of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DdlOutcome {
    /// It succeeded.
    Done,
    /// [`DdlStep::Begin`] succeeded.
    Begun(LeaseGrant),
    /// It failed.
    Failed(Failure),
    /// Nothing was done: the coordinator does not lead, or the lease has ended.
    Refused,
}

/// A new lease, with the facts about the recycle bin that only the leader has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseGrant {
    /// Identifies the lease in later requests.
    pub lease: u64,
    /// How long dropped objects are kept.
    pub retention: Duration,
    /// Free bytes of the fullest disk, if they are known.
    pub free_space: Option<u64>,
}

pub(super) fn write_request(from: &DdlRequest, mut to: ddl_request::Builder<'_>) -> capnp::Result<()> {
    to.set_lease(from.lease);
    to.set_user(&from.user);
    to.set_database(&from.database);
    match &from.step {
        DdlStep::Begin => to.set_begin(()),
        DdlStep::Renew => to.set_renew(()),
        DdlStep::End => to.set_end(()),
        DdlStep::Lock(names) => to.set_lock(&names[..])?,
        DdlStep::Unlock(names) => to.set_unlock(&names[..])?,
        DdlStep::CreateTable(definition) => to.set_create_table(definition),
        DdlStep::CreateView { name, sql, or_replace } => {
            let mut to = to.init_create_view();
            to.set_name(name);
            to.set_sql(sql);
            to.set_or_replace(*or_replace);
        }
        DdlStep::Commit(changes) => {
            let mut list = to.init_commit(changes.len() as u32);
            (0u32..).zip(changes).for_each(|(i, change)| write_change(change, list.reborrow().get(i)));
        }
        DdlStep::RenameDatabase { from, to: name } => {
            let mut to = to.init_rename_database();
            to.set_from(from);
            to.set_to(name);
        }
        DdlStep::PurgeDatabase(name) => to.set_purge_database(name),
    }
    Ok(())
}

pub(super) fn read_request(from: ddl_request::Reader<'_>) -> capnp::Result<DdlRequest> {
    let step = match from.which()? {
        ddl_request::Begin(()) => DdlStep::Begin,
        ddl_request::Renew(()) => DdlStep::Renew,
        ddl_request::End(()) => DdlStep::End,
        ddl_request::Lock(names) => DdlStep::Lock(read_texts(names?)?),
        ddl_request::Unlock(names) => DdlStep::Unlock(read_texts(names?)?),
        ddl_request::CreateTable(definition) => DdlStep::CreateTable(definition?.to_vec()),
        ddl_request::CreateView(view) => DdlStep::CreateView {
            name: view.get_name()?.to_string()?,
            sql: view.get_sql()?.to_string()?,
            or_replace: view.get_or_replace(),
        },
        ddl_request::Commit(changes) => DdlStep::Commit(changes?.iter().map(read_change).collect::<capnp::Result<_>>()?),
        ddl_request::RenameDatabase(names) => {
            DdlStep::RenameDatabase { from: names.get_from()?.to_string()?, to: names.get_to()?.to_string()? }
        }
        ddl_request::PurgeDatabase(name) => DdlStep::PurgeDatabase(name?.to_string()?),
    };
    Ok(DdlRequest {
        lease: from.get_lease(),
        user: from.get_user()?.to_string()?,
        database: from.get_database()?.to_string()?,
        step,
    })
}

fn write_change(from: &DdlChange, mut to: schema_change::Builder<'_>) {
    match from {
        DdlChange::DropView(name) | DdlChange::CreateView(name, _) => to.set_name(name),
        DdlChange::DropTable((name, version))
        | DdlChange::Alter((name, version), _)
        | DdlChange::Replace((name, version), ..) => {
            to.set_name(name);
            to.set_version(*version);
        }
    }
    match from {
        DdlChange::DropTable(_) => to.set_drop_table(()),
        DdlChange::DropView(_) => to.set_drop_view(()),
        DdlChange::CreateView(_, sql) => to.set_create_view(sql),
        DdlChange::Alter(_, definition) => to.set_alter(definition),
        DdlChange::Replace(_, (staged, version), definition) => {
            let mut to = to.init_replace();
            to.set_staged(staged);
            to.set_staged_version(*version);
            to.set_definition(definition);
        }
    }
}

fn read_change(from: schema_change::Reader<'_>) -> capnp::Result<DdlChange> {
    let (name, version) = (from.get_name()?.to_string()?, from.get_version());
    Ok(match from.which()? {
        schema_change::DropTable(()) => DdlChange::DropTable((name, version)),
        schema_change::DropView(()) => DdlChange::DropView(name),
        schema_change::CreateView(sql) => DdlChange::CreateView(name, sql?.to_string()?),
        schema_change::Alter(definition) => DdlChange::Alter((name, version), definition?.to_vec()),
        schema_change::Replace(by) => {
            let staged = (by.get_staged()?.to_string()?, by.get_staged_version());
            DdlChange::Replace((name, version), staged, by.get_definition()?.to_vec())
        }
    })
}

pub(super) fn write_reply(from: &DdlReply, mut to: ddl_reply::Builder<'_>) {
    to.set_version(from.version);
    match &from.outcome {
        DdlOutcome::Done => to.set_done(()),
        DdlOutcome::Begun(grant) => {
            let mut to = to.init_begun();
            to.set_lease(grant.lease);
            to.set_retention(grant.retention.as_secs());
            to.set_free_space(write_count(grant.free_space));
        }
        DdlOutcome::Failed(failure) => failure.write(to.init_failure()),
        DdlOutcome::Refused => to.set_refused(()),
    }
}

pub(super) fn read_reply(from: ddl_reply::Reader<'_>) -> capnp::Result<DdlReply> {
    let outcome = match from.which()? {
        ddl_reply::Done(()) => DdlOutcome::Done,
        ddl_reply::Begun(grant) => DdlOutcome::Begun(LeaseGrant {
            lease: grant.get_lease(),
            retention: Duration::from_secs(grant.get_retention()),
            free_space: read_count(grant.get_free_space()),
        }),
        ddl_reply::Failure(failure) => DdlOutcome::Failed(Failure::read(failure?)?),
        ddl_reply::Refused(()) => DdlOutcome::Refused,
    };
    Ok(DdlReply { version: from.get_version(), outcome })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    #[test]
    fn steps_and_replies_round_trip() {
        let table = |name: &str| (name.to_owned(), 7);
        let changes = vec![
            DdlChange::DropTable(table("a")),
            DdlChange::DropView("v".into()),
            DdlChange::CreateView("w".into(), "SELECT 1".into()),
            DdlChange::Alter(table("b"), vec![1]),
            DdlChange::Replace(table("c"), ("d".into(), 8), vec![2]),
        ];
        for step in [
            DdlStep::Begin,
            DdlStep::Renew,
            DdlStep::End,
            DdlStep::Lock(vec!["a".into(), "b".into()]),
            DdlStep::Unlock(vec!["a".into()]),
            DdlStep::CreateTable(vec![3]),
            DdlStep::CreateView { name: "v".into(), sql: "SELECT 2".into(), or_replace: true },
            DdlStep::Commit(changes),
            DdlStep::RenameDatabase { from: "d".into(), to: "e".into() },
            DdlStep::PurgeDatabase("d".into()),
        ] {
            let request = DdlRequest { lease: 5, user: "ada".into(), database: "stoa".into(), step };
            let read = round_trip::<ddl_request::Owned, _>(|to| write_request(&request, to).unwrap(), read_request);
            assert_eq!(read.unwrap(), request);
        }
        let begun = |free_space| DdlOutcome::Begun(LeaseGrant { lease: 5, retention: Duration::from_secs(60), free_space });
        let failed = DdlOutcome::Failed(Failure::new(FailureKind::Altered, "stale"));
        for outcome in [DdlOutcome::Done, begun(None), begun(Some(0)), failed, DdlOutcome::Refused] {
            let reply = DdlReply { version: 9, outcome };
            assert_eq!(round_trip::<ddl_reply::Owned, _>(|to| write_reply(&reply, to), read_reply).unwrap(), reply);
        }
    }
}
