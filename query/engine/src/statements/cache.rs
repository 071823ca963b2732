//! Finds the compiled statement that is right for a session.
//!
//! An entry is right if its key is the session's, its dependencies resolve as they did, the user has its required privileges, its
//! guards hold, and its values are about as selective as those it was planned for.
//! Anything else is a miss, so all errors come from compiling the statement.

#[cfg(test)]
mod differential_tests;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use stoa_plan::Literal;
use stoa_sql::{Catalog, Shape};

use super::Queries;
use crate::plan_cache::{BindSettings, Body, Compiled, Dependencies, Invocation, Key, PlanBasis, Requirement, Resolution};
use crate::write_plan::{Source, WritePlan};

/// Tables with fewer rows count as this large: any plan is fast on them.
const MIN_ROWS: u64 = 1000;

impl Queries {
    pub(crate) fn bind_settings(&self) -> BindSettings {
        let effective = self.cx().variables.effective();
        BindSettings {
            zone: effective.zone,
            native_types: effective.native_types,
            keeps_result_types: self.keeps_result_types,
            optimizer: effective.optimizer,
            safe_updates: effective.safe_updates,
        }
    }

    /// Whether the session may use the cache. Files and DataFrames are tables of one statement.
    pub(crate) fn uses_cache(&self) -> bool {
        self.cx().variables.effective().caches_plans && self.names().temporary_sources.is_none() && self.names().files.is_empty()
    }

    /// The key of a shape in this session, and the state of the catalog.
    pub(super) fn cache_key<'a>(&'a self, shape: &'a Shape) -> Option<(Key<'a>, PlanBasis)> {
        let basis = self.uses_cache().then(|| self.store().plan_basis())??;
        let temporary = &self.names().temporary;
        let key = Key {
            text: shape.key().into(),
            dialect: shape.dialect(),
            is_internal: shape.is_internal(),
            database: self.store().database_name().into(),
            settings: self.bind_settings(),
            owner: temporary.is_used().then_some(temporary.id),
        };
        Some((key, basis))
    }

    /// The cached statement for a text of this shape with these literals. `last` is tried first.
    pub(crate) fn cached(
        &self,
        shape: &Shape,
        literals: &[Literal],
        last: Option<&Arc<Compiled>>,
    ) -> Option<(Arc<Compiled>, Invocation)> {
        let (key, basis) = self.cache_key(shape)?;
        let hit = |entry: &Arc<Compiled>| {
            let is_right = entry.key == key && entry.sharing.has_spellings_of(shape) && self.is_valid(entry, &basis);
            let values = is_right.then(|| entry.sharing.values_in(literals, &self.view_with(key.settings)))??;
            entry.suits(&values).then_some(())?;
            let rows = match &*entry.body {
                Body::Write(WritePlan { source: Source::Literals(decoder), .. }) => {
                    Some(decoder.read(entry.sharing.split(literals).0, &values)?)
                }
                _ => None,
            };
            self.meets(&entry.requirements).then(|| (entry.clone(), Invocation { body: entry.body.clone(), values, rows }))
        };
        last.and_then(hit).or_else(|| self.store().plans().get(&key)?.iter().find_map(|(entry, _)| hit(entry)))
    }

    fn meets(&self, requirements: &[Requirement]) -> bool {
        let authorizer = self.names().authorizer();
        requirements.iter().all(|requirement| match requirement {
            Requirement::Read(name) => authorizer.check_read(name).is_ok(),
            Requirement::Columns(name, columns) => {
                authorizer.readable_columns(name).is_none_or(|readable| columns.iter().all(|column| readable.contains(column)))
            }
            Requirement::Hidden(name, hides) => authorizer.hides(name.as_deref()) == *hides,
            Requirement::Lock(name) => authorizer.check_lock(name).is_ok(),
            Requirement::Policies(name, applied) => self.has_policies(name, applied.as_deref()),
        })
    }

    fn is_valid(&self, entry: &Compiled, basis: &PlanBasis) -> bool {
        let Dependencies { names, schemas, scope, target, version, .. } = &entry.dependencies;
        if entry.is_stale.load(Ordering::Relaxed) || scope.as_ref().is_some_and(|scope| *scope != basis.scope) {
            return false;
        }
        let is_current = version.load(Ordering::Relaxed) == basis.definitions;
        // Temporary objects change without a new version.
        let holds = if is_current {
            entry.key.owner.is_none() || names.iter().all(|(name, found)| self.temporary_resolution(name) == found.temporary)
        } else {
            *target == self.store().plan_target()
                && names.iter().all(|(name, found)| self.resolution(name) == *found)
                && schemas.iter().all(|(name, is_default)| self.view().is_default_schema(name) == *is_default)
        };
        if !holds {
            entry.is_stale.store(true, Ordering::Relaxed);
        } else if !is_current {
            version.store(basis.definitions, Ordering::Relaxed);
        }
        holds
    }

    fn temporary_resolution(&self, name: &str) -> [Option<String>; 2] {
        let view = self.view().view;
        [view.hidden(name), view.temporary_view(name)]
    }

    pub(super) fn resolution(&self, name: &str) -> Resolution {
        Resolution { temporary: self.temporary_resolution(name), table: self.store().table(name), view: self.store().view(name) }
    }

    /// Whether a cached statement can start. Otherwise it is compiled again, which also waits for table locks.
    pub(crate) fn can_start(&self, entry: &Compiled) -> bool {
        let can_read = |plan| self.transactions().locks().can_read_now(self.store(), plan);
        !self.is_outgrown(entry) && entry.body.source().is_none_or(can_read)
    }

    /// Whether a table has doubled or halved since a statement was compiled. The entry is then not found again.
    fn is_outgrown(&self, entry: &Compiled) -> bool {
        let differs = |(table, then): &(String, u64)| {
            let [now, then] = [self.store().row_count(table).unwrap_or(*then), *then].map(|rows| rows.max(MIN_ROWS));
            now / 2 >= then || then / 2 >= now
        };
        let is_outgrown = entry.dependencies.rows.iter().any(differs);
        if is_outgrown {
            entry.is_stale.store(true, Ordering::Relaxed);
        }
        is_outgrown
    }
}
