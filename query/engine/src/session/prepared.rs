//! Prepared statements of a session.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use parking_lot::Mutex;
use stoa_exec::{Answer, CancelToken, Progress};
use stoa_plan::{DataType, Field, Literal, Value};
use stoa_sql::{Access, PreparedStatement, Shape, Source, SourceBuf, Statement};

use super::Dispatcher;
use crate::consumer::Out;
use crate::plan_cache::Compiled;
use crate::statements::Queries;
use crate::visible;
use crate::{Error, Outcome, Result, Session};

impl Session {
    /// Runs a query that this session has prepared at once if it reads a few rows of a table and its plan is known, and hands its result to `take`. `None`:
    /// nothing has happened, and [`Session::run_prepared`] runs it. This may be called on a thread that must not wait.
    pub fn look_up<T>(&self, prepared: &Prepared, values: &[Literal], take: impl FnOnce(Answer<'_>) -> T) -> Option<T> {
        self.dispatcher.is_current(prepared.database()).then_some(())?;
        let (shape, mut last) = (prepared.shape(), prepared.last_plan().try_lock()?);
        self.dispatcher.here().queries().found_at_once(shape, &shape.literals_with(values)?, prepared.sql(), &mut last, take)
    }

    /// The same for a text.
    pub fn look_up_text<T>(&self, sql: &str, take: impl FnOnce(Answer<'_>) -> T) -> Option<T> {
        self.look_up_source(Source::of(sql), take)
    }

    /// The same for a text in any dialect.
    pub fn look_up_source<T>(&self, source: Source<'_>, take: impl FnOnce(Answer<'_>) -> T) -> Option<T> {
        let shape = source.shape();
        self.dispatcher.here().queries().found_at_once(
            &shape,
            (!shape.is_unbound()).then(|| shape.literals())?,
            source.written(),
            &mut None,
            take,
        )
    }

    /// Prepares one statement; its parameters are written as `?`.
    ///
    /// # Errors
    /// If the text cannot be parsed, is not one statement, or has parameters but is no query, EXPLAIN, INSERT, UPDATE or DELETE.
    pub fn prepare(&self, sql: &str) -> Result<Prepared> {
        self.prepare_source(Source::of(sql))
    }

    /// As [`Session::prepare`], for a text in any dialect.
    ///
    /// # Errors
    /// As [`Session::prepare`].
    pub fn prepare_source(&self, source: Source<'_>) -> Result<Prepared> {
        self.with_type_quota(|| self.dispatcher.prepare_source(source))
    }

    /// Names and types of the columns that a query will give, whatever the values of its parameters are; `None` if the text is no query.
    ///
    /// # Errors
    /// If the text cannot be parsed, or names what there is not.
    pub fn columns(&self, sql: &str) -> Result<Option<SchemaRef>> {
        self.with_type_quota(|| self.dispatcher.describe(&stoa_sql::prepare(sql)?))
    }

    /// As [`Session::columns`], without parsing the statement again.
    ///
    /// # Errors
    /// If the query cannot be bound.
    pub fn prepared_columns(&self, prepared: &Prepared) -> Result<Option<SchemaRef>> {
        self.with_type_quota(|| self.dispatcher.describe(&prepared.statement))
    }

    /// Runs a prepared statement with a value for each parameter, in their order.
    ///
    /// # Errors
    /// If the values are too many or too few, or as [`Session::run`].
    pub fn run_prepared<E: From<Error>>(
        &self,
        prepared: &Prepared,
        values: &[Literal],
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.dispatcher.request((prepared.sql(), prepared.shape()), (cancel, progress), None, each, |out| {
            self.dispatcher.run_with_values(prepared, values, cancel, progress, out)
        })
    }
}

/// A statement that was parsed and waits for the values of its parameters. It holds on to no table: names are looked up when it runs.
pub struct Prepared {
    source: SourceBuf,
    statement: PreparedStatement,
    shape: Shape,
    /// The database of its unqualified names; `None`: the current one when it runs.
    database: Option<String>,
    access: Access,
    returns_rows: bool,
    hint: Option<std::time::Duration>,
    /// The plan by which it last ran at once, which saves the search among those of all sessions.
    last_plan: Mutex<Option<Arc<Compiled>>>,
}

impl Prepared {
    /// Its text.
    #[must_use]
    pub fn sql(&self) -> &str {
        self.source().written()
    }

    /// Its text and dialect.
    #[must_use]
    pub fn source(&self) -> Source<'_> {
        self.source.as_source()
    }

    /// What it does. For EXECUTE, this describes the statement that had the name when it was prepared.
    #[must_use]
    pub fn access(&self) -> Access {
        self.access
    }

    /// Whether it has a result set.
    #[must_use]
    pub fn returns_rows(&self) -> bool {
        self.returns_rows
    }

    pub(crate) fn with_hint(self, hint: Option<std::time::Duration>) -> Prepared {
        Prepared { hint, ..self }
    }

    pub(crate) fn statement(&self) -> &Statement {
        self.statement.statement()
    }

    pub(crate) fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    fn last_plan(&self) -> &Mutex<Option<Arc<Compiled>>> {
        &self.last_plan
    }

    /// The shape of its text.
    pub(crate) fn shape(&self) -> &Shape {
        &self.shape
    }

    /// How many values it takes.
    #[must_use]
    pub fn parameters(&self) -> usize {
        self.statement.parameters()
    }
}

impl Dispatcher {
    /// As [`Session::prepare`], for a text in any dialect.
    pub(super) fn prepare_source(&self, source: Source<'_>) -> Result<Prepared> {
        let _busy = self.transactions().busy();
        let statement = source.prepare()?;
        let named = self.executed_by(statement.statement());
        let runs = named.as_ref().map_or(statement.statement(), |named| &named.statement);
        Ok(Prepared {
            database: self.pinned_database(statement.statement()),
            access: runs.access(),
            returns_rows: runs.returns_rows(),
            hint: source.max_execution_time(),
            source: source.to_buf(),
            statement,
            shape: source.shape(),
            last_plan: Mutex::default(),
        })
    }

    /// Binds a query without running it. `None` for other statements, and for a query whose CTEs have to run first.
    fn describe(&self, prepared: &PreparedStatement) -> Result<Option<SchemaRef>> {
        let session = self.here();
        if prepared.statement().access() != Access::Read {
            return Ok(None);
        }
        let without = vec![Literal { ty: DataType::Null, value: Value::Null }; prepared.parameters()];
        let statement = session.names().own_names(prepared.bind(&without)?);
        // Describing a statement advances no sequence.
        let statement = statement.with_sequence_values(&mut |_| Ok::<_, Error>(0))?.unwrap_or(statement);
        let bind = || {
            let own = session.queries().scoped(crate::names::Namespace::begin_catalog_tables);
            let files = own.with_file_tables(&statement)?;
            let (queries, statement) = files.as_ref().map_or((&own, &statement), |(queries, statement)| (queries, statement));
            let Statement::Query(query) = statement else { return Ok(None) };
            schema(query, queries).map(Some)
        };
        session.transactions().with_fresh_catalog(bind).map_err(visible::visible_error)
    }

    /// Whether a prepared statement's database is the current one.
    pub(crate) fn is_current(&self, database: Option<&str>) -> bool {
        database.is_none_or(|name| self.used.lock().as_ref().unwrap_or(&self.cx().store).database_name() == name)
    }

    /// The session on a prepared statement's database.
    pub(super) fn in_pinned(&self, database: Option<&str>) -> Result<Cow<'_, Dispatcher>> {
        match database {
            Some(name) if !self.is_current(database) => self.on_database(name).map(Cow::Owned),
            _ => Ok(self.here()),
        }
    }

    pub(super) fn run_with_values(
        &self,
        prepared: &Prepared,
        values: &[Literal],
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let session = self.in_pinned(prepared.database())?;
        let session = session.hinted(prepared.hint);
        let (parsed, sql) = (prepared.statement.parsed(), prepared.source().text());
        if values.is_empty() && prepared.parameters() == 0 {
            let cached = session.run_cached(&prepared.shape, cancel, progress, out);
            return cached
                .unwrap_or_else(|| session.run_parsed(vec![parsed.clone()], (&prepared.shape, sql), cancel, progress, out));
        }
        let shape = prepared.shape.with_values(values);
        if let Some(done) = shape.as_ref().and_then(|shape| session.run_cached(shape, cancel, progress, out)) {
            return done;
        }
        let mut statement = prepared.statement.bind(values)?;
        if let Some(shape) = &shape {
            statement = session.with_shape(statement, shape, sql);
        }
        session.run_one(statement, &parsed.text, cancel, progress, out)
    }
}

/// Columns as results have them.
fn schema(query: &stoa_sql::QueryText, queries: &Queries) -> Result<SchemaRef> {
    let (bound, columns) = queries.bind_described(query)?;
    let field = |field: &Field| field.ty.to_field(&field.name).with_nullable(field.nullable || field.ty == DataType::Null);
    let schema = Arc::new(Schema::new(bound.output.iter().map(field).collect::<Vec<_>>()));
    let schema = queries.client_schema(&schema, &queries.result_metadata(&columns)).into_owned();
    queries.cx().client_export(&schema).schema(schema)
}

#[cfg(test)]
mod tests {

    use arrow::array::AsArray;
    use arrow::datatypes::Int64Type;
    use stoa_columnstore::Options;
    use stoa_exec::Settings;

    use super::*;
    use crate::{Embedded, Store};

    /// The number that a prepared query gives, if any.
    fn number(session: &Session, prepared: &Prepared, values: &[i64]) -> Result<Option<i64>> {
        let values: Vec<Literal> = values.iter().map(|v| Literal { ty: DataType::Int64, value: Value::Int(*v) }).collect();
        let mut found = None;
        session.run_prepared(prepared, &values, &CancelToken::default(), &Progress::default(), &mut |outcome| {
            if let Outcome::Rows { batches, .. } = outcome {
                found = Some(batches[0].column(0).as_primitive::<Int64Type>().value(0));
            }
            Ok::<(), Error>(())
        })?;
        Ok(found)
    }

    #[test]
    fn values_are_bound_each_time_and_plans_without_values_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
        let store: Arc<dyn Store> = Arc::new(store);
        let session = Session::new(store.clone());
        let count = session.prepare("SELECT count(*) FROM t WHERE a > ?").unwrap();
        assert_eq!(count.parameters(), 1);
        // Names are looked up when it runs.
        assert!(number(&session, &count, &[1]).is_err());
        number(&session, &session.prepare("CREATE TABLE t (a BIGINT, b BIGINT)").unwrap(), &[]).unwrap();
        let insert = session.prepare("INSERT INTO t VALUES (?, ? * 10)").unwrap();
        for a in 0..5 {
            assert_eq!(number(&session, &insert, &[a, a]).unwrap(), None);
        }
        assert_eq!(number(&session, &count, &[1]).unwrap(), Some(3));
        assert_eq!(number(&session, &count, &[-1]).unwrap(), Some(5));
        let all = session.prepare("SELECT sum(b) FROM t").unwrap();
        assert_eq!(number(&session, &all, &[]).unwrap(), Some(100));
        let compilations = store.plans().compilations();
        assert_eq!(number(&session, &all, &[]).unwrap(), Some(100));
        // One plan is for all values.
        assert_eq!(number(&session, &session.prepare("SELECT count(*) FROM t WHERE a > 77").unwrap(), &[]).unwrap(), Some(0));
        assert_eq!(store.plans().compilations(), compilations);
        let names = |sql: &str| {
            let columns = session.columns(sql).unwrap();
            columns
                .map(|columns| columns.fields().iter().map(|field| format!("{} {}", field.name(), field.data_type())).collect())
        };
        assert_eq!(names("SELECT a, a > ? AS b FROM t"), Some(vec!["a Int64".to_owned(), "b Boolean".to_owned()]));
        assert_eq!(names("INSERT INTO t VALUES (?, ?)"), None::<Vec<String>>);
        assert!(session.columns("SELECT c FROM t").is_err());
        let wrong = number(&session, &count, &[1, 2]).unwrap_err().to_string();
        assert!(wrong.contains("has 1 parameter, but got 2 values"), "{wrong}");
    }
}
