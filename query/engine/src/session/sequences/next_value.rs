//! The next AUTO_INCREMENT value of a table, as SHOW and `information_schema` report it.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_columnstore::TableDef;
use stoa_sql::Statement;

use super::{Session, is_owned, sequences_of};
use crate::Store;

/// `None` if the table has no counter or it is unavailable. Unless `reads`, only the range that this process holds is consulted.
pub(crate) fn next_auto_increment(store: &Arc<dyn Store>, def: &TableDef, reads: bool) -> Option<i64> {
    let sequence = sequences_of(def).filter_map(|name| store.table(name)).find(|def| is_owned(def))?;
    let scope = store.plan_basis().map(|basis| basis.scope).unwrap_or_default();
    let taken = store.sequences().of(&scope, &sequence.name);
    let range = Some(taken.lock())
        .filter(|taken| taken.increment > 0 && taken.identity == sequence.identity())
        .map(|taken| (taken.next, taken.next.saturating_add(taken.left.saturating_mul(taken.increment))));
    if !reads {
        return range.map(|(next, _)| next);
    }
    let unreserved = first_unreserved(store, &sequence.name)?;
    Some(range.filter(|(_, end)| *end == unreserved).map_or(unreserved, |(next, _)| next))
}

fn first_unreserved(store: &Arc<dyn Store>, sequence: &str) -> Option<i64> {
    let Statement::Query(query) = stoa_sql::internal_statement("SELECT * FROM $table", sequence, &[]).ok()? else { return None };
    let beside = Session::new(store.separate().ok()?.unwrap_or_else(|| store.clone()));
    let plan = beside.physical(stoa_sql::bind_query(&query, &beside.view()).ok()?).ok()?;
    let result = beside.store.execute(&plan, &beside.cancel_token()).ok()?;
    let row = result.batches.iter().find(|rows| rows.num_rows() == 1)?;
    let [last, increment] = [0, 1].map(|at| row.column(at).as_primitive_opt::<Int64Type>().map(|column| column.value(0)));
    last?.checked_add(increment?)
}
