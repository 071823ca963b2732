//! The successor of [`MySqlError`], which has all error numbers.

use stoa_mysql::internal::ErrorNumber;

use super::MySqlError;

/// An error for a client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ClientError {
    /// What programs know it by.
    pub number: ErrorNumber,
    /// What people read.
    pub message: String,
}

impl From<MySqlError> for ClientError {
    fn from(error: MySqlError) -> ClientError {
        ClientError { number: ErrorNumber::Basic(error.code), message: error.message }
    }
}

impl From<ClientError> for MySqlError {
    fn from(error: ClientError) -> MySqlError {
        MySqlError::new(error.number.basic(), error.message)
    }
}
