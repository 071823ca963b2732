//! The catalog interface of the binder.

use arrow::array::ArrayRef;
use stoa_functions::Zone;
use stoa_plan::{DataType, Query, Scan, ScanColumn, Value};

use crate::SqlError;
use crate::statement::row_policy::RowFilter;

/// The tables and views that a statement may name. Names are found without regard to case; those of other databases than the session's
/// are [`stoa_plan::names::qualified`].
pub trait Catalog: Send + Sync {
    /// The table of that name.
    fn table(&self, name: &str) -> Option<TableInfo>;
    /// The text of the view of that name.
    fn view(&self, name: &str) -> Option<String>;
    /// Whether the view of that name is a temporary one, which reads with the rights of the session.
    fn is_temporary_view(&self, name: &str) -> bool {
        let _ = name;
        false
    }
    /// The relation of that name that only this session or statement has. It hides a stored one, and reading it needs no privilege.
    fn temporary_relation(&self, name: &str) -> Option<CatalogEntry> {
        self.is_temporary_view(name).then(|| self.view(name)).flatten().map(CatalogEntry::View)
    }
    /// The stored table or view of that name, even if a temporary one hides it.
    fn stored_relation(&self, name: &str) -> Option<CatalogEntry> {
        let view = || self.view(name).filter(|_| !self.is_temporary_view(name)).map(CatalogEntry::View);
        self.table(name).map(CatalogEntry::Table).or_else(view)
    }
    /// As [`Catalog::may_read`], for the result of [`Catalog::stored_relation`].
    ///
    /// # Errors
    /// If the user lacks the privilege.
    fn may_read_stored(&self, name: &str) -> Result<(), SqlError> {
        self.may_read(name)
    }
    /// The stored text of the SQL function with this key. [`Catalog::may_read_stored`] tells whether it may be called.
    #[doc(hidden)]
    fn function(&self, key: &str) -> Option<String> {
        let _ = key;
        None
    }
    /// What is being bound, if that cannot call SQL functions, such as "a materialized view".
    #[doc(hidden)]
    fn refuses_functions(&self) -> Option<&'static str> {
        None
    }
    /// Whether a qualifier in lower case is an alias of the current database, as `public` is in `public.t`.
    fn is_default_schema(&self, qualifier: &str) -> bool {
        let _ = qualifier;
        false
    }
    /// Whether the statement was cancelled. The binder polls this.
    fn is_cancelled(&self) -> bool {
        false
    }
    /// Runs a query of one column of texts, none of them NULL: the columns of the statement depend on them.
    ///
    /// # Errors
    /// Those of the query, or that none can run here.
    fn texts(&self, query: Query) -> Result<Vec<String>, SqlError> {
        drop(query);
        Err(SqlError::new("PIVOT requires an explicit value list here: FOR column IN (1, 2)"))
    }
    /// The names of all tables and views, for suggestions.
    fn names(&self) -> Vec<String>;
    /// Whether the statement runs in a session that can evaluate sequence functions.
    fn has_sequences(&self) -> bool {
        false
    }
    /// Whether the statement may read a table or view that it names itself; what stands behind a view is the view's business.
    ///
    /// # Errors
    /// If it may not.
    fn may_read(&self, name: &str) -> Result<(), SqlError> {
        let _ = name;
        Ok(())
    }
    /// The columns of a stored table that the user may read, in lower case; `None` if it may read the whole table.
    #[doc(hidden)]
    fn readable_columns(&self, _table: &str) -> Option<Vec<String>> {
        None
    }
    /// Whether results spell the columns of a system table as it declares them, also in the MySQL dialect.
    #[doc(hidden)]
    fn has_fixed_names(&self, _table: &str) -> bool {
        false
    }
    /// Whether the user lacks SELECT on a stored table, by its [`TableInfo::name`], or without a name on any.
    #[doc(hidden)]
    fn hides(&self, _table: Option<&str>) -> bool {
        false
    }
    /// The value of `current_role()`.
    #[doc(hidden)]
    fn current_role(&self) -> String {
        "NONE".to_owned()
    }
    /// A table that is made when it is asked for, such as those of `information_schema`. It may have rows that are not `wanted`.
    ///
    /// # Errors
    /// If it cannot be made now.
    fn system_table(&self, name: &str, wanted: &Wanted) -> Result<Option<SystemTable>, SqlError> {
        let _ = (name, wanted);
        Ok(None)
    }
    /// Whether this system table could be streamed if the statement were set up for external tables, as it is for files.
    fn needs_streaming(&self, _name: &str) -> bool {
        false
    }
    /// A system table as an external table. It takes precedence over [`Catalog::system_table`].
    ///
    /// # Errors
    /// If it cannot be opened now.
    fn streamed_table(&self, _name: &str, _wanted: &Wanted) -> Result<Option<TableInfo>, SqlError> {
        Ok(None)
    }
    /// Whether a name is in a database whose tables only [`Catalog::external_table`] knows.
    #[doc(hidden)]
    fn is_external(&self, _name: &str) -> bool {
        false
    }
    /// A table of such a database. Finding it takes a request, so the binder checks the privilege first.
    ///
    /// # Errors
    /// If the request fails.
    #[doc(hidden)]
    fn external_table(&self, _name: &str) -> Result<Option<TableInfo>, SqlError> {
        Ok(None)
    }
    /// The current value of a session variable.
    ///
    /// # Errors
    /// If it does not exist, or there is no session.
    fn variable(&self, variable: &crate::Variable) -> Result<stoa_plan::Literal, SqlError> {
        let _ = variable;
        Err(SqlError::unsupported("a session variable in this context"))
    }
    /// The time that `SET timestamp` has fixed, in microseconds since 1970.
    fn timestamp(&self) -> Option<i64> {
        None
    }
    /// The value of `last_insert_id()`; `None` without a session.
    #[doc(hidden)]
    fn last_insert_id(&self) -> Option<i64> {
        None
    }
    /// Where the binder records parameters, if the statement is compiled for the plan cache.
    #[doc(hidden)]
    fn parameters(&self) -> Option<&crate::parameters::Parameters> {
        None
    }
    /// The session's `native_types` setting.
    fn native_types(&self) -> bool {
        false
    }
    /// Whether the engine itself reads the result, so that it keeps its types regardless of `native_types`.
    fn keeps_result_types(&self) -> bool {
        false
    }
    /// The types under `native_types` of a file or DataFrame, by its [`TableInfo::name`].
    fn native_columns(&self, table: &str) -> Option<NativeColumns> {
        let _ = table;
        None
    }
    /// The positions of the TEXT columns of a file that hold decimals too wide for DECIMAL.
    #[doc(hidden)]
    fn wide_decimals(&self, table: &str) -> Vec<usize> {
        let _ = table;
        vec![]
    }
    /// The declared fractional seconds precision of each column of a table, by its [`TableInfo::name`].
    fn second_digits(&self, table: &str) -> Vec<Option<u8>> {
        let _ = table;
        vec![]
    }
    /// The declared type of each column of a table, by its [`TableInfo::name`], as definitions store it.
    #[doc(hidden)]
    fn declared_types(&self, table: &str) -> Vec<String> {
        let _ = table;
        vec![]
    }
    /// The ordinal of the SERIES TIMESTAMP column of a table, by its [`TableInfo::name`].
    fn series_timestamp(&self, table: &str) -> Option<usize> {
        let _ = table;
        None
    }
    /// The row policies that restrict the session in a table, by its [`TableInfo::name`]; `None` if it sees all rows.
    ///
    /// # Errors
    /// If they cannot be determined.
    #[doc(hidden)]
    fn row_filter(&self, _table: &str) -> Result<Option<RowFilter>, SqlError> {
        Ok(None)
    }
    /// The name of the session's user as its account spells it, whatever the client has sent.
    #[doc(hidden)]
    fn account_name(&self) -> Option<String> {
        self.session().user
    }
    /// User and database of the session, as far as there are several.
    fn session(&self) -> SessionNames {
        SessionNames::default()
    }
}

/// See [`Catalog::native_columns`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeColumns {
    /// The type of each column.
    pub types: Vec<DataType>,
    /// Whether they are inferred from text, which is then the exact form of the values.
    pub inferred: bool,
}

/// A relation that a name in FROM resolves to.
#[derive(Clone, Debug, PartialEq)]
pub enum CatalogEntry {
    /// A table.
    Table(TableInfo),
    /// A view, by its definition.
    View(String),
}

/// The values that a query lets pass, by the name of the column in lower case; what is not here may have any.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Wanted(pub Vec<(String, Vec<Value>)>);

impl Wanted {
    fn of<T>(&self, column: &str, value: impl Fn(&Value) -> Option<T>) -> Option<Vec<T>> {
        let (_, values) = self.0.iter().find(|(name, _)| name.eq_ignore_ascii_case(column))?;
        values.iter().map(value).collect()
    }

    /// The values of a column of texts that are wanted; none: all.
    #[must_use]
    pub fn texts(&self, column: &str) -> Vec<String> {
        let text = |value: &Value| if let Value::Str(text) = value { Some(text.clone()) } else { None };
        self.of(column, text).unwrap_or_default()
    }

    /// The values of a column of numbers that are wanted; `None`: all.
    #[must_use]
    pub fn numbers(&self, column: &str) -> Option<Vec<i64>> {
        self.of(column, |value| if let Value::Int(number) = value { Some(*number) } else { None })
    }
}

/// A table that is made when it is read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SystemTable {
    /// Its columns: names and types. All may hold NULLs.
    pub columns: Vec<(String, DataType)>,
    /// Its rows, with a value of its type for each column.
    pub rows: Vec<Vec<Value>>,
}

/// What a session is about: the names that `current_user` and `database()` give, `None` for NULL, and its time zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionNames {
    /// The user that runs the statement.
    pub user: Option<String>,
    /// The database that its tables are in.
    pub database: Option<String>,
    /// The time zone of its clocks.
    pub zone: Zone,
}

/// A table as the binder sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct TableInfo {
    /// Its name as declared.
    pub name: String,
    /// Its columns, in order.
    pub columns: Vec<TableColumn>,
    /// The columns of its shard key, as ordinals.
    pub shard_key: Vec<u32>,
    /// The columns of its unique keys, as ordinals; only of those that have no NULLs.
    pub unique_keys: Vec<Vec<u32>>,
    /// Whether every leaf has a copy.
    pub reference: bool,
    /// Names its definition, as scans carry it; 0: it never changes.
    pub revision: u64,
}

impl TableInfo {
    /// An unfiltered scan of some columns.
    #[must_use]
    pub fn scan(&self, columns: Vec<ScanColumn>) -> Scan {
        Scan {
            table: self.name.clone(),
            columns,
            filters: vec![],
            filter_columns: vec![],
            runtime_filters: vec![],
            reference: self.reference,
            shard_key: self.shard_key.clone(),
            revision: self.revision,
        }
    }
}

/// A column of a [`TableInfo`].
#[derive(Clone, Debug, PartialEq)]
pub struct TableColumn {
    /// Its name as declared.
    pub name: String,
    /// Its type.
    pub ty: DataType,
    /// Whether it may hold NULLs.
    pub nullable: bool,
    /// Its default, one row of its type; `None`: NULL.
    pub default: Option<ArrayRef>,
    /// The caller computes values in the place of NULLs, of rows that are to be inserted.
    pub filled: bool,
    /// The text of its default, if that is no constant.
    pub expression: Option<String>,
    /// Whether it is JSON that was declared as an array, whose elements are numbered from 1.
    pub array: bool,
    /// Whether its texts are INTERVALs: queries read them as these.
    pub interval: bool,
}

impl TableColumn {
    /// A column without a default.
    #[must_use]
    pub fn plain(name: &str, ty: DataType, nullable: bool) -> TableColumn {
        TableColumn {
            name: name.to_owned(),
            ty,
            nullable,
            default: None,
            filled: false,
            expression: None,
            array: false,
            interval: false,
        }
    }
}
