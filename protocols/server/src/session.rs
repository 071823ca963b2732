//! The session of a client: its commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use stoa_engine::internal::KillScope;
use stoa_engine::{ClientConnection, Outcome, Prepared};
use stoa_exec::CancelToken;
use stoa_mysql::{
    Capabilities, Command, Ending, ErrorCode, Form, LastHeader, Parameters, Status, Summary, end, field_list, summary,
};
use stoa_plan::types::Charset;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, MySqlClient, MySqlError, MySqlReply, MySqlSession};
use stoa_sql::{MySqlToken, backquote_identifier};

use crate::cursor::{CURSORS, Cursor};
use crate::parameters::literal;
use crate::phrases::mysql_message;
use crate::results::{Manner, Stop};
use crate::statements::{Work, is_kill};
use crate::{BackendSession, Connections};

/// Prepared statements of a connection, as many as pools of connections keep.
const STATEMENTS: usize = 4096;
/// Bytes of their texts, and of values that came in parts.
const BYTES: usize = 64 << 20;

/// See the module.
pub(crate) struct ClientSession {
    pub inner: Box<dyn BackendSession>,
    pub client: MySqlClient,
    pub multi_statements: bool,
    /// The header of the last point query that was not prepared.
    pub text_header: LastHeader,
    pub connections: Arc<Connections>,
    /// Of the prepared statement that ran last.
    pub cursor: Option<Cursor>,
    pub prepared: BTreeMap<u32, Statement>,
    last_prepared: u32,
    handshake_charset: Charset,
}

/// A prepared statement.
pub(crate) struct Statement {
    text: Vec<u8>,
    /// `None` for KILL, which is read again.
    pub prepared: Option<Prepared>,
    pub parameters: Parameters,
    /// Which parameters have to be integers.
    pub whole: Vec<bool>,
    /// Its rows that wait to be fetched.
    pub cursor: Option<Cursor>,
    pub header: LastHeader,
}

impl ClientSession {
    pub fn new(mut inner: Box<dyn BackendSession>, client: MySqlClient, connections: Arc<Connections>) -> ClientSession {
        let counted = connections.clone();
        let session = inner.session().clone().for_mysql().with_connection(ClientConnection {
            id: client.connection,
            account: format!("{}@{}", client.user, client.from),
            found_rows: client.capabilities.has(Capabilities::FOUND_ROWS),
            status: Box::new(move || counted.status()),
        });
        let store = session.store();
        connections.bind(store.history());
        session.activity().connect(&*store, client.connection, &client.user, client.from);
        *inner.session_mut() = session;
        ClientSession {
            inner,
            multi_statements: client.capabilities.has(Capabilities::MULTI_STATEMENTS),
            client,
            connections,
            cursor: None,
            prepared: BTreeMap::new(),
            last_prepared: 0,
            handshake_charset: Charset::Utf8,
            text_header: LastHeader::default(),
        }
    }

    /// The state of the session; `more`: another result follows.
    pub fn status(&self, more: bool) -> Status {
        Status::default()
            .with(Status::AUTOCOMMIT, self.inner.session().autocommit())
            .with(Status::IN_TRANSACTION, self.inner.session().in_transaction())
            .with(Status::NO_BACKSLASH_ESCAPES, self.inner.session().quoting().plain_backslashes)
            .with(Status::MORE_RESULTS, more)
    }

    /// `character_set_client`.
    pub fn charset(&self) -> Charset {
        self.inner.session().reading().charset
    }

    pub fn ending(&self) -> Ending {
        Ending::of(self.client.capabilities)
    }

    /// Writes that a command or statement without rows is done.
    pub fn done(&self, reply: &mut MySqlReply, more: bool) {
        summary(reply.out(), &Summary::default(), self.status(more));
    }

    pub fn command(&mut self, command: &Command<'_>, reply: &mut MySqlReply, cancelled: &Cancelled) -> Result<(), Stop> {
        if matches!(command, Command::Prepare(_) | Command::FieldList { .. } | Command::InitDb(_)) {
            self.inner.admit(cancelled).map_err(|failure| crate::error_of(&failure))?;
        }
        match *command {
            Command::Query(text) => return self.query(&self.charset().decode(text), reply, cancelled),
            Command::Prepare(text) => return self.prepare(&self.charset().decode(text), reply),
            Command::Execute { statement, cursor, values } => return self.execute(statement, cursor, values, reply, cancelled),
            Command::Fetch { statement, rows } => return self.fetch(statement, rows, reply),
            Command::FieldList { table } => return self.fields(table, reply, cancelled),
            Command::LongData { statement, parameter, bytes } => {
                if let Some(statement) = self.prepared.get_mut(&statement) {
                    statement.parameters.add(parameter, bytes, BYTES)?;
                }
                return Ok(());
            }
            Command::CloseStatement(number) => {
                self.prepared.remove(&number);
                return Ok(());
            }
            Command::Statistics => {
                let line = self.connections.statistics();
                reply.out().packet(|out| out.extend_from_slice(line.as_bytes()));
                return Ok(());
            }
            Command::MultiStatements(on) => {
                self.multi_statements = on;
                end(reply.out(), self.ending(), self.status(false), 0);
                return Ok(());
            }
            Command::Ping => {}
            Command::InitDb(name) => self.inner.session().use_database(name)?,
            Command::Kill(number) => self.kill(number.into(), KillScope::ById, cancelled)?,
            Command::ResetConnection => {
                *self.inner.session_mut() = self.inner.session().reset();
                self.inner.session().use_handshake_charset(self.handshake_charset);
                self.prepared.clear();
            }
            Command::ResetStatement(number) => {
                let statement = self.prepared.get_mut(&number).ok_or_else(|| no_statement(number))?;
                statement.parameters.reset();
                statement.cursor = None;
            }
            Command::Quit | Command::ChangeUser(_) | Command::Unknown(_) => {
                return Err(MySqlError::new(ErrorCode::UnknownCommand, "Unknown command").into());
            }
        }
        self.done(reply, false);
        Ok(())
    }

    /// The columns of a table, as programs complete names with them.
    fn fields(&mut self, table: &str, reply: &mut MySqlReply, cancelled: &Cancelled) -> Result<(), Stop> {
        let sql = format!("SELECT * FROM {} LIMIT 0", backquote_identifier(table));
        let mut columns = None;
        let (cancel, progress) = (CancelToken::from(cancelled.clone()), stoa_exec::Progress::default());
        self.inner.session().run(&sql, &cancel, &progress, &mut |outcome| {
            if let Outcome::Rows { schema, .. } = outcome {
                columns = Some(schema);
            }
            Ok::<(), Stop>(())
        })?;
        if let Some(schema) = columns {
            field_list(reply.out(), &schema, table, self.ending(), self.status(false));
        }
        Ok(())
    }

    fn prepare(&mut self, text: &[u8], reply: &mut MySqlReply) -> Result<(), Stop> {
        let held: usize = self.prepared.values().map(|statement| statement.text.len() + statement.parameters.held()).sum();
        if self.prepared.len() >= STATEMENTS || held + text.len() > BYTES {
            let what = format!("Can't create more than {STATEMENTS} prepared statements or {BYTES} bytes in total: close some");
            return Err(MySqlError::new(ErrorCode::TooManyStatements, what).into());
        }
        let statements = self.read(text)?;
        let [statement] = &statements[..] else {
            return Err(MySqlError::new(ErrorCode::Syntax, "expected exactly one statement to prepare").into());
        };
        let (mut whole, mut in_limit) = (vec![], false);
        for part in &statement.parts {
            match &part.token {
                MySqlToken::Symbol(b'?') => whole.push(in_limit),
                MySqlToken::Symbol(b',') => {}
                token => in_limit = token.is("LIMIT") || token.is("OFFSET"),
            }
        }
        let prepared = if is_kill(statement) {
            None
        } else {
            Some(self.inner.session().prepare_source(self.source(&stoa_sql::MySqlSource::new(statement)))?)
        };
        let count = prepared.as_ref().map_or(0, Prepared::parameters);
        let columns = match &prepared {
            Some(prepared) if prepared.returns_rows() => self.columns(prepared),
            _ => Arc::new(Schema::empty()),
        };
        let many =
            |_| MySqlError::new(ErrorCode::TooManyStatements, "Prepared statement contains too many placeholders (limit 65535)");
        let parameters = u16::try_from(count).map_err(many)?;
        self.last_prepared = self.last_prepared.wrapping_add(1).max(1);
        let header = LastHeader::default();
        let held = Statement { text: text.to_vec(), prepared, parameters: Parameters::new(count), whole, cursor: None, header };
        self.prepared.insert(self.last_prepared, held);
        stoa_mysql::prepared(reply.out(), self.last_prepared, parameters, &columns, self.ending(), self.status(false));
        Ok(())
    }

    /// The columns of a query as far as they are known without values.
    fn columns(&self, prepared: &Prepared) -> SchemaRef {
        let known = self.inner.session().prepared_columns(prepared).ok().flatten();
        known.unwrap_or_else(|| Arc::new(Schema::empty()))
    }

    fn execute(
        &mut self,
        number: u32,
        cursor: bool,
        values: &[u8],
        reply: &mut MySqlReply,
        cancelled: &Cancelled,
    ) -> Result<(), Stop> {
        let mut statement = self.prepared.remove(&number).ok_or_else(|| no_statement(number))?;
        // The one that is open ends.
        (self.cursor, statement.cursor) = (None, None);
        let full = cursor && self.prepared.values().filter(|other| other.cursor.is_some()).count() >= CURSORS;
        let ran = if full {
            let what = format!("too many open cursors (limit {CURSORS}): close some statements");
            Err(MySqlError::new(ErrorCode::TooManyStatements, what).into())
        } else {
            self.execute_prepared(&mut statement, cursor, values, reply, cancelled)
        };
        statement.cursor = self.cursor.take();
        self.prepared.insert(number, statement);
        ran
    }

    /// Sends some of the rows that wait.
    fn fetch(&mut self, number: u32, rows: u32, reply: &mut MySqlReply) -> Result<(), Stop> {
        let status = self.status(false);
        let statement = self.prepared.get_mut(&number).ok_or_else(|| no_statement(number))?;
        let Some(cursor) = &mut statement.cursor else {
            let what = format!("The statement ({number}) has no open cursor.");
            return Err(MySqlError::new(ErrorCode::NoCursor, what).into());
        };
        let last = cursor.fetch(rows, reply)?;
        if last {
            statement.cursor = None;
        }
        end(reply.out(), self.ending(), status.with(Status::CURSOR, !last).with(Status::LAST_ROW, last), 0);
        Ok(())
    }

    fn execute_prepared(
        &mut self,
        statement: &mut Statement,
        cursor: bool,
        values: &[u8],
        reply: &mut MySqlReply,
        cancelled: &Cancelled,
    ) -> Result<(), Stop> {
        let (values, manner) =
            (statement.parameters.read_in(self.charset(), values)?, Manner { form: Form::Binary, more: false, cursor });
        let Some(prepared) = &statement.prepared else {
            let statements = self.read(&statement.text)?;
            return statements.iter().try_for_each(|one| self.statement(one, manner, reply, cancelled));
        };
        let literals = values.into_iter().enumerate().map(|(at, value)| {
            let whole = statement.whole.get(at).is_some_and(|whole| *whole);
            literal(value, whole)
                .map_err(|what| MySqlError::new(ErrorCode::WrongArguments, format!("parameter {}: {what}", at + 1)))
        });
        let literals = literals.collect::<Result<Vec<_>, _>>()?;
        self.work(&Work::Prepared(prepared, &literals), manner, reply, cancelled)
    }
}

fn no_statement(number: u32) -> MySqlError {
    MySqlError::new(ErrorCode::UnknownStatement, format!("Unknown prepared statement handler ({number})"))
}

impl MySqlSession for ClientSession {
    fn greet(&mut self, handshake: &stoa_mysql::Response) {
        self.handshake_charset = handshake.charset;
        self.inner.session().use_handshake_charset(handshake.charset);
    }

    fn run(&mut self, payload: &[u8], reply: &mut MySqlReply, cancelled: &Cancelled) -> stoa_rpc::Result<()> {
        self.inner.session().activity().begin_command(cancelled.clone().into());
        reply.out().charset = self.inner.session().result_charset();
        let command = Command::read(payload);
        let silent = command.as_ref().is_ok_and(Command::is_silent);
        let done = if let Some(why) = self.inner.session().activity().ended() {
            Err(MySqlError::new(ErrorCode::Interrupted, format!("Connection was killed: the session was ended because {why}"))
                .into())
        } else {
            command.map_err(Stop::from).and_then(|command| self.command(&command, reply, cancelled))
        };
        match done {
            Err(Stop::Gone(failure)) => Err(failure),
            Err(Stop::Error(stopped)) if !silent => {
                let message = mysql_message(stopped.number.basic(), &stopped.message, &self.inner.session().database());
                self.inner.session().record_error(stopped.number.on_wire().0, &message);
                stoa_mysql::internal::write_error(reply.out(), stopped.number, &message);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn run_at_once(&mut self, payload: &[u8], reply: &mut MySqlReply) -> bool {
        let is_utf8 = self.charset() == Charset::Utf8 && self.inner.session().result_charset() == Charset::Utf8;
        is_utf8 && !self.is_over() && self.answer_at_once(payload, reply)
    }

    fn is_in_transaction(&self) -> bool {
        self.inner.session().in_transaction()
    }

    fn idle_timeout(&self) -> Option<std::time::Duration> {
        self.inner.session().wait_timeout()
    }

    fn is_over(&self) -> bool {
        self.inner.session().activity().ended().is_some()
    }
}

/// The failure that the backend's log has for an error of a client.
pub(crate) fn logged(stop: &Stop) -> Failure {
    match stop {
        Stop::Error(error) if error.number.basic() == ErrorCode::Interrupted => Failure::cancelled(),
        Stop::Error(error) => Failure::new(FailureKind::User, error.message.clone()),
        Stop::Gone(_) => Failure::cancelled(),
    }
}
