//! Recognizes the conjuncts on the collation keys or folded forms of one column, for zone maps, indexes and searches.

use stoa_columnstore::Predicate;
use stoa_columnstore::internal::CollatedFilter;
use stoa_columnstore::predicate::TextFilter;
use stoa_plan::{Collation, DataType, Expr, ScanColumn};

use super::{Parameters, native_predicate, text_filter};
use crate::Settings;

/// The meaning of such a conjunct.
pub(crate) enum Collated {
    /// A range, a list or `<>` on the keys.
    Keys(Collation, Predicate),
    /// A pattern for the folded strings.
    Pattern(Collation, TextFilter),
}

impl Collated {
    /// Recognizes a conjunct that reads only this column. Its errors are left to its evaluation.
    pub fn of(filter: &Expr, column: &ScanColumn, parameters: &Parameters, settings: &Settings) -> Option<Collated> {
        if column.field.ty != DataType::Utf8 {
            return None;
        }
        if let Some((plain, collation)) = unwrapped(filter, Expr::as_collation_key) {
            let keys = native_predicate(&plain, column, parameters, settings).ok()??;
            let compares = matches!(keys, Predicate::Range { .. } | Predicate::In(_) | Predicate::NotEqual(_));
            return compares.then_some(Collated::Keys(collation, keys));
        }
        let (plain, collation) = unwrapped(filter, Expr::as_collation_fold)?;
        Some(Collated::Pattern(collation, text_filter(&plain, parameters)?))
    }
}

/// A predicate that the collation key satisfies in every row that passes a conjunct over this column.
pub(crate) fn key_predicate(
    filter: &Expr,
    column: &ScanColumn,
    parameters: &Parameters,
    settings: &Settings,
) -> Option<(Collation, Predicate)> {
    match Collated::of(filter, column, parameters, settings)? {
        Collated::Keys(collation, keys) => Some((collation, keys)),
        Collated::Pattern(collation, pattern) => Some((collation, CollatedFilter::key_range(collation, &pattern)?)),
    }
}

/// The conjunct with the column in place of a call, if it reads the column only through that call, under one collation.
fn unwrapped(filter: &Expr, operand: fn(&Expr) -> Option<(&Expr, Collation)>) -> Option<(Expr, Collation)> {
    let call = |expr: &Expr| operand(expr).and_then(|(text, collation)| Some((text.as_column()?, collation)));
    let (mut first, mut calls, mut reads) = (None, 0, 0);
    filter.walk(&mut |part| {
        reads += usize::from(part.as_column().is_some());
        calls += usize::from(call(part).is_some_and(|own| *first.get_or_insert(own) == own));
    });
    let (id, collation) = first.filter(|_| calls == reads)?;
    let mut plain = filter.clone();
    plain.walk_mut(&mut |part| {
        if call(part).is_some() {
            *part = Expr::Column(id, DataType::Utf8);
        }
    });
    Some((plain, collation))
}
