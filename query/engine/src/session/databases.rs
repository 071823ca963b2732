//! The current database of a session.

use std::borrow::Cow;
use std::sync::Arc;

use super::Dispatcher;
use crate::{Result, Store};

impl Dispatcher {
    /// The session on the database that USE chose last.
    pub(super) fn here(&self) -> Cow<'_, Dispatcher> {
        match &*self.used.lock() {
            Some(store) if !Arc::ptr_eq(store, &self.cx().store) => {
                Cow::Owned(self.scoped(|names| names.cx.store = store.clone()))
            }
            _ => Cow::Borrowed(self),
        }
    }

    /// The store of [`Dispatcher::here`].
    pub(super) fn current_store(&self) -> Arc<dyn Store> {
        self.used.lock().as_ref().unwrap_or(&self.cx().store).clone()
    }

    /// The database whose tables have plain names.
    pub(crate) fn database(&self) -> String {
        self.current_store().database_name().to_owned()
    }

    /// Goes on with another database.
    pub(crate) fn use_database(&self, name: &str) -> Result<()> {
        if self.current_store().database_name() == name.to_lowercase() {
            return Ok(());
        }
        let store = self.current_store().in_database(name)?;
        self.cx().activity.set_database(store.database_name());
        *self.used.lock() = Some(store);
        Ok(())
    }

    /// The same session for statements on another database; this one stays on its own.
    pub(super) fn on_database(&self, name: &str) -> Result<Dispatcher> {
        let store = self.current_store().in_database(name)?;
        Ok(Dispatcher { used: Default::default(), ..self.scoped(|names| names.cx.store = store) })
    }
}
