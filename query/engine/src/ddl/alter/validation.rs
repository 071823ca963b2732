//! Checks existing rows against new NOT NULL and CHECK constraints.

use stoa_columnstore::{Check, TableDef};
use stoa_error::Cause;
use stoa_exec::write::check_violation_message;
use stoa_plan::Query;
use stoa_sql::{RowSelection, RowValue};

use super::draft::Draft;
use super::rounds::{Job, Round};
use super::scan::{Scan, has_nulls};
use crate::statements::expressions;
use crate::writes::compile::condition;
use crate::{Error, Result};

/// Each constraint has a query for a row that violates it.
pub(super) struct Validation<'a> {
    def: &'a TableDef,
    not_null: Vec<(usize, Query)>,
    checks: Vec<(&'a Check, Query)>,
}

impl<'a> Validation<'a> {
    pub fn plan(scan: &Scan<'_>, draft: &'a Draft<'_>) -> Result<Validation<'a>> {
        let slots: Vec<usize> = draft.columns.iter().map(|source| source.slot).collect();
        let find = |violation: RowValue, shown: &[usize]| {
            let mut query = draft.query.clone();
            expressions::declare_columns(&mut query, &draft.def, slots.iter().copied().enumerate());
            let violation = query.push(violation);
            scan.plan(&query, RowSelection::AnyWhere(violation), shown)
        };
        let (mut not_null, mut checks) = (vec![], vec![]);
        for ordinal in draft.new_not_null() {
            not_null.push((ordinal, find(RowValue::IsNull(Box::new(RowValue::Slot(slots[ordinal]))), &[slots[ordinal]])?));
        }
        let scope = expressions::scope(&draft.def, |ordinal| Some(slots[ordinal]));
        for check in draft.def.checks.iter().filter(|check| draft.new_checks.contains(&check.name)) {
            checks.push((check, find(expressions::violation(&check.condition, &scope), &slots)?));
        }
        Ok(Validation { def: &draft.def, not_null, checks })
    }
}

impl Job for Validation<'_> {
    fn apply(&self, round: &Round<'_>) -> Result<()> {
        for (ordinal, plan) in &self.not_null {
            round.read(plan, &mut |_| Err(has_nulls(self.def, *ordinal)))?;
        }
        self.checks.iter().try_for_each(|(check, plan)| {
            round.read(plan, &mut |rows| {
                let row = &rows.columns()[..self.def.columns.len()];
                Err(Error::Known(Cause::FailedCheck, check_violation_message(self.def, (&check.name, condition(check)), row, 0)))
            })
        })
    }
}
