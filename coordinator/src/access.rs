//! Authentication and authorization. As long as a cluster has no users, every client with its secret may do everything; once it has some,
//! clients need only their password. A caller with the secret counts as a node, and may make the calls of one.

mod pipelines;

use std::sync::Arc;

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Argon2, AssociatedData, Params, ParamsBuilder};
use parking_lot::Mutex;
use stoa_admin::{AdminCommand, UserCommand};
use stoa_catalog::{Catalog, Privilege, Scope};
use stoa_plan::names::TableName;
use stoa_sql::{
    AlterTable, ColumnDef, Computed, Copy, CreateTable, DroppedKind, MaterializedViewStatement, Merge, OnDuplicate, Recycle,
    Show, Shown, Statement,
};

use stoa_engine::{Error, Result, SequenceAccess, is_temporary};
use stoa_server::sha1_digest;

use crate::principal::Principal;

/// The user of what a cluster does by itself; clients cannot have this name.
pub(crate) const CLUSTER: &str = "";

/// The hash that a login without a user is checked against.
const NO_USER: &str = "$argon2id$v=19$m=19456,t=2,p=1$c3RvYXN0b2FzdG9h$wnP7Gp8WzSxS9dYsKp8ZVhnvFZGpu1iB8xZ4Y7p5Y0I";

/// A password is checked with 19 MiB of memory: one at a time.
static CHECKING: Mutex<()> = Mutex::new(());

/// The login of older clients of MySQL, whose proof fits only a digest by SHA-1.
pub(crate) const NATIVE: &str = "mysql_native_password";

/// What the catalog keeps of a password: an Argon2id hash with its salt, as a PHC string. `native`: the user may log in by [`NATIVE`]. The
/// digest for that is the associated data of the hash, which every version reads.
///
/// # Errors
/// If the system gives no random salt.
pub(crate) fn hash(password: &str, native: bool) -> Result<String> {
    let _one = CHECKING.lock();
    let mut params = ParamsBuilder::new();
    let data = if native { sha1_digest(password.as_bytes()).to_vec() } else { vec![] };
    let params = AssociatedData::new(&data).and_then(|data| params.data(data).build());
    let cannot = |why: &dyn std::fmt::Display| Error::Invalid(format!("the password cannot be hashed: {why}"));
    let argon = Argon2::from(params.map_err(|e| cannot(&e))?);
    Ok(argon.hash_password(password.as_bytes()).map_err(|e| cannot(&e))?.to_string())
}

/// The digest of a password for [`NATIVE`], if its user may log in so.
pub(crate) fn native_digest(hash: &str) -> Option<[u8; 20]> {
    let params = Params::try_from(&PasswordHash::new(hash).ok()?).ok()?;
    params.data().try_into().ok()
}

fn fits(password: &str, hash: &str) -> bool {
    let _one = CHECKING.lock();
    PasswordHash::new(hash).is_ok_and(|hash| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok())
}

/// Checks a login. Neither the error nor the time that it takes depends on whether there is a user of that name.
pub(crate) fn enter(catalog: &Catalog, user: &str, password: &str, knows_secret: bool) -> Result<()> {
    if catalog.users.is_empty() {
        let what = "the cluster has no users yet: connect with the cluster secret";
        return if knows_secret { Ok(()) } else { Err(Error::Denied(what.into())) };
    }
    let known = catalog.user(user);
    let right = fits(password, known.map_or(NO_USER, |user| &user.password_hash));
    if right && known.is_some() {
        Ok(())
    } else {
        Err(Error::Denied(format!("password authentication failed for user '{user}'")))
    }
}

/// The user and the database of a session, with the catalog that decides what they may do.
pub(crate) struct AuthContext<'a> {
    pub catalog: Arc<Catalog>,
    pub user: &'a str,
    pub database: &'a str,
    /// `None` for a user whose session is on another coordinator.
    pub principal: Option<&'a Principal>,
}

impl AuthContext<'_> {
    /// Whether the user may do something.
    pub fn may(&self, privilege: Privilege, scope: &Scope) -> bool {
        let owns = || self.principal.is_some_and(|principal| principal.owns(scope));
        !self.is_dropped() && (self.is_unrestricted() || self.catalog.allows(self.user, privilege, scope) || owns())
    }

    fn is_unrestricted(&self) -> bool {
        self.catalog.users.is_empty() || self.user == CLUSTER
    }

    fn is_dropped(&self) -> bool {
        self.principal.is_some_and(|principal| principal.is_dropped(&self.catalog))
    }

    /// The account that opened the session still exists.
    pub fn check_login(&self) -> Result<()> {
        if self.is_dropped() {
            return Err(Error::Denied(format!("user '{}' was dropped after this session began: log in again", self.user)));
        }
        Ok(())
    }

    /// Whether the user may do anything there, and so may know that it is there.
    pub fn sees(&self, scope: &Scope) -> bool {
        let granted = || self.catalog.user(self.user).is_some_and(|user| user.grants.touch(scope));
        !self.is_dropped() && (self.is_unrestricted() || granted())
    }

    /// The user may do something.
    pub fn check(&self, privilege: Privilege, scope: &Scope) -> Result<()> {
        if self.may(privilege, scope) {
            return Ok(());
        }
        if self.catalog.user(self.user).is_none() {
            return Err(Error::Denied(format!("user '{}' no longer exists: log in as another user", self.user)));
        }
        self.check_login()?;
        let way_out = format!("GRANT {privilege} ON {scope} TO '{}'", self.user);
        Err(Error::Denied(format!("permission denied: user '{}' may not use {privilege} on {scope}; run {way_out}", self.user)))
    }

    /// The user may do something with a table or view of the database.
    pub fn check_table(&self, privilege: Privilege, table: &str) -> Result<()> {
        self.check(privilege, &self.table(table))
    }

    /// A table or view of the database.
    pub fn table(&self, table: &str) -> Scope {
        let TableName { database, table } = TableName::decode(table);
        Scope::Table(database.unwrap_or(self.database).to_owned(), table.to_lowercase())
    }

    /// The database that a table is to be made in.
    fn place(&self, table: &str) -> Scope {
        Scope::Database(TableName::decode(table).database.unwrap_or(self.database).to_owned())
    }

    /// The user may run a statement, as far as that does not depend on which tables it reads.
    pub fn check_statement(&self, statement: &Statement) -> Result<()> {
        match statement {
            Statement::Query(_) | Statement::Explain { .. } | Statement::DescribeQuery(_) => Ok(()),
            // A temporary view reads with the rights that its session has then.
            Statement::ShowTables | Statement::Use { .. } | Statement::CreateTemporaryView { .. } => Ok(()),
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => self.check_create_table(table),
            Statement::CreateView { name, or_replace, .. } => self.check_create_view(name, *or_replace),
            Statement::MaterializedView(statement) => self.check_materialized_view(statement),
            Statement::CreateSequence(sequence) => self.check(Privilege::Create, &self.place(&sequence.name)),
            Statement::DropTable { names, .. }
            | Statement::DropTableCascade { names, .. }
            | Statement::DropView { names, .. }
            | Statement::DropSequence { names, .. } => names.iter().try_for_each(|name| self.check_table(Privilege::Drop, name)),
            Statement::Insert(insert) => self.check_added(&insert.table, insert.on_duplicate),
            Statement::Update(update) => self.check_table(Privilege::Update, &update.table),
            Statement::Delete(delete) => self.check_table(Privilege::Delete, &delete.table),
            Statement::Merge(merge) => self.check_merge(merge),
            Statement::Truncate { table } => self.check_table(Privilege::Drop, table),
            Statement::Alter(alter) => {
                self.check_table(Privilege::Alter, &alter.table)?;
                std::iter::once(&alter.change).chain(&alter.more).try_for_each(|change| self.check_alter(&alter.table, change))
            }
            Statement::DropIndex { table, .. } => table.iter().try_for_each(|table| self.check_table(Privilege::Alter, table)),
            Statement::RenameTables(pairs) => self.check_renames(pairs),
            Statement::DropTemporaryTable { .. } => Ok(()),
            Statement::CheckTable { tables } => tables.iter().try_for_each(|table| self.check_table(Privilege::Select, table)),
            Statement::Optimize { table, .. } => self.check_table(Privilege::Alter, table),
            Statement::Begin { .. }
            | Statement::BeginIsolated { .. }
            | Statement::Commit
            | Statement::Rollback
            | Statement::Savepoint(_) => Ok(()),
            Statement::LeaveOut { .. } | Statement::SetTimeZone { .. } | Statement::Session(_) => Ok(()),
            Statement::ShowMergeStatus { table: Some(table) } => self.check_described(table),
            Statement::ShowMergeStatus { table: None } => self.check(Privilege::Cluster, &Scope::Everywhere),
            Statement::Describe { name } => self.check_described(name),
            Statement::Show(show) => self.check_show(show),
            Statement::Copy(Copy::From(load)) => self.check_added(&load.table, load.on_duplicate),
            // What they do with files is checked when these are opened.
            Statement::Copy(Copy::To { .. }) | Statement::DescribeFile(_) => Ok(()),
            Statement::Admin(command) => self.check_command(command),
            Statement::Recycle(statement) => self.check_recycle(statement),
            Statement::Pipeline(statement) => self.check_pipeline_statement(statement),
        }
    }

    fn check_create_view(&self, name: &str, or_replace: bool) -> Result<()> {
        self.check(Privilege::Create, &self.place(name))?;
        if or_replace && self.exists(name) { self.check_table(Privilege::Drop, name) } else { Ok(()) }
    }

    /// ALTER on the fact table is checked when that table is known.
    fn check_materialized_view(&self, statement: &MaterializedViewStatement) -> Result<()> {
        match statement {
            MaterializedViewStatement::Create { name, or_replace, .. } => self.check_create_view(name, *or_replace),
            MaterializedViewStatement::Drop { names, .. } => {
                names.iter().try_for_each(|name| self.check_table(Privilege::Drop, name))
            }
            MaterializedViewStatement::Rename { name, .. } => self.check_rename(name),
            MaterializedViewStatement::Refresh { name } => self.check_table(Privilege::Select, name),
        }
    }

    /// The privileges on an object in the recycle bin are checked when it has been found.
    fn check_recycle(&self, statement: &Recycle) -> Result<()> {
        match statement {
            Recycle::DropTables { names, .. } => names.iter().try_for_each(|name| self.check_table(Privilege::Drop, name)),
            Recycle::DropDatabase { name, .. } => self.check(Privilege::Drop, &Scope::Database(name.clone())),
            Recycle::Undrop { object, .. } if object.kind == DroppedKind::Table => {
                self.check(Privilege::Create, &self.place(&object.name))
            }
            Recycle::Undrop { .. } | Recycle::Purge(_) | Recycle::Show(_) => Ok(()),
        }
    }

    /// Whether a table or view of this name exists.
    fn exists(&self, name: &str) -> bool {
        let TableName { database, table: name } = TableName::decode(name);
        let (database, key) = (self.catalog.resolve(database.unwrap_or(self.database)), name.to_lowercase());
        database.is_ok_and(|database| database.tables.contains_key(&key) || database.views.contains_key(&key))
    }

    fn check_create_table(&self, table: &CreateTable) -> Result<()> {
        if table.or_replace && (!is_temporary(&table.name) || self.exists(&table.name)) {
            self.check_table(Privilege::Drop, &table.name)?;
        }
        self.check(Privilege::Create, &self.place(&table.name))?;
        table.columns.iter().try_for_each(|column| self.check_column(column))?;
        table.like.as_ref().map_or(Ok(()), |like| self.check_described(&like.table))
    }

    /// Inserts advance the sequence of a column without a check, so attaching an existing sequence is checked instead.
    fn check_column(&self, column: &ColumnDef) -> Result<()> {
        match &column.computed {
            Some(Computed::Numbered { sequence, .. }) if !sequence.name.is_empty() => {
                self.check_sequence(&sequence.name, SequenceAccess::Advance)
            }
            Some(Computed::Numbered { .. } | Computed::Default(_) | Computed::Generated(_)) | None => Ok(()),
        }
    }

    /// `setval` needs UPDATE; `nextval` needs UPDATE, as in PostgreSQL, or INSERT, as in MariaDB.
    pub fn check_sequence(&self, name: &str, access: SequenceAccess) -> Result<()> {
        match access {
            SequenceAccess::Advance if self.may(Privilege::Insert, &self.table(name)) => Ok(()),
            SequenceAccess::Advance | SequenceAccess::Set => self.check_table(Privilege::Update, name),
        }
    }

    /// What a clause of ALTER TABLE needs besides ALTER.
    fn check_alter(&self, table: &str, change: &AlterTable) -> Result<()> {
        match change {
            AlterTable::IfNeeded(change) => self.check_alter(table, change),
            AlterTable::Compound(changes) => changes.iter().try_for_each(|change| self.check_alter(table, change)),
            AlterTable::AddColumn(column) => self.check_column(column),
            AlterTable::Modify { to, .. } => self.check_column(to),
            AlterTable::SetDefault { default, .. } => {
                let sequence = default.as_deref().and_then(stoa_sql::sequence_of);
                sequence.map_or(Ok(()), |name| self.check_sequence(&name, SequenceAccess::Advance))
            }
            AlterTable::Number { sequence, .. }
                if !sequence.name.is_empty() && self.place(&sequence.name) != self.place(table) =>
            {
                self.check(Privilege::Create, &self.place(&sequence.name))
            }
            AlterTable::RenameTable(_) => self.check_rename(table),
            AlterTable::Number { .. }
            | AlterTable::Ttl(_)
            | AlterTable::SetCollation { .. }
            | AlterTable::DropColumn(_)
            | AlterTable::DropKeyedColumn(_)
            | AlterTable::MoveColumn { .. }
            | AlterTable::RestartAutoIncrement(_)
            | AlterTable::DropAutoIncrement(_)
            | AlterTable::SetSeriesTimestamp(_)
            | AlterTable::AssignValues(..)
            | AlterTable::ExpectOnline
            | AlterTable::Notice(_)
            | AlterTable::RenameColumn { .. }
            | AlterTable::AddKeys(_)
            | AlterTable::AddIndex(_)
            | AlterTable::Declare(_)
            | AlterTable::DropConstraint { .. }
            | AlterTable::DropIndex(_)
            | AlterTable::AddCheck(_)
            | AlterTable::DropCheck { .. }
            | AlterTable::SetNullable { .. }
            | AlterTable::SetType { .. } => Ok(()),
        }
    }

    /// Grants follow a renamed table, so a name that an earlier pair introduced needs no check.
    fn check_renames(&self, pairs: &[(String, String)]) -> Result<()> {
        let is_new = |at: usize, name: &String| pairs[..at].iter().any(|(_, to)| to == name);
        let mut sources = pairs.iter().enumerate().filter(|(at, (from, _))| !is_new(*at, from));
        sources.try_for_each(|(_, (from, _))| self.check_rename(from))
    }

    /// A renamed table stays in its database and keeps its grants. A view is dropped and created.
    fn check_rename(&self, name: &str) -> Result<()> {
        self.check_table(Privilege::Alter, name)?;
        let TableName { database, table } = TableName::decode(name);
        if self
            .catalog
            .resolve(database.unwrap_or(self.database))
            .is_ok_and(|home| home.views.contains_key(&table.to_lowercase()))
        {
            self.check_table(Privilege::Drop, name)?;
            self.check(Privilege::Create, &self.place(name))?;
        }
        Ok(())
    }

    fn check_show(&self, show: &Show) -> Result<()> {
        match show.what {
            Shown::Columns | Shown::Keys | Shown::CreateTable | Shown::CreateView | Shown::CreateMaterializedView => {
                show.table.as_ref().map_or(Ok(()), |table| self.check_described(table))
            }
            // These list only what the user may see.
            Shown::Tables
            | Shown::TemporaryTables
            | Shown::Databases
            | Shown::TableStatus
            | Shown::Collations
            | Shown::CharacterSets
            | Shown::Engines
            | Shown::Plugins
            | Shown::BinaryLogStatus
            | Shown::ReplicaStatus
            | Shown::Triggers
            | Shown::Events
            | Shown::Pipelines
            | Shown::MaterializedViews
            | Shown::Procedures
            | Shown::Functions
            | Shown::ProcessList
            | Shown::Grants
            | Shown::CreateDatabase => Ok(()),
        }
    }

    fn check_added(&self, table: &str, on_duplicate: OnDuplicate) -> Result<()> {
        self.check_table(Privilege::Insert, table)?;
        match on_duplicate {
            OnDuplicate::Refuse | OnDuplicate::Skip => Ok(()),
            OnDuplicate::Replace => self.check_table(Privilege::Delete, table),
            OnDuplicate::Update => self.check_table(Privilege::Update, table),
        }
    }

    fn check_merge(&self, merge: &Merge) -> Result<()> {
        let clauses = [
            (Privilege::Insert, merge.inserts),
            (Privilege::Update, !merge.assigned.is_empty()),
            (Privilege::Delete, merge.deletes),
        ];
        clauses.into_iter().filter(|(_, there)| *there).try_for_each(|(privilege, _)| self.check_table(privilege, &merge.table))
    }

    /// The columns of a table are visible to users that may read or fill it.
    pub fn check_described(&self, table: &str) -> Result<()> {
        if self.may(Privilege::Insert, &self.table(table)) { Ok(()) } else { self.check_table(Privilege::Select, table) }
    }

    fn check_command(&self, command: &AdminCommand) -> Result<()> {
        match command {
            AdminCommand::SetCollation { database, .. } => self.check(Privilege::Alter, &Scope::Database(database.clone())),
            AdminCommand::CreateDatabase { name, .. } | AdminCommand::CreateCollatedDatabase { name, .. } => {
                self.check(Privilege::Create, &Scope::Database(name.clone()))
            }
            AdminCommand::DropDatabase { name, .. } => self.check(Privilege::Drop, &Scope::Database(name.clone())),
            AdminCommand::Partitions { database } => {
                let of = Scope::Database(if database.is_empty() { self.database } else { database }.to_owned());
                if self.sees(&of) { Ok(()) } else { self.check(Privilege::Select, &of) }
            }
            AdminCommand::User(UserCommand::SetPassword { name, .. }) if name.eq_ignore_ascii_case(self.user) => Ok(()),
            AdminCommand::User(UserCommand::Grants { user }) if user.is_empty() => Ok(()),
            AdminCommand::ResourcePools => Ok(()),
            // Their lists have only what the user may see.
            AdminCommand::Databases | AdminCommand::ProcessList | AdminCommand::KillQuery { .. } => Ok(()),
            AdminCommand::AddLeaf { .. }
            | AdminCommand::RemoveLeaf { .. }
            | AdminCommand::AddCoordinator { .. }
            | AdminCommand::RemoveCoordinator { .. }
            | AdminCommand::AttachLeaf { .. }
            | AdminCommand::DetachLeaf { .. }
            | AdminCommand::Rebalance { .. }
            | AdminCommand::ExplainRebalance { .. }
            | AdminCommand::RestoreRedundancy { .. }
            | AdminCommand::ExplainRestoreRedundancy { .. }
            | AdminCommand::SetRedundancy { .. }
            | AdminCommand::ExplainSetRedundancy { .. }
            | AdminCommand::SplitPartitions { .. }
            | AdminCommand::ExplainSplitPartitions { .. }
            | AdminCommand::CancelRebalance { .. }
            | AdminCommand::RebalanceStatus { .. }
            | AdminCommand::ClearOrphans
            | AdminCommand::ExplainClearOrphans
            | AdminCommand::Recover { .. }
            | AdminCommand::ExplainRecover { .. }
            | AdminCommand::Leaves
            | AdminCommand::Coordinators
            | AdminCommand::ClusterStatus
            | AdminCommand::ClusterNodes
            | AdminCommand::Backup { .. }
            | AdminCommand::Restore { .. }
            | AdminCommand::Backups(_)
            | AdminCommand::ResourcePool(_)
            | AdminCommand::User(_) => self.check(Privilege::Cluster, &Scope::Everywhere),
        }
    }
}

#[cfg(test)]
mod tests {
    use stoa_catalog::Command;
    use stoa_rpc::FailureKind;

    use super::*;

    #[test]
    fn passwords_are_checked_by_their_hashes() {
        let mut catalog = Catalog::default();
        enter(&catalog, "anybody", "", true).unwrap();
        let refused = enter(&catalog, "anybody", "", false).unwrap_err().into_failure();
        assert!(refused.kind == FailureKind::Denied && refused.message.contains("connect with the cluster secret"), "{refused}");
        let password_hash = hash("right", false).unwrap();
        assert!(password_hash.starts_with("$argon2id$") && password_hash != hash("right", false).unwrap());
        assert_eq!(native_digest(&password_hash), None);
        let native = hash("right", true).unwrap();
        assert_eq!(native_digest(&native), Some(sha1_digest(b"right")));
        assert!(fits("right", &native) && !fits("wrong", &native));
        catalog.apply(&Command::CreateUser { name: "Ada".into(), password_hash }).unwrap();
        for knows_secret in [false, true] {
            enter(&catalog, "ada", "right", knows_secret).unwrap();
            for (user, password) in [("ada", "wrong"), ("ada", ""), ("bob", "right"), ("", "")] {
                let error = enter(&catalog, user, password, knows_secret).unwrap_err().into_failure();
                assert_eq!(error.kind, FailureKind::Denied);
            }
        }
    }

    #[test]
    fn the_hash_without_a_user_is_one() {
        assert!(PasswordHash::new(NO_USER).is_ok());
    }
}
