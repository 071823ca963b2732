//! Numbers of errors and their SQLSTATEs, by which programs distinguish them.

/// The errors that clients get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum ErrorCode {
    /// The database is there already.
    DatabaseExists = 1007,
    /// DROP DATABASE of one that is not there.
    DropDatabase = 1008,
    /// No memory for the query.
    OutOfMemory = 1037,
    /// More connections than the limit.
    TooManyConnections = 1040,
    /// The user has no privilege on the database.
    DatabaseAccessDenied = 1044,
    /// Another user or password.
    AccessDenied = 1045,
    /// A statement needs a database and none is chosen.
    NoDatabase = 1046,
    /// The command is none that is known.
    UnknownCommand = 1047,
    /// NULL in a column that takes none.
    NotNull = 1048,
    /// There is no such database.
    UnknownDatabase = 1049,
    /// The table is there already.
    TableExists = 1050,
    /// DROP of a table that is not there.
    UnknownTable = 1051,
    /// A column name that several tables have.
    AmbiguousColumn = 1052,
    /// The server shuts down.
    Shutdown = 1053,
    /// There is no such column.
    UnknownColumn = 1054,
    /// A column that is neither grouped by nor aggregated.
    NotGrouped = 1055,
    /// Two columns of one name.
    ColumnExists = 1060,
    /// The table has another index of this name.
    IndexExists = 1061,
    /// A unique key that is there already.
    DuplicateKey = 1062,
    /// The text cannot be parsed.
    Syntax = 1064,
    /// An empty text.
    EmptyQuery = 1065,
    /// The index to drop does not exist.
    UnknownIndex = 1091,
    /// KILL of a connection that there is not.
    UnknownThread = 1094,
    /// KILL of another user's connection.
    KillDenied = 1095,
    /// No other code fits.
    Unknown = 1105,
    /// Texts are in another character set.
    UnknownCharacterSet = 1115,
    /// As many columns as values are needed.
    ValueCount = 1136,
    /// The user has no privilege on the table.
    TableAccessDenied = 1142,
    /// There is no such table.
    NoSuchTable = 1146,
    /// The client does not allow the command.
    NotAllowed = 1148,
    /// A payload above the limit.
    PacketTooLarge = 1153,
    /// A packet without its predecessor.
    PacketsOutOfOrder = 1156,
    /// There is no such variable.
    UnknownVariable = 1193,
    /// Another transaction came first.
    Deadlock = 1213,
    /// A lock wait timed out.
    LockTimeout = 1205,
    /// The session has locked the table for reading.
    ReadLocked = 1099,
    /// A statement with NOWAIT found a locked row.
    LockNotAvailable = 3572,
    /// The user lacks a privilege.
    PrivilegeDenied = 1227,
    /// A variable does not take the value.
    WrongValue = 1231,
    /// There is no such time zone.
    UnknownTimeZone = 1298,
    /// The variable cannot be set.
    ReadOnlyVariable = 1238,
    /// `sql_safe_updates` forbids the statement.
    UnsafeUpdate = 1175,
    /// `sql_require_primary_key` forbids the table.
    NoPrimaryKey = 3750,
    /// What is not supported.
    NotSupported = 1235,
    /// More or fewer values than parameters.
    WrongArguments = 1210,
    /// A subquery that is used as a value has several rows.
    SeveralRows = 1242,
    /// SELECT ... INTO found several rows.
    TooManyRows = 1172,
    /// INTO has more or fewer variables than columns.
    ColumnCount = 1222,
    /// The name of a lock is empty or too long.
    WrongLockName = 3057,
    /// There is no such prepared statement.
    UnknownStatement = 1243,
    /// The client cannot log in as the user has to.
    OldClient = 1251,
    /// A number beyond its column.
    OutOfRange = 1264,
    /// A value of the wrong form.
    WrongDate = 1292,
    /// A text that is not in its character set.
    InvalidCharacters = 1300,
    /// The query was killed.
    Interrupted = 1317,
    /// The statement exceeded `max_statement_time`, as in MariaDB.
    MaxStatementTime = 1969,
    /// The statement exceeded another time limit.
    StatementTimeout = 3024,
    /// Division by zero.
    DivisionByZero = 1365,
    /// A text that is no number.
    WrongNumber = 1366,
    /// A text longer than its column.
    TooLong = 1406,
    /// There is no such function.
    UnknownFunction = 1305,
    /// FETCH of a statement without open rows.
    NoCursor = 1421,
    /// More prepared statements than the limit.
    TooManyStatements = 1461,
    /// A result beyond the range of its type.
    Overflow = 1690,
    /// A change in a transaction that only reads.
    ReadOnlyTransaction = 1792,
    /// A packet that cannot be read.
    MalformedPacket = 1835,
    /// The connection has to be encrypted.
    InsecureTransport = 3159,
    /// A row for which a CHECK is false.
    FailedCheck = 3819,
}

impl ErrorCode {
    /// Its number.
    #[must_use]
    pub fn number(self) -> u16 {
        self as u16
    }

    /// Its SQLSTATE.
    #[must_use]
    pub fn state(self) -> &'static str {
        use ErrorCode::*;
        match self {
            TooManyConnections => "08004",
            UnknownCommand | Shutdown | PacketTooLarge | PacketsOutOfOrder => "08S01",
            SeveralRows | ColumnCount => "21000",
            ValueCount => "21S01",
            TooLong => "22001",
            OutOfRange | Overflow => "22003",
            WrongDate => "22007",
            DivisionByZero => "22012",
            NotNull | DuplicateKey | AmbiguousColumn => "23000",
            AccessDenied => "28000",
            NoDatabase => "3D000",
            Deadlock => "40001",
            TableExists => "42S01",
            UnknownTable | NoSuchTable => "42S02",
            ColumnExists => "42S21",
            UnknownColumn => "42S22",
            DatabaseAccessDenied | UnknownDatabase | NotAllowed | NotGrouped | Syntax | EmptyQuery | TableAccessDenied
            | PrivilegeDenied | WrongValue | NotSupported | UnknownFunction | UnknownCharacterSet | TooManyStatements
            | IndexExists | UnknownIndex | TooManyRows | WrongLockName => "42000",
            OldClient => "08004",
            Interrupted | MaxStatementTime => "70100",
            ReadOnlyTransaction => "25006",
            OutOfMemory => "HY001",
            StatementTimeout | DatabaseExists | UnknownTimeZone | DropDatabase | UnknownThread | KillDenied | Unknown
            | UnknownVariable | ReadOnlyVariable | UnsafeUpdate | NoPrimaryKey | UnknownStatement | WrongArguments
            | InsecureTransport | InvalidCharacters | WrongNumber | NoCursor | MalformedPacket | FailedCheck | LockTimeout
            | LockNotAvailable | ReadLocked => "HY000",
        }
    }
}
