//! `CommandStatementIngest`, decoded for [`stoa_engine::Session::ingest`].

use arrow_flight::sql::{CommandStatementIngest, TableExistsOption, TableNotExistOption};
use stoa_engine::{Error, IfExists, Ingest};
use stoa_exec::CancelToken;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightError, FlightResult, FlightRows};
use stoa_sql::quote_identifier;

use crate::columns::sql_types;
use crate::logins::Login;
use crate::metadata::CATALOG;

impl Login {
    /// Takes the rows; how many they are.
    pub fn ingest(&self, command: &CommandStatementIngest, rows: &mut FlightRows, cancelled: &Cancelled) -> FlightResult<i64> {
        if !["", CATALOG].contains(&command.catalog()) {
            let message = format!("catalog '{}' does not exist: the only catalog is '{CATALOG}'", command.catalog());
            return Err(Failure::new(FailureKind::User, message).into());
        }
        if let Some(option) = command.options.keys().min() {
            return Err(FlightError::Unsupported(format!("the ingest option '{option}' is not supported")));
        }
        let mut session = self.session_for_ingest(command.transaction_id())?;
        if !command.schema().is_empty() {
            session = session.on_database(command.schema()).map_err(Error::into_failure)?;
        }
        let (schema, options) = (rows.columns()?, command.table_definition_options.unwrap_or_default());
        let ingest = Ingest {
            table: command.table.clone(),
            temporary: command.temporary,
            columns: schema
                .fields()
                .iter()
                .map(|field| field.name().clone())
                .zip(session.with_type_quota(|| sql_types(&schema, session.native_types()))?)
                .collect(),
            create: options.if_not_exist() == TableNotExistOption::Create,
            if_exists: match options.if_exists() {
                TableExistsOption::Append => IfExists::Append,
                TableExistsOption::Replace => IfExists::Replace,
                TableExistsOption::Fail | TableExistsOption::Unspecified => IfExists::Fail,
            },
        };
        let mut batches = std::iter::from_fn(|| rows.next_batch().map_err(Error::from).transpose());
        let (mut count, listed) = (0, format!("INSERT INTO {} /* rows of a client */", quote_identifier(&command.table)));
        self.inner.run(&listed, cancelled, &mut || {
            count = session.ingest(&ingest, &mut batches, &CancelToken::from(cancelled.clone())).map_err(Error::into_failure)?;
            Ok(())
        })?;
        Ok(i64::try_from(count).unwrap_or(i64::MAX))
    }
}
