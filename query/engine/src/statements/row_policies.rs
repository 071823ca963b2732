//! The row policies of a statement that is being compiled. Which ones apply is a requirement of its cached form.

use std::time::UNIX_EPOCH;

use stoa_columnstore::TableDef;
use stoa_columnstore::internal::RowPolicy;
use stoa_plan::optimizer::conjunction;
use stoa_plan::{Expr, Node, Plan, Query, Scan, SubplanKind};
use stoa_sql::internal::{FreeIds, PolicyCondition, RowFilter, bind_row_check, bind_visible_scan};

use super::Queries;
use crate::authorization::row_policies::{applicable, condition, is_restricted};
use crate::names::view::table_info;
use crate::plan_cache::Requirement;
use crate::{Error, Result, existing};

impl Queries {
    /// The policies that restrict the session in a table; `None` if it sees all rows.
    pub(crate) fn row_filter(&self, def: &TableDef) -> Result<Option<RowFilter>> {
        if def.row_policies().is_empty() {
            return Ok(None);
        }
        let applied = applicable(self.store(), def);
        self.note(|notes| notes.requirements.extend([Requirement::Policies(def.name.clone(), applied.clone())]));
        let Some(applied) = applied else { return Ok(None) };
        let policies = applied.into_iter().map(|at| condition(&def.row_policies()[at])).collect::<Result<_>>()?;
        let clock = self.cx().variables.timestamp().map(|_| UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64);
        Ok(Some(RowFilter { policies, clock }))
    }

    /// Whether a cached statement has the policies of this session. Its `now()` is the session's, so that must be the actual time.
    pub(super) fn has_policies(&self, table: &str, applied: Option<&[usize]>) -> bool {
        self.store().table(table).is_some_and(|def| applicable(self.store(), &def).as_deref() == applied)
            && (applied.is_none() || self.cx().variables.timestamp().is_none())
    }

    /// Binds one policy of a definition by itself, as [`bind_row_check`] does.
    pub(crate) fn bind_policy(&self, def: &TableDef, policy: &RowPolicy) -> Result<Query> {
        let filter = RowFilter { policies: vec![PolicyCondition { restrictive: false, ..condition(policy)? }], clock: None };
        Ok(bind_row_check(&table_info(def), &filter, &self.view())?)
    }

    /// Replaces the scans of a submitted plan with the rows that the session may see.
    pub(crate) fn restrict_submitted(&self, query: &mut Query) -> Result<()> {
        if !query.scans().iter().any(|scan| is_restricted(self.store(), &scan.table)) {
            return Ok(());
        }
        let (mut free, mut subplans) = (free_ids(query), vec![]);
        let mut open = query.plans_mut();
        while let Some(plan) = open.pop() {
            let Node::Scan(scan) = &plan.node else {
                open.extend(plan.inputs_mut());
                continue;
            };
            let def = existing(self.store(), &scan.table)?;
            let Some(filter) = self.row_filter(&def)? else { continue };
            def.check_revision(if scan.is_external() { 0 } else { scan.revision })?;
            let ordinals = Vec::from_iter(scan.columns.iter().chain(&scan.filter_columns).map(|column| column.ordinal as usize));
            let mut visible = bind_visible_scan(&table_info(&def), &ordinals, &filter, free, &self.view())?;
            let FreeIds { column, parameter, shared } = free_ids(&visible);
            free = FreeIds { column, parameter: parameter.max(free.parameter), shared: shared.max(free.shared) };
            subplans.append(&mut visible.subplans);
            *plan = in_place_of(scan, visible);
        }
        query.subplans.splice(..0, subplans);
        let subplans = &query.subplans;
        if (1..subplans.len()).any(|at| subplans[..at].iter().any(|earlier| earlier.kind == subplans[at].kind)) {
            return Err(Error::Invalid("these row policies cannot be combined with the subplans of a submitted plan".into()));
        }
        stoa_plan::barrier::remove_unneeded(query);
        Ok(())
    }
}

fn free_ids(query: &Query) -> FreeIds {
    let parameters = query.subplans.iter().map(|subplan| match subplan.kind {
        SubplanKind::Scalar(id) => id.0.saturating_add(1),
        _ => 0,
    });
    FreeIds { column: query.next_column().0, parameter: parameters.max().unwrap_or(0), shared: query.next_shared() }
}

/// The columns and filters of a scan, over rows that have its columns and then its filter columns.
fn in_place_of(scan: &Scan, rows: Query) -> Plan {
    let read = scan.columns.iter().chain(&scan.filter_columns).zip(&rows.output);
    let exprs = read.map(|(own, stored)| (own.field.clone(), Expr::Column(stored.id, stored.ty.stored()))).collect();
    let mut plan = Plan::new(Node::Project { input: Box::new(rows.root), exprs });
    if let Some(predicate) = conjunction(scan.filters.clone()) {
        plan = Plan::new(Node::Filter { input: Box::new(plan), predicate });
    }
    let exprs = scan.columns.iter().map(|own| (own.field.clone(), Expr::Column(own.field.id, own.field.ty))).collect();
    Plan::new(Node::Project { input: Box::new(plan), exprs })
}
