//! What errors are about, for clients that choose by it: numbers of MySQL's errors, classes of Python's exceptions.

use stoa_schema::common_capnp::failure::Cause as Sent;

/// Declares the causes together with their form in messages, so that none lacks one.
macro_rules! causes {
    ($($(#[$doc:meta])* $cause:ident,)*) => {
        /// What an error is about. It is set where the error is made; its message is for people alone.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub enum Cause {
            /// None of the others, or an error of a node that does not send it.
            #[default]
            Other,
            $($(#[$doc])* $cause,)*
        }

        impl Cause {
            /// All but [`Cause::Other`].
            pub const ALL: &[Cause] = &[$(Cause::$cause),*];
        }

        impl From<Sent> for Cause {
            fn from(sent: Sent) -> Cause {
                match sent {
                    Sent::Other => Cause::Other,
                    $(Sent::$cause => Cause::$cause,)*
                }
            }
        }

        impl From<Cause> for Sent {
            fn from(cause: Cause) -> Sent {
                match cause {
                    Cause::Other => Sent::Other,
                    $(Cause::$cause => Sent::$cause,)*
                }
            }
        }
    };
}

impl Cause {
    /// That of a value, as a text, which its column does not take; `numeric`: the column is one of numbers.
    #[must_use]
    pub fn of_value(value: &str, numeric: bool) -> Cause {
        match numeric {
            false => Cause::WrongValue,
            true if value.trim().parse::<f64>().is_ok() => Cause::OutOfRange,
            true => Cause::WrongNumber,
        }
    }
}

causes! {
    /// The text of a statement cannot be read.
    Syntax,
    /// Stoa does not do this.
    NotSupported,
    /// There is no table or view of this name.
    NoTable,
    /// There is a table or view of this name.
    TableExists,
    /// There is no column of this name.
    NoColumn,
    /// There are two columns of one name.
    ColumnExists,
    /// Several tables have a column of this name.
    AmbiguousColumn,
    /// There is no database of this name.
    NoDatabase,
    /// There is a database of this name.
    DatabaseExists,
    /// There is no function of this name.
    NoFunction,
    /// A column that is neither grouped by nor aggregated.
    NotGrouped,
    /// As many values as columns are needed.
    ValueCount,
    /// As many values as parameters are needed.
    ParameterCount,
    /// A subquery that is used as a value has several rows.
    SeveralRows,
    /// NULL in a column that takes none.
    NullValue,
    /// A row for which a CHECK is false.
    FailedCheck,
    /// Division by zero.
    DivisionByZero,
    /// A result beyond the range of its type.
    Overflow,
    /// A value beyond the range of its column.
    OutOfRange,
    /// A text longer than its column.
    TooLong,
    /// A text that is no number.
    WrongNumber,
    /// A value that has not the form of its type.
    WrongValue,
    /// Bytes that are no text.
    NoText,
    /// No statement runs that has this number.
    NoQuery,
    /// A defect of Stoa.
    Defect,
    /// A value of a type that an operator or a function does not take.
    WrongType,
    /// A write in a read-only session or transaction.
    ReadOnly,
    /// A system variable that does not exist.
    UnknownVariable,
    /// A system variable that cannot be set.
    ReadOnlyVariable,
    /// An invalid value for a system variable.
    WrongSetting,
    /// An unsupported character set.
    UnknownCharacterSet,
    /// A time zone that does not exist.
    UnknownTimeZone,
    /// The statement exceeded its time limit.
    StatementTimeout,
    /// The same, where the limit is MariaDB's `max_statement_time`.
    MaxStatementTime,
    /// An index or key of this name already exists.
    IndexExists,
    /// The index or key does not exist.
    NoIndex,
    /// A node failure rolled the transaction back.
    RolledBack,
    /// Another transaction holds a lock that the statement needs.
    RowLocked,
    /// A row that the statement locks was changed after its snapshot.
    RowChanged,
    /// A statement with NOWAIT found a locked row.
    LockNotAvailable,
    /// A lock wait timed out.
    LockTimeout,
    /// The transaction is the victim of a deadlock.
    Deadlock,
    /// The session writes to a table that it has locked for reading.
    ReadLocked,
    /// `sql_safe_updates` forbids the statement.
    UnsafeUpdate,
    /// `sql_require_primary_key` forbids the table.
    NoPrimaryKey,
    /// SELECT ... INTO found several rows.
    TooManyRows,
    /// INTO has more or fewer variables than columns.
    ColumnCount,
    /// The name of a lock is empty or too long.
    WrongLockName,
    /// The user lacks a privilege on a column.
    ColumnDenied,
    /// The account cannot log in.
    AccountLocked,
    /// The user has the maximum number of connections.
    UserLimit,
    /// The role does not exist or is not granted.
    NoRole,
    /// A function of this name already exists.
    FunctionExists,
    /// A system variable that only SET GLOBAL can change.
    GlobalVariable,
    /// The statement may have taken effect.
    UnknownOutcome,
}
