//! From a client's text to single statements: splitting, the plan cache, and the settings that apply to top-level statements only.

use std::sync::Arc;

use stoa_exec::{CancelToken, Progress, Relay};
use stoa_plan::Value;
use stoa_sql::{Access, ParsedStatement, Shape, Source, SourceBuf, Statement};

use super::Dispatcher;
use super::dispatch::with_visible_names;
use crate::consumer::{Out, collect, propagate_consumer_error};
use crate::plan_cache::{Body, Invocation};
use crate::visible;
use crate::writes::run;
use crate::{Error, Outcome, Result, Session};

/// One attempt of a top-level statement.
type Run<'a> = dyn Fn(&Dispatcher, &CancelToken, &mut Out<'_>) -> Result<()> + 'a;

impl Session {
    /// As [`Session::run`], for a text in any dialect.
    ///
    /// # Errors
    /// As [`Session::run`].
    pub fn run_source<E: From<Error>>(
        &self,
        source: Source<'_>,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        let shape = source.shape();
        self.dispatcher.request((source.written(), &shape), (cancel, progress), None, each, |out| {
            self.dispatcher.here().run_shaped((source, &shape), cancel, progress, out)
        })
    }

    /// Runs one parsed statement. `text` is its SQL, for the process list and for the leader of a cluster. Variables in DDL are not
    /// inlined.
    ///
    /// # Errors
    /// As [`Session::run`].
    pub fn run_statement<E: From<Error>>(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.dispatcher.request((text, &Shape::of(text)), (cancel, progress), None, each, |out| {
            self.dispatcher.run_one(statement.clone(), text, cancel, progress, out)
        })
    }
}

impl Dispatcher {
    /// Runs a client's request, with its entry in the history and its diagnostics.
    pub(crate) fn request<E: From<Error>>(
        &self,
        text: (&str, &Shape),
        (cancel, progress): (&CancelToken, &Progress),
        relay: Option<Relay<'_>>,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
        run: impl FnOnce(&mut Out<'_>) -> Result<()>,
    ) -> std::result::Result<(), E> {
        let _busy = self.transactions().busy();
        // Relayed rows would bypass the export.
        let relay = relay.filter(|_| !self.cx().variables.native_types());
        propagate_consumer_error(&mut self.cx().exporting(each), relay, |out| {
            self.cx().diagnostics.begin_statement();
            let ended = self.recorded(text, (cancel, progress), out, |out| run(out).map_err(visible::visible_error));
            self.cx().diagnostics.end_statement(out.rows, &ended);
            ended
        })
    }

    pub(super) fn run_all(&self, sql: &str, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        self.run_script(Source::of(sql), cancel, progress, out)
    }

    pub(super) fn run_script(
        &self,
        source: Source<'_>,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        self.run_shaped((source, &source.shape()), cancel, progress, out)
    }

    pub(super) fn run_shaped(
        &self,
        (source, shape): (Source<'_>, &Shape),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let session = self.hinted(source.max_execution_time());
        if let Some(done) = session.run_cached(shape, cancel, progress, out) {
            return done;
        }
        match source.parse() {
            Ok(statements) => session.run_parsed(statements, (shape, source.text()), cancel, progress, out),
            Err(error) => self.run_script(self.with_constants(source).ok_or(error)?.as_source(), cancel, progress, out),
        }
    }

    /// Runs the cached statement for a text. `None`: nothing has happened, and the text must be compiled.
    pub(super) fn run_cached(
        &self,
        shape: &Shape,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Option<Result<()>> {
        let queries = self.queries();
        let (entry, invocation) = queries.cached(shape, (!shape.is_unbound()).then(|| shape.literals())?, None)?;
        let done = if let Body::Query(query) = &*entry.body
            && cancel.check().is_ok()
            && let Some(found) = queries.found(query, &invocation.values, cancel)
        {
            found.and_then(|(schema, batches)| out.send(Outcome::Rows { schema, batches }))
        } else {
            // The outline passes the same checks as a parsed statement.
            let cached = Some(queries.can_start(&entry).then(|| Arc::new(invocation))?);
            self.run_top_level(&entry.outline, "", cancel, out, &|session, cancel, out| {
                let session = Dispatcher { cached: cached.clone(), ..session.clone() };
                self.cx().catch_panic(|| session.dispatch(&entry.outline, "", cancel, progress, out))
            })
        };
        (!done.as_ref().is_err_and(Error::is_altered)).then_some(done)
    }

    /// Runs a compiled statement, cached or not.
    pub(super) fn invoke(
        &self,
        invocation: &Invocation,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let Invocation { body, values, rows } = invocation;
        match &**body {
            Body::Query(query) => self.queries().run(query, values, cancel, progress, out),
            Body::Write(plan) => out.send(with_visible_names(run::run(self.writes(), plan, values, rows.as_ref(), cancel)?)),
        }
    }

    /// Marks a statement that is all of a text, so that its compiled form is cached.
    pub(super) fn with_shape(&self, statement: Statement, shape: &Shape, sql: &str) -> Statement {
        if self.queries().uses_cache() && !shape.is_unbound() { statement.with_shape(shape, sql) } else { statement }
    }

    /// Runs the statements of a text that has no cached plan. The caller applies the hint of a single statement.
    pub(super) fn run_parsed(
        &self,
        statements: Vec<ParsedStatement>,
        (shape, sql): (&Shape, &str),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let is_alone = statements.len() == 1;
        for (at, parsed) in statements.into_iter().enumerate() {
            if at > 0 {
                // This statement may fail: the previous result is complete in any case.
                if out.rows.is_some() {
                    out.send(Outcome::More(vec![]))?;
                }
                self.cx().diagnostics.end_statement(out.rows.take(), &Ok(()));
                self.cx().diagnostics.begin_statement();
            }
            if is_alone {
                let ParsedStatement { statement, text, .. } = self.inlined(parsed)?;
                return self.run_one(self.with_shape(statement, shape, sql), &text, cancel, progress, out);
            }
            self.recorded_part(&parsed.text.clone(), cancel, out, |out| {
                let ParsedStatement { statement, text, .. } = self.inlined(parsed)?;
                self.hinted(Source::of(&text).max_execution_time()).run_one(statement, &text, cancel, progress, out)
            })?;
        }
        Ok(())
    }

    /// A statement that parses only with its variables inlined, since a clause takes constants: `SHOW GRANTS FOR current_user()`.
    fn with_constants(&self, source: Source<'_>) -> Option<SourceBuf> {
        let inlined = stoa_sql::inline_variables(source, &self.queries().view()).ok()??;
        // The parser refuses the variables of a materialized view on purpose. Policies and functions are evaluated for each caller.
        let takes_constants = |statement: &Statement| {
            statement.access() != Access::Session
                && !matches!(statement, Statement::MaterializedView(_) | Statement::RowPolicy(_) | Statement::Function(_))
        };
        matches!(&inlined.as_source().parse().ok()?[..], [one] if takes_constants(&one.statement)).then_some(inlined)
    }

    /// DDL with the current values of its variables.
    fn inlined(&self, parsed: ParsedStatement) -> Result<ParsedStatement> {
        if parsed.needs_inlining { self.here().ddl().capture_variables(parsed) } else { Ok(parsed) }
    }

    /// Runs a top-level statement.
    pub(super) fn run_one(
        &self,
        statement: Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let session = self.here();
        let mut statement = session.names().own_names(statement);
        if session.cx().variables.native_types() {
            statement.record_native_types();
        } else {
            statement.ignore_dimension_sizes();
        }
        session.run_top_level(&statement, text, cancel, out, &|session, cancel, out| {
            session.cx().with_replan(cancel, || session.dispatch(&statement, text, cancel, progress, out))
        })
    }

    /// Applies the limits and modes of the session to a statement, whether it was parsed or found in the cache.
    fn run_top_level(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        out: &mut Out<'_>,
        run: &Run<'_>,
    ) -> Result<()> {
        let limited = |cancel: &CancelToken, out: &mut Out<'_>| self.run_limited(statement, text, cancel, out, run);
        self.transactions().limits().limit_statement(statement, cancel, out, limited)
    }

    fn run_limited(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        out: &mut Out<'_>,
        run: &Run<'_>,
    ) -> Result<()> {
        let access = statement.access();
        let run = |out: &mut Out<'_>| match run(self, cancel, out) {
            Err(error) if self.transactions().must_queue(statement, &error) => {
                let queue = || self.atomically(cancel, |session| collect(|out| run(&session, cancel, out)));
                self.cx().with_replan(cancel, queue)?.into_iter().try_for_each(|outcome| out.send(outcome))
            }
            done => done,
        };
        let limit = self.cx().variables.effective().select_limit.filter(|_| access == Access::Read);
        match (statement, limit) {
            (Statement::Query(query), Some(limit)) if !query.has_limit()? => out.limited(limit, run)?,
            _ => {
                let result = run(out);
                self.ddl().log_ddl(statement, text, &result);
                result?;
            }
        }
        if let Statement::Query(query) = statement
            && let Some(count) = query.found_rows_query()
            && let Value::Int(rows) = self.evaluate(&count, cancel)?[0].value
        {
            self.cx().diagnostics.current().found_rows = Some(rows.unsigned_abs());
        }
        if matches!(access, Access::Read | Access::Write | Access::Ddl) {
            self.transactions().end_autocommit_statement(access);
        }
        Ok(())
    }
}
