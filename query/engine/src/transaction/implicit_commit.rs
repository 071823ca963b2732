//! DDL inside a transaction, which commits it.

use stoa_exec::CancelToken;
use stoa_sql::internal::RowPolicyStatement;
use stoa_sql::{AlterTable, Statement};

use super::Transactions;
use super::open::{Going, Open, statement};
use crate::{Error, Outcome, Result};

/// A note behind the message of a definition that the transaction before it is committed; nothing if that did nothing.
pub(crate) fn noted(transactions: &Transactions) -> impl Fn(Outcome) -> Outcome + use<> {
    let used = !transactions.ddl_commits() && matches!(&*transactions.open.lock(), Some(Open::Going(Going { used: true, .. })));
    move |outcome| match outcome {
        Outcome::Done(message) if used => Outcome::Done(format!("{message}; the transaction before it is committed")),
        outcome => outcome,
    }
}

/// Runs a definition where a transaction is open: what came before it is committed, and another transaction begins behind it. In MySQL none
/// does. What removes something has to wait: a ROLLBACK would not bring it back.
pub(crate) fn between(
    transactions: &Transactions,
    definition: &Statement,
    cancel: &CancelToken,
    run: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let removes = match definition {
        Statement::DropTable { names, if_exists: true } | Statement::DropTableCascade { names, if_exists: true, .. } => {
            names.iter().any(|name| transactions.store().table(name).is_some())
        }
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => table.or_replace,
        Statement::CreateView { or_replace, .. }
        | Statement::MaterializedView(stoa_sql::MaterializedViewStatement::Create { or_replace, .. }) => *or_replace,
        Statement::CreateSequence(_) => false,
        Statement::RowPolicy(statement) => !matches!(**statement, RowPolicyStatement::Create { or_replace: false, .. }),
        Statement::Function(statement) => {
            !matches!(statement.action, stoa_sql::internal::FunctionAction::Create { or_replace: false, .. })
                && transactions.store().view(&statement.key).is_some()
        }
        Statement::Pipeline(statement) => !matches!(**statement, stoa_sql::PipelineStatement::Create { or_replace: false, .. }),
        Statement::Alter(alter) | Statement::AlterKeys(alter, _) => !std::iter::once(&alter.change).chain(&alter.more).all(adds),
        _ => true,
    };
    if removes && !transactions.ddl_commits() {
        let way_out = "COMMIT or ROLLBACK first";
        return Err(Error::Invalid(format!("this statement cannot run inside a transaction: {way_out}")));
    }
    let continues = !transactions.ddl_commits();
    let mode = *transactions.mode.lock();
    statement(transactions, &Statement::Commit, cancel)?;
    let done = run();
    if continues {
        *transactions.open.lock() = Some(transactions.begin_at(mode.isolation.unwrap_or_default())?);
        *transactions.mode.lock() = mode;
    }
    done
}

/// Whether a change of a table loses no data.
fn adds(change: &AlterTable) -> bool {
    if let AlterTable::IfNeeded(change) = change {
        return adds(change);
    }
    if let AlterTable::Compound(changes) = change {
        return changes.iter().all(adds);
    }
    matches!(
        change,
        AlterTable::AddKeys(_)
            | AlterTable::AddIndex(_)
            | AlterTable::Declare(_)
            | AlterTable::DropIndex(_)
            | AlterTable::AddCheck(_)
            | AlterTable::AddColumn(_)
            | AlterTable::MoveColumn { .. }
            | AlterTable::RestartAutoIncrement(_)
            | AlterTable::ExpectOnline
            | AlterTable::Notice(_)
            | AlterTable::Number { .. }
            | AlterTable::SetDefault { .. }
            | AlterTable::SetNullable { .. }
    )
}
