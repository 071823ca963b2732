//! From a client's text to single statements: splitting, the plan cache, and the settings that apply to top-level statements only.

use stoa_exec::{CancelToken, Progress, Relay};
use stoa_plan::Value;
use stoa_sql::{Access, Source, Statement};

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
        self.request(&source.marked(), (cancel, progress), None, each, |out| {
            self.here().run_script(source, cancel, progress, out)
        })
    }

    /// Runs one parsed statement. `text` is its SQL, for the process list and for the leader of a cluster.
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
        propagate_consumer_error(each, relay, |out| {
            self.begin_statement();
            let ended = self.recorded(sql, cancel, progress, || run(out).map_err(databases::visible_error));
            self.end_statement(out.rows, &ended);
            ended
        })
    }

    pub(super) fn run_all(&self, sql: &str, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        self.run_script(Source::of(sql), cancel, progress, out)
    }

    fn run_script(&self, source: Source<'_>, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        let shape = source.shape();
        if let Some(done) = self.run_kept(&shape, cancel, progress, out) {
            return done;
        }
        let statements = match source.split() {
            Ok(statements) => statements,
            Err(error) => return self.run_all(&self.with_constants(&source.marked()).ok_or(error)?, cancel, progress, out),
        };
        if let [(statement, _)] = &statements[..]
            && let Some(query) = self.cacheable(statement)?
        {
            return self.run_to_keep(query, (&shape, source.text()), cancel, progress, out);
        }
        for (at, (statement, text)) in statements.into_iter().enumerate() {
            if at > 0 {
                // This statement may fail: the previous result is complete in any case.
                if out.rows.is_some() {
                    out.send(Outcome::More(vec![]))?;
                }
                self.end_statement(out.rows.take(), &Ok(()));
                self.begin_statement();
            }
            self.run_one(statement, &text, cancel, progress, &mut Out::new(&mut |outcome| out.send(outcome)))?;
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
        let is_pending = mode.read_only.is_some() && !mode.manual_commit && !self.may_be_in_transaction();
        !is_pending && self.state.lock().variables.effective.select_limit.is_none()
    }

    /// A statement that parses only with its variables inlined, since a clause takes constants: `SHOW GRANTS FOR current_user()`.
    fn with_constants(&self, sql: &str) -> Option<String> {
        let inlined = self.inlined(sql).ok()??;
        matches!(&stoa_sql::parse(&inlined).ok()?[..], [one] if one.access() != Access::Session).then_some(inlined)
    }

    fn inlined(&self, text: &str) -> Result<Option<String>> {
        Ok(stoa_sql::inline_variables(text, &self.view())?)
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
        let (session, access) = (self.here(), statement.access());
        let inlined = if access == Access::Ddl { session.inlined(text)? } else { None };
        let (statement, text) = match &inlined {
            Some(text) => (stoa_sql::parse(text)?.pop().unwrap_or(statement), text.as_str()),
            None => (statement, text),
        };
        let statement = session.own_names(statement);
        let run = |out: &mut Out<'_>| session.with_replan(cancel, || session.dispatch(&statement, text, cancel, progress, out));
        let limit = self.state.lock().variables.effective.select_limit.filter(|_| access == Access::Read);
        match (&statement, limit) {
            (Statement::Query(query), Some(limit)) if !query.has_limit()? => out.limited(limit, run)?,
            _ => run(out)?,
        }
        if let Statement::Query(query) = &statement
            && let Some(count) = query.found_rows_query()
            && let Value::Int(rows) = session.evaluate(&count, cancel)?[0].value
        {
            self.diagnostics.lock().found_rows = Some(rows.unsigned_abs());
        }
        if matches!(access, Access::Read | Access::Write | Access::Ddl) {
            self.end_autocommit_statement();
        }
        Ok(())
    }
}
