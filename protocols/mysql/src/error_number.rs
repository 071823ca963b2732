//! The successor of [`ErrorCode`], to which no error can be added.

use crate::ErrorCode;

/// The errors that clients get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorNumber {
    /// One of the first release.
    Basic(ErrorCode),
    /// The user has no privilege on a column.
    ColumnAccessDenied,
    /// The account has reached one of its limits.
    UserLimitReached,
    /// The variable can only be set with SET GLOBAL.
    GlobalVariable,
    /// The function exists already.
    FunctionExists,
    /// The account is locked.
    AccountLocked,
    /// The role is not granted to the user.
    RoleNotGranted,
}

impl ErrorNumber {
    /// Its number and its SQLSTATE.
    #[must_use]
    pub fn on_wire(self) -> (u16, &'static str) {
        match self {
            ErrorNumber::Basic(code) => (code.number(), code.state()),
            ErrorNumber::ColumnAccessDenied => (1143, "42000"),
            ErrorNumber::UserLimitReached => (1226, "42000"),
            ErrorNumber::GlobalVariable => (1229, "HY000"),
            ErrorNumber::FunctionExists => (1304, "42000"),
            ErrorNumber::AccountLocked => (3118, "HY000"),
            ErrorNumber::RoleNotGranted => (3530, "HY000"),
        }
    }

    /// The nearest error of the first release.
    #[must_use]
    pub fn basic(self) -> ErrorCode {
        match self {
            ErrorNumber::Basic(code) => code,
            ErrorNumber::ColumnAccessDenied => ErrorCode::TableAccessDenied,
            ErrorNumber::UserLimitReached => ErrorCode::TooManyConnections,
            ErrorNumber::AccountLocked => ErrorCode::AccessDenied,
            ErrorNumber::GlobalVariable | ErrorNumber::FunctionExists | ErrorNumber::RoleNotGranted => ErrorCode::Unknown,
        }
    }
}
