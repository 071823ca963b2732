//! The later definitions through which a view shows the rows of its tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::catalog::Catalog;
use crate::definition::TableDef;
use crate::definition::carry_over::carries_over;
use crate::log::Change;

/// See the module.
pub(super) struct Redefinitions {
    /// By table ID.
    definitions: BTreeMap<u64, Arc<TableDef>>,
    /// States before and after [`Redefinitions::apply`]. Transactions recognize an unchanged table by its address.
    applied: Mutex<Vec<[Arc<Catalog>; 2]>>,
}

impl Redefinitions {
    /// Adds the definitions of `newest` that carry over from those of `seen`; `None` if there are none.
    pub fn extended(earlier: Option<&Redefinitions>, seen: &Catalog, newest: &Catalog) -> Option<Redefinitions> {
        let later = seen.tables.values().filter_map(|old| newest.table_of(old.id).filter(|now| carries_over(&now.def, &old.def)));
        let mut later = later.map(|now| (now.id, Arc::clone(&now.def))).peekable();
        later.peek()?;
        let mut definitions = earlier.map(|earlier| earlier.definitions.clone()).unwrap_or_default();
        definitions.extend(later);
        Some(Redefinitions { definitions, applied: Mutex::default() })
    }

    /// A state with these definitions. A table whose rows cannot be converted keeps its own, and so refuses new plans.
    pub fn apply(&self, state: &Arc<Catalog>) -> Arc<Catalog> {
        let mut applied = self.applied.lock();
        if let Some([_, after]) = applied.iter().find(|[before, _]| Arc::ptr_eq(before, state)) {
            return Arc::clone(after);
        }
        let mut after = Catalog::clone(state);
        for (id, def) in &self.definitions {
            if state.table_of(*id).is_some_and(|table| carries_over(def, &table.def)) {
                let _ = after.apply(&Change::AlterTable { id: *id, def: Arc::clone(def) });
            }
        }
        after.definitions = state.definitions;
        let after = Arc::new(after);
        applied.push([Arc::clone(state), Arc::clone(&after)]);
        after
    }
}
