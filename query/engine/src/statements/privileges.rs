//! Checks the privileges of a statement, with the names of temporary tables resolved.

use stoa_sql::{Copy, CopyFrom, CreateTable, Delete, Insert, Merge, Show, Statement, Update};

use super::Queries;
use crate::Result;
use crate::authorization::row_policies;

impl Queries {
    /// Checks the privileges on the objects that a statement changes or describes.
    pub(crate) fn check_privileges(&self, statement: &Statement) -> Result<()> {
        let cluster = self.store().deployment();
        let check = |statement: &Statement| {
            cluster.check(statement).and_then(|()| row_policies::check_statement(self.store(), statement))
        };
        if !self.names().temporary.is_used() {
            return self.transactions().with_fresh_catalog(|| check(statement));
        }
        let database = self.store().database_name();
        cluster.set_temporary_tables(self.names().temporary.internal_names(database));
        let mut resolved = statement.clone();
        for name in resolved_at_execution(&mut resolved) {
            if let Some(internal) = self.names().sources().name(database, name) {
                *name = internal;
            }
        }
        self.transactions().with_fresh_catalog(|| check(&resolved))
    }
}

/// The table names that execution looks up among the temporary tables first. All other names are checked as written.
fn resolved_at_execution(statement: &mut Statement) -> Vec<&mut String> {
    match statement {
        Statement::Insert(Insert { table, .. })
        | Statement::Update(Update { table, .. })
        | Statement::Delete(Delete { table, .. })
        | Statement::Merge(Merge { table, .. })
        | Statement::Copy(Copy::From(CopyFrom { table, .. }))
        | Statement::Show(Show { table: Some(table), .. })
        | Statement::DropIndex { table: Some(table), .. }
        | Statement::Optimize { table, .. }
        | Statement::Describe { name: table } => vec![table],
        Statement::CreateTable(CreateTable { like: Some(like), .. }) => vec![&mut like.table],
        Statement::CheckTable { tables } => tables.iter_mut().collect(),
        _ => vec![],
    }
}
