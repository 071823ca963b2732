//! Replaces internal table names in messages, and the casts by which SQL functions raise errors.

use stoa_error::{Cause, Failure};
use stoa_plan::names::{shown, without_tags};
use stoa_sql::SqlError;
use stoa_sql::internal::function_misfit;

use crate::Error;

/// A message with the names of tables that people know.
pub(crate) fn visible(message: &str) -> String {
    shown(&without_tags(message)).into_owned()
}

/// An error with the names of tables that people know.
pub(crate) fn visible_error(error: Error) -> Error {
    let message = error.to_string();
    if let Some((cause, text)) = function_misfit(&message).filter(|_| error.cause() == Cause::WrongValue) {
        return Error::Known(cause, visible(&text));
    }
    let visible = visible(&message);
    if visible == message {
        return error;
    }
    match error {
        Error::Sql(error) => Error::Sql(SqlError { message: self::visible(&error.message), ..error }),
        Error::Denied(_) => Error::Denied(visible),
        Error::Unknown(_) => Error::Unknown(visible),
        Error::Delivered(inner) => Error::Delivered(Box::new(visible_error(*inner))),
        error => Error::Node(Failure { message: visible, ..error.into_failure() }),
    }
}
