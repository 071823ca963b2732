//! Compiles statements, and caches those that have a shape.
//!
//! While a statement is compiled, the binder's catalog notes in a [`Recording`] what it was asked for. A statement that cannot be cached
//! is compiled by the same code, without one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_exec::internal::PreparedQuery;
use stoa_plan::Query;
use stoa_plan::internal::has_volatile_calls;
use stoa_sql::internal::Parameters;
use stoa_sql::{QueryText, Shape, Sharing, Statement};

use super::{Queries, for_update};
use crate::plan_cache::{Body, Compiled, CompiledQuery, Dependencies, Invocation, Key, PlanBasis, Requirement};
use crate::samples::Selectivity;
use crate::{Error, Result};

/// What compiling one statement has used.
pub(crate) struct Recording {
    pub parameters: Parameters,
    pub notes: Mutex<Notes>,
}

/// The calls of the catalog.
#[derive(Default)]
pub(crate) struct Notes {
    pub names: BTreeSet<String>,
    pub schemas: BTreeMap<String, bool>,
    pub requirements: BTreeSet<Requirement>,
    pub selectivities: Vec<Selectivity>,
}

/// Makes the body of a statement, and the rows of its [`Invocation`].
pub(crate) type Compile<'a> = dyn Fn(&Queries) -> Result<(Body, Option<RecordBatch>)> + 'a;

/// A statement with what it was compiled from.
struct Attempt {
    invocation: Invocation,
    notes: Notes,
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

    /// Compiles a query.
    pub(crate) fn compile_query(&self, statement: &Statement, text: &QueryText) -> Result<Invocation> {
        self.compile(statement, &|queries| Ok((Body::Query(queries.query_body(text)?), None)))
    }

    /// Compiles a statement with `compile`, which may be called more than once.
    pub(crate) fn compile(&self, statement: &Statement, compile: &Compile<'_>) -> Result<Invocation> {
        let once =
            || compile(&self.at_current_time()).map(|(body, rows)| Invocation { body: Arc::new(body), values: vec![], rows });
        let Some((key, parameters)) = statement.shape().and_then(|(shape, own)| Some((self.cache_key(shape)?, own))) else {
            return once();
        };
        self.store().plans().count_compilation();
        let mut attempt = match self.attempt(parameters.clone(), compile) {
            // The binder may need a constant where it got a parameter.
            Err(Error::Sql(_)) if !parameters.is_empty() => return once(),
            attempt => attempt?,
        };
        if attempt.sharing.is_none()
            && let Some(parameters) = parameters.second_attempt()
            && let Ok(second @ Attempt { sharing: Some(_), .. }) = self.attempt(parameters, compile)
        {
            attempt = second;
        }
        let Attempt { invocation, notes, sharing } = attempt;
        if let Some(sharing) = sharing {
            self.store_entry(key, statement.outline(), sharing, notes, invocation.body.clone());
        }
        Ok(invocation)
    }

    fn at_current_time(&self) -> Queries {
        let clock = || UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64;
        Queries { now: Some(self.cx().variables.timestamp().unwrap_or_else(clock)), ..self.clone() }
    }

    fn attempt(&self, parameters: Parameters, compile: &Compile<'_>) -> Result<Attempt> {
        let recording = Arc::new(Recording { parameters, notes: Mutex::default() });
        let (body, rows) = compile(&Queries { recording: Some(recording.clone()), ..self.at_current_time() })?;
        let invocation = Invocation { body: Arc::new(body), values: recording.parameters.values(), rows };
        let notes = std::mem::take(&mut *recording.notes.lock());
        Ok(Attempt { invocation, notes, sharing: recording.parameters.sharing() })
    }

    fn query_body(&self, text: &QueryText) -> Result<CompiledQuery> {
        if text.locks_rows() {
            return for_update::compile(self, text);
        }
        let (bound, columns) = stoa_sql::bind_result(text, &self.view())?;
        let (plan, adaptable) = self.adaptable(bound, None)?;
        let (plan, adaptable) = (Arc::new(plan), adaptable.map(Arc::new));
        // A small query may be run twice, on a thread that must not sleep.
        let small = (self.recording.is_some() && !plan.plans().into_iter().any(has_volatile_calls))
            .then(|| PreparedQuery::shared(plan.clone()));
        Ok(CompiledQuery { plan, small, adaptable, metadata: self.result_metadata(&columns), locks: None })
    }

    /// Caches a statement that was compiled on this basis.
    fn store_entry(
        &self,
        (key, basis): (Key<'_>, PlanBasis),
        outline: Statement,
        sharing: Sharing,
        Notes { mut names, schemas, requirements, selectivities }: Notes,
        body: Arc<Body>,
    ) {
        let scanned: BTreeSet<String> = body.source().into_iter().flat_map(Query::scans).map(|scan| scan.table.clone()).collect();
        names.extend(scanned.iter().cloned());
        names.extend(names.iter().filter_map(|name| self.view().view.hidden(name)).collect::<Vec<_>>());
        let dependencies = Dependencies {
            names: names.into_iter().map(|name| (name.clone(), self.resolution(&name))).collect(),
            // Whether `public` is a database depends on the user's privileges.
            scope: (!schemas.is_empty()).then_some(basis.scope),
            schemas: schemas.into_iter().collect(),
            target: self.store().plan_target(),
            rows: scanned.into_iter().map(|table| (table.clone(), self.store().row_count(&table).unwrap_or(0))).collect(),
            version: basis.definitions.into(),
        };
        // Otherwise the binder may have seen other definitions.
        if self.store().plan_basis().is_some_and(|now| now.definitions == basis.definitions) {
            let (key, requirements) = (key.into_owned(), requirements.into_iter().collect());
            self.store().plans().put(Compiled {
                key,
                outline,
                sharing,
                selectivities,
                dependencies,
                requirements,
                body,
                is_stale: false.into(),
            });
        }
    }

    /// The plan of a query of the engine's own, which `name` identifies.
    pub(crate) fn internal_plan(&self, name: &str, query: impl FnOnce() -> Result<Statement>) -> Result<Arc<Query>> {
        let shape = Shape::of("").under(name);
        let invocation = match self.cached(&shape, &[], None).filter(|(entry, _)| self.can_start(entry)) {
            Some((_, invocation)) => Some(invocation),
            None => match &query()?.with_shape(&shape, "") {
                statement @ Statement::Query(text) => Some(self.compile_query(statement, text)?),
                _ => None,
            },
        };
        match invocation.as_ref().map(|own| (&*own.body, &own.values)) {
            Some((Body::Query(query), values)) => Ok(query.with_values(values)),
            _ => Err(Error::Invalid("expected a query".into())),
        }
    }
}
