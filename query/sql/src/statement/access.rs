//! The effect of each kind of statement, from which the engine derives its transaction and read-only rules.
//!
//! [`Statement::access`] has no wildcard arm, so a new kind of statement does not compile until it is classified.

use stoa_admin::Effect;

use crate::{Copy, OfSession, Recycle, Statement};

/// What a statement does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Changes no table. It may still advance a sequence or write a file.
    Read,
    /// Changes rows, as part of a transaction.
    Write,
    /// Creates, alters or drops objects, outside any transaction.
    Ddl,
    /// Changes nodes, databases, users or backups, or cancels a query.
    Admin,
    /// Begins or ends a transaction or savepoint.
    Transaction,
    /// Changes only the session. A statement that it runs, as EXECUTE does, is classified separately.
    Session,
}

impl Statement {
    /// What the statement does.
    #[must_use]
    pub fn access(&self) -> Access {
        match self {
            Statement::Query(query) if query.changes_rows() => Access::Write,
            Statement::Query(_)
            | Statement::Explain { .. }
            | Statement::Copy(Copy::To { .. })
            | Statement::CheckTable { .. }
            | Statement::ShowMergeStatus { .. }
            | Statement::ShowTables
            | Statement::Show(_)
            | Statement::Describe { .. }
            | Statement::DescribeQuery(_)
            | Statement::DescribeFile(_) => Access::Read,
            Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::Merge(_)
            | Statement::Copy(Copy::From(_)) => Access::Write,
            Statement::CreateTable(_)
            | Statement::CreateTableAs { .. }
            | Statement::DropTable { .. }
            | Statement::DropTableCascade { .. }
            | Statement::MaterializedView(_)
            | Statement::CreateView { .. }
            | Statement::CreateTemporaryView { .. }
            | Statement::DropView { .. }
            | Statement::CreateSequence(_)
            | Statement::DropSequence { .. }
            | Statement::Truncate { .. }
            | Statement::Alter(_)
            | Statement::AlterKeys(..)
            | Statement::DropIndex { .. }
            | Statement::RenameTables(_)
            | Statement::DropTemporaryTable { .. }
            | Statement::Optimize { .. } => Access::Ddl,
            Statement::RowPolicy(statement) if statement.is_ddl() => Access::Ddl,
            Statement::RowPolicy(_) | Statement::Recycle(Recycle::Show(_)) => Access::Read,
            Statement::Recycle(Recycle::DropTables { .. }) | Statement::SkipPipelineFile { .. } | Statement::Mirror(_) => {
                Access::Ddl
            }
            Statement::Recycle(_) | Statement::Kill { .. } | Statement::CatalogDatabase(_) => Access::Admin,
            Statement::Pipeline(statement) => statement.access(),
            Statement::Function(statement) => statement.access(),
            Statement::Accounts(statement) => statement.access(),
            Statement::Admin(command) | Statement::WithUsers(command) => access_of(command.effect()),
            Statement::Archive(statement) => access_of(statement.effect()),
            Statement::Begin { .. }
            | Statement::BeginIsolated { .. }
            | Statement::Commit
            | Statement::Rollback
            | Statement::Savepoint(_) => Access::Transaction,
            Statement::Use { .. }
            | Statement::Settings(_)
            | Statement::SetTimeZone { .. }
            | Statement::LeaveOut { .. }
            | Statement::Session(_) => Access::Session,
        }
    }

    /// Whether the statement has a result set. For EXECUTE, that depends on the prepared statement.
    #[must_use]
    pub fn returns_rows(&self) -> bool {
        match self {
            Statement::Query(_) | Statement::Session(OfSession::Show { .. }) => true,
            Statement::Insert(insert) => insert.returning,
            Statement::Update(update) => update.returning,
            Statement::Delete(delete) => delete.returning,
            Statement::Merge(merge) => merge.returning,
            Statement::Copy(_) => false,
            other => other.access() == Access::Read,
        }
    }
}

fn access_of(effect: Effect) -> Access {
    match effect {
        Effect::None => Access::Read,
        Effect::Outside | Effect::Catalog => Access::Admin,
    }
}
