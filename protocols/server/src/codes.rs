//! Which of MySQL's errors an error of the engine is.

use stoa_error::{Cause, Failure, FailureKind};
use stoa_mysql::ErrorCode;
use stoa_mysql::internal::ErrorNumber;
use stoa_rpc::MySqlError;
use stoa_rpc::internal::ClientError;

/// The error that clients get for a failure.
#[must_use]
pub fn error_of(failure: &Failure) -> MySqlError {
    client_error(failure).into()
}

/// As [`error_of`], with all error numbers.
#[must_use]
pub fn client_error(failure: &Failure) -> ClientError {
    let number = match failure.cause {
        Cause::ColumnDenied => ErrorNumber::ColumnAccessDenied,
        Cause::AccountLocked => ErrorNumber::AccountLocked,
        Cause::UserLimit => ErrorNumber::UserLimitReached,
        Cause::NoRole => ErrorNumber::RoleNotGranted,
        Cause::FunctionExists => ErrorNumber::FunctionExists,
        Cause::GlobalVariable => ErrorNumber::GlobalVariable,
        _ => ErrorNumber::Basic(basic_code(failure)),
    };
    ClientError { number, message: failure.message.clone() }
}

fn basic_code(failure: &Failure) -> ErrorCode {
    match failure.kind {
        FailureKind::User => of_cause(failure.cause).unwrap_or(match failure.place {
            Some(_) => ErrorCode::Syntax,
            None => ErrorCode::Unknown,
        }),
        FailureKind::Denied => ErrorCode::TableAccessDenied,
        FailureKind::DuplicateKey => ErrorCode::DuplicateKey,
        FailureKind::Conflict => ErrorCode::Deadlock,
        FailureKind::Retryable if failure.cause == Cause::RolledBack => ErrorCode::Deadlock,
        FailureKind::Cancelled => ErrorCode::Interrupted,
        FailureKind::Memory => ErrorCode::OutOfMemory,
        FailureKind::Retryable | FailureKind::Altered | FailureKind::Fatal => ErrorCode::Unknown,
    }
}

fn of_cause(cause: Cause) -> Option<ErrorCode> {
    Some(match cause {
        Cause::Other
        | Cause::Defect
        | Cause::NoRole
        | Cause::FunctionExists
        | Cause::GlobalVariable
        | Cause::UnknownOutcome
        | Cause::ColumnDenied
        | Cause::AccountLocked
        | Cause::UserLimit => return None,
        Cause::Syntax => ErrorCode::Syntax,
        Cause::NotSupported => ErrorCode::NotSupported,
        Cause::NoTable => ErrorCode::NoSuchTable,
        Cause::TableExists => ErrorCode::TableExists,
        Cause::IndexExists => ErrorCode::IndexExists,
        Cause::NoIndex => ErrorCode::UnknownIndex,
        Cause::NoColumn => ErrorCode::UnknownColumn,
        Cause::ColumnExists => ErrorCode::ColumnExists,
        Cause::AmbiguousColumn => ErrorCode::AmbiguousColumn,
        Cause::NoDatabase => ErrorCode::UnknownDatabase,
        Cause::DatabaseExists => ErrorCode::DatabaseExists,
        Cause::NoFunction => ErrorCode::UnknownFunction,
        Cause::NotGrouped => ErrorCode::NotGrouped,
        Cause::ValueCount => ErrorCode::ValueCount,
        Cause::ParameterCount | Cause::WrongType => ErrorCode::WrongArguments,
        Cause::SeveralRows => ErrorCode::SeveralRows,
        Cause::NullValue => ErrorCode::NotNull,
        Cause::FailedCheck => ErrorCode::FailedCheck,
        Cause::DivisionByZero => ErrorCode::DivisionByZero,
        Cause::Overflow => ErrorCode::Overflow,
        Cause::OutOfRange => ErrorCode::OutOfRange,
        Cause::TooLong => ErrorCode::TooLong,
        Cause::WrongNumber => ErrorCode::WrongNumber,
        Cause::WrongValue => ErrorCode::WrongDate,
        Cause::NoText => ErrorCode::InvalidCharacters,
        Cause::StatementTimeout => ErrorCode::StatementTimeout,
        Cause::MaxStatementTime => ErrorCode::MaxStatementTime,
        Cause::ReadOnly => ErrorCode::ReadOnlyTransaction,
        Cause::UnknownVariable => ErrorCode::UnknownVariable,
        Cause::UnsafeUpdate => ErrorCode::UnsafeUpdate,
        Cause::TooManyRows => ErrorCode::TooManyRows,
        Cause::ColumnCount => ErrorCode::ColumnCount,
        Cause::WrongLockName => ErrorCode::WrongLockName,
        Cause::NoPrimaryKey => ErrorCode::NoPrimaryKey,
        Cause::ReadOnlyVariable => ErrorCode::ReadOnlyVariable,
        Cause::WrongSetting => ErrorCode::WrongValue,
        Cause::UnknownCharacterSet => ErrorCode::UnknownCharacterSet,
        Cause::UnknownTimeZone => ErrorCode::UnknownTimeZone,
        Cause::RolledBack | Cause::RowLocked | Cause::RowChanged | Cause::Deadlock => ErrorCode::Deadlock,
        Cause::ReadLocked => ErrorCode::ReadLocked,
        Cause::LockTimeout => ErrorCode::LockTimeout,
        Cause::LockNotAvailable => ErrorCode::LockNotAvailable,
        Cause::NoQuery => ErrorCode::UnknownThread,
    })
}
