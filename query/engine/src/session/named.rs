//! PREPARE, EXECUTE and DEALLOCATE: prepared statements that SQL refers to by name.

use std::sync::Arc;

use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::{DataType, Literal, Value};
use stoa_sql::{Access, OfSession, Parameter, QueryText, Source, SourceBuf, Statement};

use super::Dispatcher;
use super::prepared::Prepared;
use crate::consumer::Out;
use crate::stored_values::sql_type_name;
use crate::{Error, Result};

/// A statement of PREPARE.
pub(crate) struct NamedStatement {
    source: SourceBuf,
    pub statement: Statement,
    /// `None` for DDL and COPY with parameters, which take constants only.
    pub prepared: Option<Prepared>,
    /// For each parameter in the text, the index of its argument.
    arguments: Vec<usize>,
    database: Option<String>,
}

fn missing(name: &str) -> Error {
    Error::Invalid(format!("prepared statement '{name}' does not exist"))
}

fn not_preparable() -> Error {
    Error::Invalid("PREPARE requires a single statement on tables or variables".into())
}

/// Whether a value has the same type as a parameter, which is typed like a literal.
fn keeps_type(value: &Literal) -> bool {
    use DataType::{Binary, Bool, Date, Decimal, Float64, Int64, Interval, Null, Time, Utf8};
    match value.value {
        Value::Null => value.ty == Null,
        _ => matches!(value.ty, Bool | Int64 | Float64 | Decimal { scale: 1.., .. } | Utf8 | Binary | Date | Time | Interval),
    }
}

impl Dispatcher {
    pub(super) fn prepare_named(&self, name: &str, written: Source<'_>) -> Result<String> {
        let (positional, parameters) = stoa_sql::parameters(written.text())?;
        let source = Source::new(&positional, written.dialect());
        let prepared = self.prepare_source(source).ok().map(|prepared| prepared.with_hint(written.max_execution_time()));
        let statement = match &prepared {
            Some(prepared) => prepared.statement().clone(),
            None => <[_; 1]>::try_from(source.parse()?).map(|[one]| one.statement).map_err(|_| not_preparable())?,
        };
        // These could run themselves without end.
        if let Statement::Session(OfSession::Execute { .. } | OfSession::Scoped { .. }) = statement {
            return Err(not_preparable());
        }
        let mut next = 0..;
        let arguments = parameters.into_iter().map(|parameter| match parameter {
            Parameter::Next => next.next(),
            Parameter::Number(number) => number.checked_sub(1),
            Parameter::Name(_) => None,
        });
        let arguments =
            arguments.collect::<Option<_>>().ok_or_else(|| Error::Invalid("parameters must be written as $1 or ?".into()))?;
        let database = self.pinned_database(&statement);
        let named = NamedStatement { source: written.to_buf(), statement, prepared, arguments, database };
        self.prepared.lock().insert(name.to_owned(), Arc::new(named));
        Ok(format!("{name} prepared"))
    }

    /// `PREPARE name FROM string`. A MySQL client's string has MySQL's quotes and comments.
    pub(super) fn prepare_from(&self, name: &str, query: &QueryText, cancel: &CancelToken) -> Result<String> {
        let Value::Str(text) = self.evaluate(query, cancel)?.swap_remove(0).value else {
            return Err(Error::Known(Cause::Syntax, "PREPARE ... FROM requires a string".into()));
        };
        if self.cx().client.mysql {
            let statements = stoa_sql::read_mysql(text.as_bytes(), self.cx().variables.reading())?;
            let [statement] = &statements[..] else { return Err(not_preparable()) };
            let source = stoa_sql::MySqlSource::new(statement);
            return self.prepare_named(name, source.in_dialect(query.dialect()));
        }
        self.prepare_named(name, Source::new(&text, query.dialect()))
    }

    /// The statement that an EXECUTE runs.
    pub(super) fn executed_by(&self, statement: &Statement) -> Option<Arc<NamedStatement>> {
        let Statement::Session(OfSession::Execute { name, .. }) = statement else { return None };
        self.prepared.lock().get(name).cloned()
    }

    /// Evaluates each argument once and binds it as a value.
    pub(super) fn execute_named(
        &self,
        name: &str,
        (written, arguments): (&[String], Option<&QueryText>),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let named = self.prepared.lock().get(name).cloned().ok_or_else(|| missing(name))?;
        if crate::has_password(named.source.as_source().text()) {
            self.cx().activity.secrets.increment();
        }
        let values = arguments.map_or(Ok(vec![]), |arguments| self.evaluate(arguments, cancel))?;
        let takes = named.arguments.iter().max().map_or(0, |last| last + 1);
        if takes != values.len() {
            let message = format!("the prepared statement takes {takes} values, but got {}", values.len());
            return Err(Error::Known(Cause::ParameterCount, message));
        }
        if let Some(prepared) = named.prepared.as_ref().filter(|_| values.iter().all(keeps_type)) {
            let values: Vec<Literal> = named.arguments.iter().map(|at| values[*at].clone()).collect();
            return self.run_with_values(prepared, &values, cancel, progress, out);
        }
        let constants = values.iter().zip(written).map(|(value, written)| match value.ty {
            _ if keeps_type(value) => Ok(stoa_sql::constant_sql(value)?),
            // A value does not distinguish an array from JSON, or TIMESTAMPTZ from TIMESTAMP; the expression as written does.
            DataType::Json | DataType::Timestamp => Ok(written.clone()),
            ty => Ok(format!("CAST({} AS {})", stoa_sql::constant_sql(value)?, sql_type_name(ty))),
        });
        let source = named.source.as_source();
        let text = stoa_sql::with_arguments(source.text(), &constants.collect::<Result<Vec<_>>>()?)?;
        self.in_pinned(named.database.as_deref())?.run_script(Source::new(&text, source.dialect()), cancel, progress, out)
    }

    pub(super) fn deallocate(&self, name: Option<&str>) -> Result<String> {
        let prepared = &mut self.prepared.lock();
        let Some(name) = name else {
            prepared.clear();
            return Ok("all prepared statements deallocated".to_owned());
        };
        prepared.remove(name).map(|_| format!("{name} deallocated")).ok_or_else(|| missing(name))
    }

    /// The database that a statement keeps once it is prepared. In MySQL, a later USE does not change its tables.
    pub(super) fn pinned_database(&self, statement: &Statement) -> Option<String> {
        (self.cx().client.mysql && !matches!(statement.access(), Access::Session | Access::Transaction)).then(|| self.database())
    }
}
