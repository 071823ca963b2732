//! The predicates of a scan on collated columns.

use std::sync::Arc;

use stoa_columnstore::Predicate;
use stoa_columnstore::internal::CollatedFilter;
use stoa_plan::{Collation, Expr, ScanColumn};

use super::ScanInput;
use super::predicates::ScanPredicate;
use crate::Result;
use crate::context::fast_paths::FastPath;
use crate::expression::{Collated, intersect};

impl ScanPredicate {
    pub(super) fn of_collated(ordinal: usize, filter: CollatedFilter, optional: bool) -> ScanPredicate {
        ScanPredicate { ordinal, predicate: filter.predicate(), optional, text: None, collated: Some(Arc::new(filter)) }
    }
}

impl ScanInput<'_> {
    /// Adds a conjunct on one column, if it uses a collation. Returns whether the predicates decide it.
    pub(super) fn add_collated(&self, all: &mut Vec<ScanPredicate>, filter: &Expr, column: &ScanColumn) -> Result<bool> {
        let ordinal = column.ordinal as usize;
        match Collated::of(filter, column, self.parameters, self.settings)
            .filter(|_| self.settings.uses(FastPath::CollatedPredicates))
        {
            Some(Collated::Keys(collation, keys)) => self.add_keys(all, ordinal, collation, keys).map(|()| true),
            Some(Collated::Pattern(collation, pattern)) => {
                if let Some(Predicate::Function(function)) = self.predicate(filter, column)? {
                    all.push(ScanPredicate::of_collated(
                        ordinal,
                        CollatedFilter::of_pattern(collation, pattern, function),
                        false,
                    ));
                    return Ok(true);
                }
                // A selective scan leaves patterns to its residual.
                let range = CollatedFilter::key_range(collation, &pattern);
                range.map_or(Ok(()), |keys| self.add_keys(all, ordinal, collation, keys)).map(|()| false)
            }
            None => Ok(false),
        }
    }

    /// A lower and an upper bound become one range.
    fn add_keys(&self, all: &mut Vec<ScanPredicate>, ordinal: usize, collation: Collation, mut keys: Predicate) -> Result<()> {
        all.retain(|known| {
            let known = known.collated.as_ref().filter(|_| known.ordinal == ordinal && !known.optional);
            let Some(both) = known.and_then(|known| intersect(known.exact_keys(collation)?, &keys)) else { return true };
            keys = both;
            false
        });
        all.push(ScanPredicate::of_collated(ordinal, CollatedFilter::of_keys(collation, keys, !self.selective)?, false));
        Ok(())
    }
}
