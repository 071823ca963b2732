//! The calls of a session: which command each message is.

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow_flight::sql::{Any, Command, CommandStatementQuery, DoPutUpdateResult, ProstMessageExt as _, TicketStatementQuery};
use arrow_flight::{FlightEndpoint, FlightInfo, Ticket};
use prost::Message as _;
use stoa_engine::Error;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightError, FlightReply, FlightResult, FlightRows, FlightSession};
use stoa_sql::Access;

use crate::columns::client_schema;
use crate::logins::Login;
use crate::statements::{Work, internal};

/// Bytes of a ticket before its query: a number of its own, by which it can be cancelled.
const NUMBER: usize = 16;

fn read(bytes: &[u8]) -> FlightResult<Command> {
    let wrong = |why: String| Failure::new(FailureKind::User, format!("invalid Flight SQL command: {why}"));
    let any = Any::decode(bytes).map_err(|error| wrong(error.to_string()))?;
    Ok(Command::try_from(any).map_err(|error| wrong(error.to_string()))?)
}

fn unsupported<T>(command: &Command) -> FlightResult<T> {
    let name = command.type_url().rsplit('.').next().unwrap_or_default();
    Err(FlightError::Unsupported(format!("{name} is not supported")))
}

/// The response that a ticket fetches the rows. Without an address of its own it is used where the client is connected.
fn fetched_by(ticket: Vec<u8>) -> FlightInfo {
    FlightInfo::new().with_endpoint(FlightEndpoint::new().with_ticket(Ticket::new(ticket)))
}

fn ticket_of(handle: Vec<u8>) -> Vec<u8> {
    TicketStatementQuery { statement_handle: handle.into() }.as_any().encode_to_vec()
}

fn expired() -> Failure {
    Failure::new(FailureKind::User, "this ticket is invalid, or its result was already fetched or has expired")
}

impl Login {
    /// Parses a text for the session of a transaction.
    pub fn work(&self, sql: &str, transaction: &[u8]) -> FlightResult<Work> {
        Ok(Work::new(self.session_of(transaction)?, sql).map_err(Error::into_failure)?)
    }

    /// A query gets `ticket`, which runs it. Any other statement runs now.
    fn begin_work(&self, work: &Work, ticket: Vec<u8>, cancelled: &Cancelled) -> FlightResult<FlightInfo> {
        if work.is_deferred() {
            return Ok(fetched_by(ticket));
        }
        // Some administrative commands report what they did as rows.
        let wants_rows = work.returns_rows || work.access == Some(Access::Admin);
        let (affected, result) = self.complete(work, wants_rows, cancelled)?;
        if !work.returns_rows && !result.has_columns() {
            return Ok(FlightInfo::new().with_total_records(affected).try_with_schema(&Schema::empty()).map_err(internal)?);
        }
        let handle = rand::random::<[u8; NUMBER]>().to_vec();
        self.stored.lock().insert(handle.clone(), result);
        Ok(fetched_by(ticket_of(handle)))
    }

    /// The rows of a command about the server and its tables; `None`: it is another one.
    fn about(&self, command: &Command, cancelled: &Cancelled) -> FlightResult<Option<RecordBatch>> {
        Ok(Some(match command {
            Command::CommandGetSqlInfo(command) => crate::server_info::infos(command.clone())?,
            Command::CommandGetXdbcTypeInfo(command) => crate::server_info::types(*command)?,
            Command::CommandGetCatalogs(command) => self.catalogs(*command)?,
            Command::CommandGetDbSchemas(command) => self.databases(command.clone(), cancelled)?,
            Command::CommandGetTables(command) => self.tables(command, cancelled)?,
            Command::CommandGetTableTypes(command) => self.table_types(*command)?,
            Command::CommandGetPrimaryKeys(command) => self.primary_keys(command, cancelled)?,
            Command::CommandGetExportedKeys(of) => {
                self.foreign_keys(Some((of.db_schema.as_deref(), &*of.table)), None, cancelled)?
            }
            Command::CommandGetImportedKeys(of) => {
                self.foreign_keys(None, Some((of.db_schema.as_deref(), &*of.table)), cancelled)?
            }
            Command::CommandGetCrossReference(of) => {
                let (parent, child) = ((of.pk_db_schema.as_deref(), &*of.pk_table), (of.fk_db_schema.as_deref(), &*of.fk_table));
                self.foreign_keys(Some(parent), Some(child), cancelled)?
            }
            _ => return Ok(None),
        }))
    }
}

impl FlightSession for Login {
    fn info(&self, command: &[u8], cancelled: &Cancelled) -> FlightResult<FlightInfo> {
        match read(command)? {
            Command::CommandStatementQuery(query) => {
                let number = rand::random::<[u8; NUMBER]>();
                let handle = [&number[..], &query.encode_to_vec()].concat();
                self.begin_work(&self.work(&query.query, query.transaction_id())?, ticket_of(handle), cancelled)
            }
            Command::CommandPreparedStatementQuery(query) => {
                self.begin_work(&self.prepared(&query.prepared_statement_handle)?, command.to_vec(), cancelled)
            }
            Command::CommandGetSqlInfo(_)
            | Command::CommandGetXdbcTypeInfo(_)
            | Command::CommandGetCatalogs(_)
            | Command::CommandGetDbSchemas(_)
            | Command::CommandGetTables(_)
            | Command::CommandGetTableTypes(_)
            | Command::CommandGetPrimaryKeys(_)
            | Command::CommandGetExportedKeys(_)
            | Command::CommandGetImportedKeys(_)
            | Command::CommandGetCrossReference(_) => Ok(fetched_by(command.to_vec())),
            other => unsupported(&other),
        }
    }

    fn columns(&self, command: &[u8], cancelled: &Cancelled) -> FlightResult<SchemaRef> {
        let command = read(command)?;
        if let Some(rows) = self.about(&command, cancelled)? {
            return Ok(rows.schema());
        }
        let work = match &command {
            Command::CommandStatementQuery(query) => self.work(&query.query, query.transaction_id())?,
            Command::CommandPreparedStatementQuery(query) => self.prepared(&query.prepared_statement_handle)?,
            other => return unsupported(other),
        };
        self.inner.admit(cancelled)?;
        let columns = work.session.columns(&work.sql).map_err(Error::into_failure)?;
        Ok(client_schema(&columns.unwrap_or_else(|| Schema::empty().into())))
    }

    fn get(&self, ticket: &[u8], reply: &mut FlightReply, cancelled: &Cancelled) -> FlightResult<()> {
        let _running = self.runs(ticket, cancelled);
        let command = read(ticket)?;
        if let Some(rows) = self.about(&command, cancelled)? {
            reply.columns(&rows.schema())?;
            return Ok(reply.rows(&rows)?);
        }
        let work = match &command {
            Command::TicketStatementQuery(ticket) if ticket.statement_handle.len() == NUMBER => {
                let result = self.stored.lock().fetch(&ticket.statement_handle).ok_or_else(expired)?;
                return Ok(result.send(reply)?);
            }
            Command::TicketStatementQuery(ticket) => {
                let query = ticket.statement_handle.get(NUMBER..).and_then(|query| CommandStatementQuery::decode(query).ok());
                let query = query.ok_or_else(expired)?;
                self.work(&query.query, query.transaction_id())?
            }
            Command::CommandPreparedStatementQuery(query) => self.prepared(&query.prepared_statement_handle)?,
            other => return unsupported(other),
        };
        if work.is_deferred() { self.send(&work, reply, cancelled) } else { Err(expired().into()) }
    }

    fn put(&self, command: &[u8], rows: &mut FlightRows, cancelled: &Cancelled) -> FlightResult<Vec<u8>> {
        let changed = match read(command)? {
            Command::CommandStatementUpdate(update) => {
                self.complete(&self.work(&update.query, update.transaction_id())?, false, cancelled)?.0
            }
            Command::CommandPreparedStatementUpdate(update) => self.update(&update.prepared_statement_handle, rows, cancelled)?,
            Command::CommandPreparedStatementQuery(query) => return self.bind(&query.prepared_statement_handle, rows),
            Command::CommandStatementIngest(ingest) => self.ingest(&ingest, rows, cancelled)?,
            other => return unsupported(&other),
        };
        Ok(DoPutUpdateResult { record_count: changed }.encode_to_vec())
    }

    fn act(&self, action: &str, body: &[u8], cancelled: &Cancelled) -> FlightResult<Option<Vec<u8>>> {
        self.action(action, body, cancelled)
    }
}
