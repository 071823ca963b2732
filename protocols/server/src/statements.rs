//! Statements of a client: hands them to the engine and encodes what it reports.

use std::sync::Arc;

use stoa_engine::internal::{KillOutcome, KillScope, Sessions};
use stoa_engine::{Prepared, Session};
use stoa_exec::{CancelToken, KeptRows, Progress};
use stoa_mysql::{Capabilities, ErrorCode, Form};
use stoa_plan::Literal;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{ClientFile, MySqlError, MySqlReply};
use stoa_sql::{MySqlSource, MySqlStatement, MySqlToken, Source, read_mysql};

use crate::codes::client_error;
use crate::cursor;
use crate::results::{Manner, Output, Stop};
use crate::session::{ClientSession, logged};

/// What the engine runs.
pub(crate) enum Work<'a> {
    Text(Source<'a>),
    Prepared(&'a Prepared, &'a [Literal]),
    /// A statement that loads a file of the client, and a session that gets it.
    Load(Source<'a>, ClientFile, &'a Session),
}

impl ClientSession {
    /// The statements of a text.
    pub fn read<'a>(&self, text: &'a [u8]) -> Result<Vec<MySqlStatement<'a>>, Stop> {
        Ok(read_mysql(text, self.inner.session().reading()).map_err(stoa_engine::Error::from)?)
    }

    /// Runs the statements of a text, up to the first that fails.
    pub fn query(&mut self, text: &[u8], reply: &mut MySqlReply, cancelled: &Cancelled) -> Result<(), Stop> {
        let statements = self.read(text)?;
        if statements.is_empty() {
            if text.iter().all(|byte| byte.is_ascii_whitespace() || *byte == b';') {
                return Err(MySqlError::new(ErrorCode::EmptyQuery, "Query was empty").into());
            }
            // Nothing but comments.
            self.done(reply, false);
            return Ok(());
        }
        if statements.len() > 1 && !self.multi_statements {
            let what = "multiple statements are not enabled: send them one by one, or connect with the multi-statements option";
            return Err(MySqlError::new(ErrorCode::Syntax, what).into());
        }
        let last = statements.len() - 1;
        let manner = |at| Manner { form: Form::Text, more: at < last, cursor: false };
        (0..).zip(&statements).try_for_each(|(at, one)| self.statement(one, manner(at), reply, cancelled))
    }

    /// Runs a statement.
    pub fn statement(
        &mut self,
        statement: &MySqlStatement<'_>,
        manner: Manner,
        reply: &mut MySqlReply,
        cancelled: &Cancelled,
    ) -> Result<(), Stop> {
        if is_kill(statement) {
            return self.kill_statement(statement, manner, reply, cancelled);
        }
        let sql = MySqlSource::new(statement);
        let source = self.source(&sql);
        if !loads_local_file(statement) {
            return self.work(&Work::Text(source), manner, reply, cancelled);
        }
        if !self.client.capabilities.has(Capabilities::LOCAL_FILES) {
            let what = "Loading local data is disabled: enable local_infile in the client";
            return Err(MySqlError::new(ErrorCode::NotAllowed, what).into());
        }
        let file = reply.client_file().map_err(Stop::Gone)?;
        let opened = file.clone();
        let session = self.inner.session().with_client_files(Arc::new(move |name| opened.open(name)));
        self.work(&Work::Load(source, file, &session), manner, reply, cancelled)
    }

    /// KILL, with MySQL's error codes. It also works while the backend refuses other statements.
    fn kill_statement(
        &mut self,
        statement: &MySqlStatement<'_>,
        manner: Manner,
        reply: &mut MySqlReply,
        cancelled: &Cancelled,
    ) -> Result<(), Stop> {
        let has = |word| statement.parts.iter().any(|part| part.token.is(word));
        let scope = match (has("QUERY"), has("CONNECTION")) {
            (true, _) => KillScope::Query,
            (false, true) => KillScope::Connection,
            (false, false) => KillScope::ById,
        };
        let id = statement.parts.iter().find_map(|part| match part.token {
            MySqlToken::Number(number) => Some(number.parse().ok()),
            _ => None,
        });
        let id = id.flatten().ok_or_else(|| MySqlError::new(ErrorCode::Syntax, "expected a connection ID after KILL"))?;
        self.kill(id, scope, cancelled).map(|()| self.done(reply, manner.more))
    }

    pub fn kill(&self, id: u64, scope: KillScope, cancelled: &Cancelled) -> Result<(), Stop> {
        let store = self.inner.session().store();
        let outcome = match store.history().sessions().user_of(id) {
            Some(user) if !self.inner.may_kill(&user) => KillOutcome::Denied,
            _ => Sessions::of(&*store).kill(id, scope, &cancelled.clone().into())?,
        };
        match outcome {
            // Drivers cancel with KILL QUERY, and expect no error if the statement has just ended.
            KillOutcome::Cancelled | KillOutcome::Ended | KillOutcome::Idle => Ok(()),
            KillOutcome::Unknown => Err(MySqlError::new(ErrorCode::UnknownThread, format!("Unknown thread id: {id}")).into()),
            KillOutcome::Denied => {
                Err(MySqlError::new(ErrorCode::KillDenied, format!("You are not owner of thread {id}")).into())
            }
        }
    }

    /// A statement in the dialect of the session.
    pub fn source<'a>(&self, sql: &'a MySqlSource<'_>) -> Source<'a> {
        sql.in_dialect(self.inner.session().mysql_dialect())
    }

    /// Has the engine run something, and writes the response.
    pub fn work(&mut self, work: &Work<'_>, manner: Manner, reply: &mut MySqlReply, cancelled: &Cancelled) -> Result<(), Stop> {
        let (cancel, progress, session) = (CancelToken::from(cancelled.clone()), Progress::default(), self.inner.session());
        let waiting = manner.cursor.then(|| KeptRows::new(cursor::MEMORY, session.store().temporary_space()));
        let status = self.status(manner.more);
        // An earlier statement of the same text may have changed it.
        reply.out().charset = session.result_charset();
        let mut output = Output::new(reply, manner.form, self.ending(), status).with_cursor(waiting);
        let mut stopped = None;
        let source = match work {
            Work::Text(source) | Work::Load(source, ..) => *source,
            Work::Prepared(prepared, _) => prepared.source(),
        };
        let ran = self.inner.run(source.text(), cancelled, &mut || {
            let each = &mut |outcome| output.take(outcome);
            let ran = match work {
                Work::Text(_) => session.run_source(source, &cancel, &progress, each),
                Work::Load(_, _, session) => session.run_source(source, &cancel, &progress, each),
                Work::Prepared(prepared, values) => session.run_prepared(prepared, values, &cancel, &progress, each),
            };
            ran.map_err(|stop| logged(stopped.insert(stop)))
        });
        if let Work::Load(_, file, _) = work {
            output.go_on_behind(file)?;
        }
        if let Some(stop) = stopped {
            return Err(stop);
        }
        ran.map_err(|failure| client_error(&failure))?;
        let (changed, warnings) = (session.changed_rows(), session.warning_count());
        if let Work::Load(..) = work {
            // As programs that load files show it.
            output.text = format!("Records: {changed}  Deleted: 0  Skipped: 0  Warnings: {warnings}");
        } else if let Some((matched, changed)) = session.updated_rows() {
            // Some drivers parse this.
            output.text = format!("Rows matched: {matched}  Changed: {changed}  Warnings: {warnings}");
        }
        self.cursor =
            output.finish((changed, session.insert_id().map_or(0, i64::cast_unsigned)), self.status(manner.more), warnings);
        Ok(())
    }
}

pub(crate) fn is_kill(statement: &MySqlStatement<'_>) -> bool {
    statement.parts[0].token.is("KILL")
}

/// `LOAD DATA [LOW_PRIORITY | CONCURRENT] LOCAL INFILE`.
fn loads_local_file(statement: &MySqlStatement<'_>) -> bool {
    statement.parts.windows(4).any(|words| {
        words[0].token.is("LOAD") && words[1].token.is("DATA") && words[2..].iter().any(|part| part.token.is("LOCAL"))
    })
}
