//! The database of a session: whose tables have plain names in it.

use std::borrow::Cow;

use stoa_error::Failure;
use stoa_plan::names::{relative, shown, without_tags};
use stoa_sql::{SqlError, Statement};

use super::Session;
use crate::{Error, Result};

impl Session {
    /// The session on the database that USE chose last.
    pub(super) fn here(&self) -> Cow<'_, Session> {
        match &*self.used.lock() {
            None => Cow::Borrowed(self),
            Some(store) => Cow::Owned(Session { store: store.clone(), ..self.clone() }),
        }
    }

    /// The database whose tables have plain names.
    #[must_use]
    pub fn database(&self) -> String {
        self.here().store.database_name().to_owned()
    }

    /// Goes on with another database.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn use_database(&self, name: &str) -> Result<()> {
        if self.here().store.database_name() == name.to_lowercase() {
            return Ok(());
        }
        let store = self.here().store.in_database(name)?;
        *self.used.lock() = Some(store);
        Ok(())
    }

    /// The same session for statements on another database; this one stays on its own.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn on_database(&self, name: &str) -> Result<Session> {
        let store = self.here().store.in_database(name)?;
        Ok(Session { store, used: Default::default(), ..self.clone() })
    }

    /// A statement whose names of tables are those of this session.
    pub(super) fn own_names(&self, mut statement: Statement) -> Statement {
        for name in statement.names_mut() {
            let own = relative(name, self.store.database_name());
            if own.len() < name.len() {
                *name = own.to_owned();
            }
        }
        statement
    }
}

/// A message with the names of tables that people know.
pub(super) fn visible(message: &str) -> String {
    shown(&without_tags(message)).into_owned()
}

/// An error with the names of tables that people know.
pub(super) fn visible_error(error: Error) -> Error {
    let message = error.to_string();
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
