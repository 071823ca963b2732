//! Validates the plans that clients submit in place of a text.

use std::sync::Arc;

use stoa_catalog::Privilege;
use stoa_columnstore::{TableDef, TableKind};
use stoa_plan::{ColumnId, DataType, Expr, Node, Phase, Plan, Query, Scan, ScanSource};

use super::Queries;
use crate::authorization::account::Account;
use crate::authorization::row_policies;
use crate::authorization::statements::auth_of;
use crate::names::kinds::check_not_withheld;
use crate::store::existing;
use crate::{Error, Result};

impl Queries {
    /// Checks a submitted plan: it has no exchanges, which the coordinator adds, and reads tables that exist and that the user may read.
    pub(crate) fn check_submitted(&self, query: &mut Query) -> Result<()> {
        let mut next = query.next_column();
        let mut plans: Vec<&mut Plan> = query.plans_mut();
        while let Some(plan) = plans.pop() {
            let not_whole = match &mut plan.node {
                Node::Scan(scan) => {
                    let def = self.check_scan(scan)?;
                    cast_columns(plan, &def, &mut next);
                    continue;
                }
                Node::Exchange { .. } => Some("exchanges"),
                Node::Aggregate(aggregate) if aggregate.phase != Phase::Single => Some("partial aggregates"),
                _ => None,
            };
            if let Some(what) = not_whole {
                let way_out = "omit them, the coordinator adds its own";
                return Err(Error::Invalid(format!("a submitted plan cannot contain {what}: {way_out}")));
            }
            plans.extend(plan.inputs_mut());
        }
        Ok(())
    }

    /// Takes the placement of a table from its definition. A scan without a revision reads the latest one.
    fn check_scan(&self, scan: &mut Scan) -> Result<Arc<TableDef>> {
        let readable = self.names().authorizer().readable_columns(&scan.table).filter(|columns| !columns.is_empty());
        if readable.is_none() {
            self.store().deployment().check_read(&scan.table)?;
        }
        let def = existing(self.store(), &scan.table)?;
        check_not_withheld(self.store(), &scan.table)?;
        // A key table has the keys of all rows of its table.
        if def.kind() == TableKind::GlobalKey && !row_policies::bypasses(self.store()) {
            return Err(Error::Denied("permission denied: reading a key table requires the CLUSTER privilege".into()));
        }
        if def.kind() == stoa_columnstore::TableKind::IngestKeys {
            return Err(stoa_columnstore::Error::NoSuchTable(scan.table.clone()).into());
        }
        if let Some(readable) = readable {
            let name = |ordinal: u32| def.columns.get(ordinal as usize).map_or("", |column| &column.name).to_lowercase();
            let scanned = scan.columns.iter().chain(&scan.filter_columns).map(|column| name(column.ordinal));
            // The list is never empty, which would stand for all columns.
            let columns: Vec<String> = scanned.chain(readable.into_iter().take(1)).collect();
            auth_of(self.store())?.check_columns(Privilege::Select, &scan.table, &columns)?;
        }
        scan.reference = def.reference;
        scan.shard_key = def.encoded_shard_key();
        if scan.source() == ScanSource::Latest {
            scan.set_source(ScanSource::Stored { revision: def.revision() });
        }
        Ok(def)
    }
}

/// Makes a scan read the table's types and casts to the declared ones. Plans of version 1 declare nested columns as strings.
fn cast_columns(plan: &mut Plan, def: &TableDef, next: &mut ColumnId) {
    let (outputs, first) = (plan.fields(), *next);
    let Node::Scan(scan) = &mut plan.node else { return };
    let mut exprs = vec![];
    for column in scan.columns.iter_mut().chain(&mut scan.filter_columns) {
        let declared = column.field.clone();
        let stored = def.columns.get(column.ordinal as usize).and_then(|own| DataType::from_arrow(&own.ty));
        if let Some(ty) = stored.filter(|ty| *ty != declared.ty.stored()) {
            (column.field.id, column.field.ty) = (*next, ty);
            next.0 = next.0.wrapping_add(1);
        }
        let value = Expr::Column(column.field.id, column.field.ty).cast(declared.ty);
        exprs.push((declared, value));
    }
    if *next == first {
        return;
    }
    scan.columns.append(&mut scan.filter_columns);
    scan.runtime_filters.clear();
    let filters = stoa_plan::optimizer::conjunction(std::mem::take(&mut scan.filters));
    *plan = Plan::new(Node::Project { input: Box::new(plan.take()), exprs });
    if let Some(predicate) = filters {
        let input = Box::new(Plan::new(Node::Filter { input: Box::new(plan.take()), predicate }));
        let exprs = outputs.into_iter().map(|field| (field.clone(), Expr::Column(field.id, field.ty))).collect();
        *plan = Plan::new(Node::Project { input, exprs });
    }
}
