//! From a client's text to single statements: splitting, the plan cache, and the settings that apply to top-level statements only.

use stoa_exec::{CancelToken, Progress, Relay};
use stoa_plan::Value;
use stoa_sql::{Access, ParsedStatement, Shape, Source, SourceBuf, Statement};

use super::{Out, Outcome, Session, databases, plain_query, propagate_consumer_error};
use crate::{Error, Result};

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
        self.request(source.written(), (cancel, progress), None, each, |out| {
            self.here().run_script(source, cancel, progress, out)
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
        self.request(text, (cancel, progress), None, each, |out| self.run_one(statement.clone(), text, cancel, progress, out))
    }

    /// Runs a client's request, with its entry in the history and its diagnostics.
    pub(super) fn request<E: From<Error>>(
        &self,
        sql: &str,
        (cancel, progress): (&CancelToken, &Progress),
        relay: Option<Relay<'_>>,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
        run: impl FnOnce(&mut Out<'_>) -> Result<()>,
    ) -> std::result::Result<(), E> {
        let _busy = self.busy();
        // Relayed rows would bypass the export.
        let relay = relay.filter(|_| !self.native_types());
        propagate_consumer_error(&mut self.exporting(each), relay, |out| {
            self.begin_statement();
            let ended = self.recorded(sql, cancel, progress, || run(out).map_err(databases::visible_error));
            self.end_statement(out.rows, &ended);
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
        let (session, shape) = (self.hinted(source.max_execution_time()), source.shape());
        if let Some(done) = session.run_kept(&shape, cancel, progress, out) {
            return done;
        }
        match source.parse() {
            Ok(statements) => session.run_parsed(statements, (&shape, source.text()), cancel, progress, out),
            Err(error) => self.run_script(self.with_constants(source).ok_or(error)?.as_source(), cancel, progress, out),
        }
    }

    /// Runs the statements of a text that has no cached plan.
    pub(super) fn run_parsed(
        &self,
        statements: Vec<ParsedStatement>,
        (shape, sql): (&Shape, &str),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if let [ParsedStatement { statement, .. }] = &statements[..]
            && let Some(query) = self.cacheable(statement)?
        {
            return self.run_to_keep(query, (shape, sql), cancel, progress, out);
        }
        for (at, parsed) in statements.into_iter().enumerate() {
            if at > 0 {
                // This statement may fail: the previous result is complete in any case.
                if out.rows.is_some() {
                    out.send(Outcome::More(vec![]))?;
                }
                self.end_statement(out.rows.take(), &Ok(()));
                self.begin_statement();
            }
            let ParsedStatement { statement, text, .. } = self.inlined(parsed)?;
            let session = self.hinted(Source::of(&text).max_execution_time());
            session.run_one(statement, &text, cancel, progress, &mut Out::new(&mut |outcome| out.send(outcome)))?;
        }
        Ok(())
    }

    /// The query of a statement, if running it takes nothing but a cached plan.
    pub(super) fn cacheable<'s>(&self, statement: &'s Statement) -> Result<Option<&'s stoa_sql::QueryText>> {
        Ok(plain_query(statement, &self.view())?.filter(|query| self.has_default_modes() && query.found_rows_query().is_none()))
    }

    /// Whether [`Session::run_one`] adds nothing to a query.
    pub(super) fn has_default_modes(&self) -> bool {
        let mode = *self.mode.lock();
        let is_pending = mode.has_overrides() && !mode.manual_commit && !self.may_be_in_transaction();
        !is_pending && self.state.lock().variables.effective.select_limit.is_none()
    }

    /// A statement that parses only with its variables inlined, since a clause takes constants: `SHOW GRANTS FOR current_user()`.
    fn with_constants(&self, source: Source<'_>) -> Option<SourceBuf> {
        let inlined = stoa_sql::inline_variables(source, &self.view()).ok()??;
        // The parser refuses the variables of a materialized view on purpose.
        let takes_constants =
            |statement: &Statement| statement.access() != Access::Session && !matches!(statement, Statement::MaterializedView(_));
        matches!(&inlined.as_source().parse().ok()?[..], [one] if takes_constants(&one.statement)).then_some(inlined)
    }

    /// DDL with the current values of its variables.
    fn inlined(&self, parsed: ParsedStatement) -> Result<ParsedStatement> {
        if parsed.needs_inlining
            && let Some(inlined) = stoa_sql::inline_variables(Source::of(&parsed.text), &self.here().view())?
        {
            return Ok(inlined.as_source().parse()?.pop().unwrap_or(parsed));
        }
        Ok(parsed)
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
        let mut statement = session.own_names(statement);
        if session.native_types() {
            statement.record_native_types();
        } else {
            statement.ignore_dimension_sizes();
        }
        session
            .limit_statement(&statement, cancel, out, |cancel, out| session.run_limited(&statement, text, cancel, progress, out))
    }

    fn run_limited(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let access = statement.access();
        let run = |out: &mut Out<'_>| {
            self.until_unlocked(statement, cancel, || {
                self.with_replan(cancel, || self.dispatch(statement, text, cancel, progress, out))
            })
        };
        let limit = self.state.lock().variables.effective.select_limit.filter(|_| access == Access::Read);
        match (statement, limit) {
            (Statement::Query(query), Some(limit)) if !query.has_limit()? => out.limited(limit, run)?,
            _ => {
                let result = run(out);
                self.log_ddl(statement, text, &result);
                result?;
            }
        }
        if let Statement::Query(query) = statement
            && let Some(count) = query.found_rows_query()
            && let Value::Int(rows) = self.evaluate(&count, cancel)?[0].value
        {
            self.diagnostics.lock().found_rows = Some(rows.unsigned_abs());
        }
        if matches!(access, Access::Read | Access::Write | Access::Ddl) {
            self.end_autocommit_statement(access);
        }
        Ok(())
    }
}
