//! Compiles statements, and caches those that have a shape.
//!
//! While a statement is compiled, the binder's catalog notes in a [`Recording`] what it was asked for. A statement that cannot be cached
//! is compiled by the same code, without one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use parking_lot::Mutex;
use stoa_exec::internal::PreparedQuery;
use stoa_plan::Query;
use stoa_plan::optimizer::is_volatile;
use stoa_sql::internal::Parameters;
use stoa_sql::{QueryText, Shape, Sharing, Statement};

use super::{Queries, for_update};
use crate::plan_cache::{Compiled, CompiledQuery, Dependencies, Key, PlanBasis, Requirement, ResultMetadata, Values};
use crate::{Error, Result};

/// What compiling one statement has used.
pub(crate) struct Recording {
    pub parameters: Parameters,
    /// The time of the statement, for all of its parts.
    pub now: i64,
    pub notes: Mutex<Notes>,
}

/// The calls of the catalog.
#[derive(Default)]
pub(crate) struct Notes {
    pub names: BTreeSet<String>,
    pub schemas: BTreeMap<String, bool>,
    pub requirements: BTreeSet<Requirement>,
}

/// A body with what it was compiled from.
struct Attempt<T> {
    body: T,
    recording: Arc<Recording>,
    /// `None` if it is right for one execution only.
    sharing: Option<Sharing>,
}

impl Queries {
    /// Notes a call of the catalog, if the statement is compiled for the cache.
    pub(crate) fn note(&self, note: impl FnOnce(&mut Notes)) {
        if let Some(recording) = &self.recording {
            note(&mut recording.notes.lock());
        }
    }

    /// Notes that the statement has read something that is not recorded.
    pub(crate) fn mark_single_use(&self) {
        if let Some(recording) = &self.recording {
            recording.parameters.mark_single_use();
        }
    }

    /// Compiles a query, and returns it with the values of its parameters.
    pub(crate) fn compile_query(&self, statement: &Statement, text: &QueryText) -> Result<(Arc<CompiledQuery>, Values)> {
        let compile = |queries: &Queries| queries.query_body(text).map(Arc::new);
        let (Some(parameters), Some((key, basis))) = (text.parameters(), text.shape().and_then(|shape| self.cache_key(shape)))
        else {
            return Ok((compile(self)?, vec![]));
        };
        self.store().plans().count_compilation();
        let mut attempt = match self.attempt(parameters.clone(), &compile) {
            // The binder may need a constant where it got a parameter.
            Err(Error::Sql(_)) if parameters.cover_session() => return Ok((compile(self)?, vec![])),
            attempt => attempt?,
        };
        if attempt.sharing.is_none()
            && let Some(parameters) = parameters.second_attempt()
            && let Ok(second @ Attempt { sharing: Some(_), .. }) = self.attempt(parameters, &compile)
        {
            attempt = second;
        }
        let Attempt { body, recording, sharing } = attempt;
        if let Some(sharing) = sharing {
            let notes = std::mem::take(&mut *recording.notes.lock());
            self.store_entry((key, basis), statement.outline(), sharing, Some(notes), body.clone());
        }
        Ok((body, recording.parameters.values()))
    }

    fn attempt<T>(&self, parameters: Parameters, compile: &dyn Fn(&Queries) -> Result<T>) -> Result<Attempt<T>> {
        let clock = || UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64;
        let now = self.cx().variables.timestamp().unwrap_or_else(clock);
        let recording = Arc::new(Recording { parameters, now, notes: Mutex::default() });
        let body = compile(&Queries { recording: Some(recording.clone()), ..self.clone() })?;
        Ok(Attempt { body, sharing: recording.parameters.sharing(), recording })
    }

    fn query_body(&self, text: &QueryText) -> Result<CompiledQuery> {
        if text.locks_rows() {
            return for_update::compile(self, text);
        }
        let (bound, columns) = stoa_sql::bind_result(text, &self.view())?;
        let plan = Arc::new(self.physical(bound)?);
        // A small query may be run twice, on a thread that must not sleep.
        let small = (self.recording.is_some() && !has_volatile_calls(&plan)).then(|| PreparedQuery::shared(plan.clone()));
        Ok(CompiledQuery { plan, small, metadata: self.result_metadata(&columns), locks: None })
    }

    /// Caches a statement that was compiled on this basis.
    fn store_entry(
        &self,
        (key, basis): (Key<'_>, PlanBasis),
        outline: Statement,
        sharing: Sharing,
        notes: Option<Notes>,
        query: Arc<CompiledQuery>,
    ) {
        let (are_unknown, Notes { mut names, schemas, requirements }) = (notes.is_none(), notes.unwrap_or_default());
        let scanned: BTreeSet<String> = query.plan.scans().into_iter().map(|scan| scan.table.clone()).collect();
        names.extend(scanned.iter().cloned());
        names.extend(names.iter().filter_map(|name| self.view().view.hidden(name)).collect::<Vec<_>>());
        let dependencies = Dependencies {
            names: names.into_iter().map(|name| (name.clone(), self.resolution(&name))).collect(),
            // Whether `public` is a database depends on the user's privileges.
            scope: (are_unknown || !schemas.is_empty()).then_some(basis.scope),
            schemas: schemas.into_iter().collect(),
            target: self.store().plan_target(),
            rows: scanned.into_iter().map(|table| (table.clone(), self.store().row_count(&table).unwrap_or(0))).collect(),
            version: basis.definitions.into(),
            are_unknown,
        };
        // Otherwise the binder may have seen other definitions.
        if self.store().plan_basis().is_some_and(|now| now.definitions == basis.definitions) {
            let (key, requirements) = (key.into_owned(), requirements.into_iter().collect());
            self.store().plans().put(Compiled {
                key,
                outline,
                sharing,
                dependencies,
                requirements,
                query,
                is_stale: false.into(),
            });
        }
    }

    /// The cached plan of a part of a write.
    pub(crate) fn cached_part(&self, shape: &Shape) -> Option<Arc<Query>> {
        let (entry, values) = self.cached(shape, shape.literals(), None)?;
        let is_usable = !self.is_outgrown(&entry) && self.transactions().locks().can_read_now(self.store(), &entry.query.plan);
        is_usable.then(|| entry.query.with_values(&values))
    }

    /// Caches a part of a write that was planned on this basis.
    pub(crate) fn store_part(&self, shape: &Shape, sharing: Sharing, basis: Option<PlanBasis>, plan: Arc<Query>) {
        if let (Some((key @ Key { owner: None, .. }, _)), Some(basis)) = (self.cache_key(shape), basis) {
            let query = CompiledQuery { plan, small: None, metadata: ResultMetadata::default(), locks: None };
            self.store_entry((key, basis), Statement::Commit, sharing, None, Arc::new(query));
        }
    }

    /// The plan of a part of a write, cached under a text that has all that it depends on. `bind` also gives whether it is immutable.
    pub(crate) fn kept_plan(&self, text: &str, bind: impl FnOnce() -> Result<(Query, bool)>) -> Result<Arc<Query>> {
        let (basis, shape) = (self.store().plan_basis(), Shape::of(text).under("PART"));
        if let Some(plan) = self.cached_part(&shape) {
            return Ok(plan);
        }
        let (bound, is_immutable) = bind()?;
        let plan = Arc::new(self.physical(bound)?);
        if is_immutable {
            self.store_part(&shape, Sharing::only(&shape), basis, plan.clone());
        }
        Ok(plan)
    }
}

fn has_volatile_calls(query: &Query) -> bool {
    let mut found = false;
    for plan in query.plans() {
        plan.walk(&mut |node| found |= node.expressions().into_iter().any(is_volatile));
    }
    found
}
