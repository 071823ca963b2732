//! The next AUTO_INCREMENT value of a table, as SHOW and `information_schema` report it.

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_exec::CancelToken;

use crate::Store;
use crate::names::kinds::{is_owned, sequences_of};
use crate::sequence_ranges::Sequences;
use crate::writes::sequences::SequenceRow;

/// `None` if the table has no counter or it is unavailable. Unless `reads`, only the range that this process holds is consulted.
pub(crate) fn next_auto_increment(store: &Arc<dyn Store>, def: &TableDef, reads: bool) -> Option<i64> {
    let sequence = sequences_of(def).filter_map(|name| store.table(name)).find(|def| is_owned(def))?;
    let taken = Sequences::of(&**store, &sequence.name);
    let range = Some(taken.lock())
        .filter(|taken| taken.increment > 0 && taken.identity == sequence.identity())
        .map(|taken| (taken.next, taken.next.saturating_add(taken.left.saturating_mul(taken.increment))));
    if !reads {
        return range.map(|(next, _)| next);
    }
    let row = SequenceRow::read(store, &sequence.name, None, &CancelToken::default()).ok()??;
    let unreserved = row.last.checked_add(row.increment)?;
    Some(range.filter(|(_, end)| *end == unreserved).map_or(unreserved, |(next, _)| next))
}
