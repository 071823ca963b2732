//! Ties `ci/statements.txt` to [`Statement`]: a new kind does not compile until it is named here, and fails until that table states how it
//! behaves under ROLLBACK, in a read-only session and without privileges.

use std::collections::BTreeSet;

use stoa_sql::{Copy, OfSession, Statement};

macro_rules! kinds {
    ($($name:ident: $pattern:pat,)*) => {
        const KINDS: &[&str] = &[$(stringify!($name)),*];

        fn kind(statement: &Statement) -> &'static str {
            match statement {
                $($pattern => stringify!($name),)*
            }
        }
    };
}

kinds! {
    Query: Statement::Query { .. },
    Explain: Statement::Explain { .. },
    Insert: Statement::Insert { .. },
    Update: Statement::Update { .. },
    Delete: Statement::Delete { .. },
    Merge: Statement::Merge { .. },
    CreateTable: Statement::CreateTable { .. },
    CreateTableAs: Statement::CreateTableAs { .. },
    DropTable: Statement::DropTable { .. } | Statement::DropTableCascade { .. },
    DropTemporaryTable: Statement::DropTemporaryTable { .. },
    RenameTables: Statement::RenameTables { .. },
    Alter: Statement::Alter { .. } | Statement::AlterKeys { .. },
    DropIndex: Statement::DropIndex { .. },
    Truncate: Statement::Truncate { .. },
    Optimize: Statement::Optimize { .. },
    CreateView: Statement::CreateView { .. },
    CreateTemporaryView: Statement::CreateTemporaryView { .. },
    DropView: Statement::DropView { .. },
    Function: Statement::Function { .. },
    MaterializedView: Statement::MaterializedView { .. },
    RowPolicy: Statement::RowPolicy { .. },
    CreateSequence: Statement::CreateSequence { .. },
    DropSequence: Statement::DropSequence { .. },
    Admin: Statement::Admin { .. } | Statement::WithUsers { .. } | Statement::Kill { .. } | Statement::Accounts { .. } | Statement::Archive(_)
        | Statement::CatalogDatabase(_),
    Recycle: Statement::Recycle { .. },
    Pipeline: Statement::Pipeline { .. } | Statement::SkipPipelineFile { .. } | Statement::Mirror(_),
    Begin: Statement::Begin { .. } | Statement::BeginIsolated { .. },
    Savepoint: Statement::Savepoint { .. },
    CheckTable: Statement::CheckTable { .. },
    ShowMergeStatus: Statement::ShowMergeStatus { .. },
    Show: Statement::Show { .. },
    Describe: Statement::Describe { .. },
    DescribeQuery: Statement::DescribeQuery { .. },
    DescribeFile: Statement::DescribeFile { .. },
    Use: Statement::Use { .. },
    SetTimeZone: Statement::SetTimeZone { .. },
    LeaveOut: Statement::LeaveOut { .. },
    Commit: Statement::Commit,
    Rollback: Statement::Rollback,
    ShowTables: Statement::ShowTables,
    CopyFrom: Statement::Copy(Copy::From(_)),
    CopyTo: Statement::Copy(Copy::To { .. }),
    Prepare: Statement::Session(OfSession::Prepare { .. }),
    PrepareFrom: Statement::Session(OfSession::PrepareFrom { .. }),
    Execute: Statement::Session(OfSession::Execute { .. }),
    Deallocate: Statement::Session(OfSession::Deallocate { .. }),
    Set: Statement::Session(OfSession::Set { .. }) | Statement::Settings(_),
    Scoped: Statement::Session(OfSession::Scoped { .. }),
    ShowSession: Statement::Session(OfSession::Show { .. } | OfSession::ShowProfile { .. }),
    Nothing: Statement::Session(OfSession::Nothing(_) | OfSession::Ignored(_) | OfSession::Locking(_) | OfSession::StoredProgram(_)),
}

#[test]
fn every_kind_of_statement_is_in_the_matrix() {
    let mut missing: BTreeSet<&str> = KINDS.iter().copied().collect();
    for line in include_str!("../../../../ci/statements.txt").lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split('|').map(str::trim).collect();
        let statements = stoa_sql::parse(fields[3]).unwrap_or_else(|error| panic!("{line}: {error}"));
        assert_eq!(statements.last().map(kind), Some(fields[0]), "{line}");
        missing.remove(fields[0]);
    }
    assert!(missing.is_empty(), "ci/statements.txt has no case for {missing:?}");
}
