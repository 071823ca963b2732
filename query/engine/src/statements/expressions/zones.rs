//! Which stored expressions depend on the time zone of the session.
//!
//! An expression does if it binds to different plans in two zones. DDL records the zone of such an expression. Older releases did not,
//! so their expressions are evaluated only when an input changes.

use stoa_columnstore::TableDef;
use stoa_sql::internal::StoredSql;
use stoa_sql::{RowSelection, RowValue, SessionNames, Zone};

use super::{assigned, is_generated, row_query, scope, violation};
use crate::names::view::table_info;

/// Two zones that never have the same date. One has daylight saving time.
fn probes() -> [Zone; 2] {
    [Zone::parse("Pacific/Chatham").unwrap_or_default(), Zone::Offset(-12 * 3600 - 60)]
}

/// Whether a result differs between zones.
pub(crate) fn differs_by_zone<T: PartialEq>(result: impl Fn(Zone) -> T) -> bool {
    let [east, west] = probes();
    result(east) != result(west)
}

/// The default or generation expression of a column, or else a CHECK constraint.
#[derive(Clone, Copy)]
pub(crate) struct Expression<'a> {
    pub def: &'a TableDef,
    pub column: Option<usize>,
    pub text: &'a str,
}

impl<'a> Expression<'a> {
    pub fn of_column(def: &'a TableDef, ordinal: usize) -> Option<Self> {
        Some(Expression { def, column: Some(ordinal), text: def.computed(ordinal)?.expression()? })
    }

    pub fn of_check(def: &'a TableDef, at: usize) -> Self {
        Expression { def, column: None, text: &def.checks[at].condition }
    }

    fn value(self) -> RowValue {
        let scope = scope(self.def, Some);
        self.column
            .map_or_else(|| violation(self.text, &scope), |at| assigned(self.text, &scope, self.def.columns[at].logical_type()))
    }

    /// Whether its value depends on the zone of the session that evaluates it.
    pub fn follows_session(self) -> bool {
        StoredSql::decode(self.text).zone.is_none() && differs_by_zone(|zone| self.plans(zone))
    }

    /// Its text with `zone` in the literals that are read as instants. Only for these does the edit matter in other zones but not in `zone`.
    pub fn with_fixed_literals(self, zone: Zone) -> String {
        StoredSql::decode(self.text).with_zoned_literals(&format!(" {}", zone.name()), |before, after| {
            let (before, after) = (
                Expression { def: self.def, column: self.column, text: before },
                Expression { def: self.def, column: self.column, text: after },
            );
            let changes = |zone: Zone| before.plans(zone) != after.plans(zone);
            !changes(zone) && probes().into_iter().any(changes)
        })
    }

    /// What it binds to in a zone.
    fn plans(self, zone: Zone) -> impl PartialEq {
        /// In 1970 and 2191: a constant that is compared with the current time is folded away at only one of them.
        const TIMES: [i64; 2] = [0, 7_000_000_000_000_000];
        let (mut query, table) = (row_query(self.def), table_info(self.def));
        let slot = query.push(self.value());
        let names = SessionNames { zone, ..SessionNames::default() };
        let bind = |now| query.clone().at(Some(now)).bind(&table, &names, RowSelection::All, &[slot]).ok();
        bind(TIMES[0]).map(|(plan, is_immutable)| (plan, (!is_immutable).then(|| bind(TIMES[1]))))
    }

    /// Whether it reads neither the clock nor a session function.
    pub fn is_immutable(self) -> bool {
        super::bind(self.def, &SessionNames::default(), self.value()).is_ok_and(|(_, is_immutable)| is_immutable)
    }

    /// Whether it binds alike without these columns. This also notices a reference to the whole row.
    pub fn is_independent_of(self, columns: &dyn Fn(usize) -> bool) -> bool {
        let plan = |hides: bool| {
            let visible = scope(self.def, |ordinal| (!hides || !columns(ordinal)).then_some(ordinal));
            super::bind(self.def, &SessionNames::default(), RowValue::Expression(self.text.to_owned(), visible)).ok()
        };
        plan(true).is_some_and(|without| Some(without) == plan(false))
    }
}

/// The rules for existing rows of which some columns change. A generated column that reads none of these, even through others,
/// keeps its value, which another zone or release may have computed. Such a constraint is left out if it follows the zone of the session.
/// `is_new` tells the constraints that the rows have yet to pass.
pub(crate) fn affected_rules(def: &TableDef, changes: impl Fn(usize) -> bool, is_new: impl Fn(&str) -> bool) -> TableDef {
    let (mut rules, mut affected) = (def.clone(), Vec::from_iter((0..def.columns.len()).map(&changes)));
    for ordinal in (0..def.columns.len()).filter(|ordinal| !changes(*ordinal)) {
        let Some(own) = Expression::of_column(def, ordinal).filter(|_| is_generated(def, ordinal)) else { continue };
        if own.is_independent_of(&|at| affected[at]) {
            rules = rules.with_computed(ordinal, None);
        } else {
            affected[ordinal] = true;
        }
    }
    for (at, check) in rules.checks.iter_mut().enumerate().filter(|(_, check)| !is_new(&check.name)) {
        let own = Expression::of_check(def, at);
        // A constraint on the time or the user of a write applies to each one.
        if own.follows_session() && own.is_immutable() && own.is_independent_of(&|at| affected[at]) {
            "TRUE".clone_into(&mut check.condition);
        }
    }
    rules
}
