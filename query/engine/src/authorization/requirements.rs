//! The privileges that each statement requires. The store only says which ones an [`Account`] has.

use stoa_admin::{AdminCommand, LockScope};
use stoa_catalog::internal::Right;
use stoa_catalog::{Privilege, Scope};
use stoa_plan::names::TableName;
use stoa_sql::internal::AccountStatement;
use stoa_sql::internal::{FunctionAction, RowPolicyStatement};
use stoa_sql::{
    AlterTable, ColumnDef, Computed, Copy, CopyFrom, CreateTable, DroppedKind, MaterializedViewStatement, Merge, OnDuplicate,
    PipelineStatement, Recycle, Show, Shown, Statement,
};

use super::account::Account;
use crate::{Result, SequenceAccess};

/// Checks statements against the privileges of an account.
#[derive(Clone, Copy)]
pub struct Requirements<'a> {
    /// Whose privileges count.
    pub account: &'a dyn Account,
}

impl Requirements<'_> {
    /// The user may run a statement, as far as that does not depend on which tables it reads.
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_statement(&self, statement: &Statement) -> Result<()> {
        match statement {
            Statement::Query(_) | Statement::Explain { .. } | Statement::DescribeQuery(_) => Ok(()),
            // A temporary view reads with the rights that its session has then.
            Statement::ShowTables | Statement::Use { .. } | Statement::CreateTemporaryView { .. } => Ok(()),
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => self.check_create_table(table),
            Statement::CreateView { name, or_replace, .. } => self.check_create_view(name, *or_replace),
            Statement::Function(statement) => self.check_function(&statement.action, &statement.key),
            Statement::MaterializedView(statement) => self.check_materialized_view(statement),
            Statement::CreateSequence(sequence) => self.account.check(Privilege::Create, &self.place(&sequence.name)),
            Statement::DropTable { names, .. }
            | Statement::DropTableCascade { names, .. }
            | Statement::DropView { names, .. }
            | Statement::DropSequence { names, .. } => {
                names.iter().try_for_each(|name| self.account.check_table(Privilege::Drop, name))
            }
            Statement::Insert(insert) => {
                self.check_added(&insert.table, &insert.columns, insert.on_duplicate, insert.updated_columns())
            }
            Statement::Update(update) => self.account.check_columns(Privilege::Update, &update.table, &update.assigned),
            Statement::Delete(delete) => self.account.check_table(Privilege::Delete, &delete.table),
            Statement::Merge(merge) => self.check_merge(merge),
            Statement::Truncate { table } => self.account.check_table(Privilege::Drop, table),
            Statement::Alter(alter) if alter.more.is_empty() && is_about_indexes(&alter.change) => {
                self.check_indexes(&alter.table)
            }
            Statement::Alter(alter) | Statement::AlterKeys(alter, _) => {
                self.account.check_table(Privilege::Alter, &alter.table)?;
                std::iter::once(&alter.change).chain(&alter.more).try_for_each(|change| self.check_alter(&alter.table, change))
            }
            Statement::DropIndex { table, .. } => table.iter().try_for_each(|table| self.check_indexes(table)),
            Statement::RenameTables(pairs) => self.check_renames(pairs),
            Statement::DropTemporaryTable { .. } => Ok(()),
            Statement::CheckTable { tables } => {
                tables.iter().try_for_each(|table| self.account.check_table(Privilege::Select, table))
            }
            Statement::Optimize { table, .. } => self.account.check_table(Privilege::Alter, table),
            Statement::Begin { .. }
            | Statement::BeginIsolated { .. }
            | Statement::Commit
            | Statement::Rollback
            | Statement::Savepoint(_) => Ok(()),
            Statement::Kill { .. } | Statement::LeaveOut { .. } | Statement::SetTimeZone { .. } | Statement::Session(_) => Ok(()),
            // The session checks that its user is an administrator.
            Statement::Settings(_) => Ok(()),
            Statement::ShowMergeStatus { table: Some(table) } => self.check_described(table),
            Statement::ShowMergeStatus { table: None } | Statement::Archive(_) => {
                self.account.check(Privilege::Cluster, &Scope::Everywhere)
            }
            Statement::RowPolicy(statement) => self.check_row_policy(statement),
            Statement::Describe { name } => self.check_listed_columns(name),
            Statement::Show(show) => self.check_show(show),
            Statement::Copy(Copy::From(load)) => self.check_copy(load),
            // What they do with files is checked when these are opened.
            Statement::Copy(Copy::To { .. }) | Statement::DescribeFile(_) => Ok(()),
            Statement::Admin(command) | Statement::WithUsers(command) => self.check_command(command),
            Statement::CatalogDatabase(create) => {
                self.account.check(Privilege::Create, &Scope::Database(create.name.clone()))?;
                self.account.check(Privilege::File, &Scope::Everywhere)
            }
            Statement::Accounts(statement) => self.account.check_accounts(statement),
            Statement::Recycle(statement) => self.check_recycle(statement),
            Statement::Pipeline(statement) => self.check_pipeline_statement(statement),
            // The privileges depend on the stored pipeline.
            Statement::SkipPipelineFile { .. } | Statement::Mirror(_) => Ok(()),
        }
    }

    fn check_function(&self, action: &FunctionAction, key: &str) -> Result<()> {
        match action {
            FunctionAction::Create { or_replace, .. } => self.check_create(Right::CreateRoutine, key, *or_replace),
            FunctionAction::Drop { .. } => self.account.check_table(Privilege::Drop, key),
            // It is checked like a call.
            FunctionAction::ShowCreate => Ok(()),
        }
    }

    /// Checks a right. The error names the basic privilege, which tools know.
    fn check_right(&self, right: Right, scope: &Scope) -> Result<()> {
        if self.account.has(right, scope) { Ok(()) } else { self.account.check(right.basic(), scope) }
    }

    fn check_row_policy(&self, statement: &RowPolicyStatement) -> Result<()> {
        self.account.check(Privilege::Cluster, &Scope::Everywhere)?;
        if let RowPolicyStatement::CreateTable { create, .. } = statement { self.check_statement(create) } else { Ok(()) }
    }

    fn check_indexes(&self, table: &str) -> Result<()> {
        self.check_right(Right::Index, &self.account.table(table))
    }

    fn check_copy(&self, load: &CopyFrom) -> Result<()> {
        let columns: Vec<String> = load.columns.iter().filter(|name| !name.starts_with('@')).cloned().collect();
        self.check_added(&load.table, &columns, load.on_duplicate, &[])
    }

    /// With column privileges, the list has only those columns.
    fn check_listed_columns(&self, table: &str) -> Result<()> {
        self.check_described(table)
            .or_else(|refusal| self.account.columns(None, &self.account.table(table)).first().map(drop).ok_or(refusal))
    }

    fn check_create_view(&self, name: &str, or_replace: bool) -> Result<()> {
        self.check_create(Right::CreateView, name, or_replace)
    }

    /// For a view or a function.
    fn check_create(&self, right: Right, name: &str, or_replace: bool) -> Result<()> {
        self.check_right(right, &self.place(name))?;
        if or_replace && self.account.has_relation(name) { self.account.check_table(Privilege::Drop, name) } else { Ok(()) }
    }

    /// ALTER on the fact table is checked when that table is known.
    fn check_materialized_view(&self, statement: &MaterializedViewStatement) -> Result<()> {
        match statement {
            MaterializedViewStatement::Create { name, or_replace, .. } => self.check_create_view(name, *or_replace),
            MaterializedViewStatement::Drop { names, .. } => {
                names.iter().try_for_each(|name| self.account.check_table(Privilege::Drop, name))
            }
            MaterializedViewStatement::Rename { name, .. } => self.check_rename(name),
            MaterializedViewStatement::Refresh { name } => self.account.check_table(Privilege::Select, name),
        }
    }

    /// The privileges on an object in the recycle bin are checked when it has been found.
    fn check_recycle(&self, statement: &Recycle) -> Result<()> {
        match statement {
            Recycle::DropTables { names, .. } => {
                names.iter().try_for_each(|name| self.account.check_table(Privilege::Drop, name))
            }
            Recycle::DropDatabase { name, .. } => self.account.check(Privilege::Drop, &Scope::Database(name.clone())),
            Recycle::Undrop { object, .. } if object.kind == DroppedKind::Table => {
                self.account.check(Privilege::Create, &self.place(&object.name))
            }
            Recycle::Undrop { .. } | Recycle::Purge(_) | Recycle::Show(_) => Ok(()),
        }
    }

    fn check_create_table(&self, table: &CreateTable) -> Result<()> {
        if table.or_replace && (!TableName::decode(&table.name).is_temporary() || self.account.has_relation(&table.name)) {
            self.account.check_table(Privilege::Drop, &table.name)?;
        }
        let is_temporary = TableName::decode(&table.name).is_temporary();
        let right = if is_temporary { Right::CreateTemporaryTables } else { Right::Basic(Privilege::Create) };
        self.check_right(right, &self.place(&table.name))?;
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
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_sequence(&self, name: &str, access: SequenceAccess) -> Result<()> {
        match access {
            SequenceAccess::Advance if self.account.may(Privilege::Insert, &self.account.table(name)) => Ok(()),
            SequenceAccess::Advance | SequenceAccess::Set => self.account.check_table(Privilege::Update, name),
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
                self.account.check(Privilege::Create, &self.place(&sequence.name))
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
        self.account.check_table(Privilege::Alter, name)?;
        if self.account.has_view(name) {
            self.account.check_table(Privilege::Drop, name)?;
            self.account.check(Privilege::Create, &self.place(name))?;
        }
        Ok(())
    }

    fn check_show(&self, show: &Show) -> Result<()> {
        match show.what {
            Shown::Columns | Shown::Keys => show.table.as_ref().map_or(Ok(()), |table| self.check_listed_columns(table)),
            Shown::CreateTable | Shown::CreateView | Shown::CreateMaterializedView
                if let Some(view) = &show.table
                    && self.account.has_view(view)
                    && self.account.has(Right::ShowView, &self.account.table(view)) =>
            {
                Ok(())
            }
            Shown::Grants => self
                .account
                .check_accounts(&AccountStatement::ShowGrants(show.table.clone().filter(|name| !name.is_empty()), vec![])),
            Shown::CreateTable | Shown::CreateView | Shown::CreateMaterializedView => {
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
            | Shown::CreateDatabase => Ok(()),
        }
    }

    /// An empty list of columns stands for all.
    fn check_added(&self, table: &str, columns: &[String], on_duplicate: OnDuplicate, updated: &[String]) -> Result<()> {
        self.account.check_columns(Privilege::Insert, table, columns)?;
        match on_duplicate {
            OnDuplicate::Refuse | OnDuplicate::Skip => Ok(()),
            OnDuplicate::Replace => self.account.check_table(Privilege::Delete, table),
            OnDuplicate::Update => self.account.check_columns(Privilege::Update, table, updated),
        }
    }

    fn check_merge(&self, merge: &Merge) -> Result<()> {
        merge.inserted.iter().try_for_each(|columns| self.account.check_columns(Privilege::Insert, &merge.table, columns))?;
        if !merge.assigned.is_empty() {
            self.account.check_columns(Privilege::Update, &merge.table, &merge.assigned)?;
        }
        if merge.deletes { self.account.check_table(Privilege::Delete, &merge.table) } else { Ok(()) }
    }

    /// The columns of a table are visible to users that may read or fill it.
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_described(&self, table: &str) -> Result<()> {
        if self.account.may(Privilege::Insert, &self.account.table(table)) {
            Ok(())
        } else {
            self.account.check_table(Privilege::Select, table)
        }
    }

    fn check_command(&self, command: &AdminCommand) -> Result<()> {
        match command {
            AdminCommand::SetCollation { database, .. } => {
                self.account.check(Privilege::Alter, &Scope::Database(database.clone()))
            }
            AdminCommand::CreateDatabase { name, .. } | AdminCommand::CreateCollatedDatabase { name, .. } => {
                self.account.check(Privilege::Create, &Scope::Database(name.clone()))
            }
            AdminCommand::DropDatabase { name, .. } => self.account.check(Privilege::Drop, &Scope::Database(name.clone())),
            AdminCommand::Partitions { database } => {
                let of = Scope::Database(if database.is_empty() { self.account.database() } else { database }.to_owned());
                if self.account.sees(&of) { Ok(()) } else { self.account.check(Privilege::Select, &of) }
            }
            AdminCommand::User(command) => self.account.check_accounts(&AccountStatement::of_command(command)),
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
            | AdminCommand::ResourcePool(_) => self.account.check(Privilege::Cluster, &Scope::Everywhere),
        }
    }

    /// The database that a table is to be made in.
    #[must_use]
    pub fn place(&self, table: &str) -> Scope {
        Scope::Database(TableName::decode(table).database_or(self.account.database()).to_owned())
    }

    /// Statements on an existing pipeline are checked when it has been found.
    fn check_pipeline_statement(&self, statement: &PipelineStatement) -> Result<()> {
        let PipelineStatement::Create { name, definition, .. } = statement else { return Ok(()) };
        self.account.check(Privilege::Create, &self.place(name))?;
        if definition.is_mirror() { self.check_mirror(name) } else { self.check_load(&definition.table, definition.on_duplicate) }
    }

    /// The user may run a mirror, which creates, alters and fills any table in the database of this name.
    pub(crate) fn check_mirror(&self, name: &str) -> Result<()> {
        self.account.check(Privilege::File, &Scope::Everywhere)?;
        let needed = [Privilege::Create, Privilege::Alter, Privilege::Insert, Privilege::Delete];
        needed.into_iter().try_for_each(|privilege| self.account.check(privilege, &self.place(name)))
    }

    /// The user may load files into a table.
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_load(&self, table: &str, on_duplicate: OnDuplicate) -> Result<()> {
        self.account.check(Privilege::File, &Scope::Everywhere)?;
        self.account.check_table(Privilege::Insert, table)?;
        self.check_added(table, &[], on_duplicate, &[])
    }

    /// FOR UPDATE needs UPDATE or DELETE.
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_row_locks(&self, table: &str) -> Result<()> {
        let scope = self.account.table(table);
        let changes =
            self.account.may(Privilege::Delete, &scope) || !self.account.columns(Some(Privilege::Update), &scope).is_empty();
        if changes { Ok(()) } else { self.account.check(Privilege::Update, &scope) }
    }

    /// A table lock needs a privilege that changes its rows, and the global lock needs CLUSTER.
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_table_lock(&self, lock: &LockScope) -> Result<()> {
        let administers = self.account.check(Privilege::Cluster, &Scope::Everywhere);
        if administers.is_ok() || lock.is_global() {
            return administers;
        }
        let scope = Scope::Table(lock.database.clone(), lock.table.clone());
        if self.account.may(Privilege::Insert, &scope) || self.account.may(Privilege::Delete, &scope) {
            Ok(())
        } else {
            self.check_right(Right::LockTables, &scope)
        }
    }
}

fn is_about_indexes(change: &AlterTable) -> bool {
    match change {
        AlterTable::IfNeeded(change) => is_about_indexes(change),
        change => matches!(change, AlterTable::AddIndex(_) | AlterTable::DropIndex(_)),
    }
}
