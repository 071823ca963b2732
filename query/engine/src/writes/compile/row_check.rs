//! Compiles the test of a table's row policies on the rows that a plan writes.

use std::sync::Arc;

use stoa_exec::write::RowProgram;
use stoa_exec::write::internal::RowMap;
use stoa_plan::write::{ConflictAction, WriteKind};
use stoa_sql::internal::bind_row_check;

use super::steps::Clause;
use super::{Compiler, Draft, may_change};
use crate::Result;
use crate::authorization::row_policies::check_unrestricted;
use crate::names::view::table_info;
use crate::write_plan::{RowCheck, RowTest};

impl Compiler<'_> {
    /// `None` if the session is not restricted, or if the rows that the plan writes are as visible as those that it reads.
    pub(super) fn row_check(&self, draft: &Draft<'_>) -> Result<Option<RowCheck>> {
        if draft.clauses.iter().all(|clause| clause.kind == WriteKind::Delete) {
            return Ok(None);
        }
        let Some(filter) = self.queries.row_filter(&self.def)? else { return Ok(None) };
        if draft.options.changed.has_deletions {
            check_unrestricted(self.queries.store(), &self.def.name, "a pipeline that deletes rows")?;
        }
        let query = bind_row_check(&table_info(&self.def), &filter, &self.queries.view())?;
        let scans = query.scans().into_iter().filter(|scan| scan.table == stoa_sql::CHANGED);
        let ordinals = scans.flat_map(|scan| &scan.columns).map(|column| column.ordinal);
        let read = Vec::from_iter(ordinals.filter(|ordinal| (*ordinal as usize) < self.def.columns.len()));
        let may_hide = |clause: &Clause<'_>| match clause.kind {
            WriteKind::Insert | WriteKind::Upsert(_) => true,
            WriteKind::Update { .. } => may_change(&self.def, clause.columns, &read),
            WriteKind::Delete => false,
        };
        let changes_conflicts =
            |clause: &Clause<'_>| matches!(clause.kind, WriteKind::Upsert(on) if on.action != ConflictAction::Skip);
        let is_over_rows = RowProgram::supports(&query) && query.scans().iter().all(|scan| scan.table == stoa_sql::CHANGED);
        Ok(draft.clauses.iter().any(may_hide).then(|| RowCheck {
            test: if is_over_rows {
                RowTest::Program(RowMap::compile(Arc::new(query), &self.ctx))
            } else {
                RowTest::Query(query)
            },
            read,
            changes_conflicts: draft.clauses.iter().any(changes_conflicts),
        }))
    }
}
