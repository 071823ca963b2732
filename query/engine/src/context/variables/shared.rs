//! The variables that all copies of a session share.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use stoa_plan::{DataType, Literal, Value, optimizer};
use stoa_sql::{Reading, Zone};

use super::{Effective, Variables};
use crate::{Result, SessionDefaults};

/// See the module. The lock is never held while a statement runs.
#[derive(Clone)]
pub(crate) struct SessionVariables(Arc<Mutex<Variables>>);

impl SessionVariables {
    pub fn new(defaults: SessionDefaults) -> SessionVariables {
        SessionVariables(Arc::new(Mutex::new(Variables::with_defaults(defaults))))
    }

    pub fn lock(&self) -> MutexGuard<'_, Variables> {
        self.0.lock()
    }

    pub fn effective(&self) -> Effective {
        self.lock().effective
    }

    /// NULL if it is not set.
    pub fn user(&self, name: &str) -> Literal {
        self.lock().user(name).cloned().unwrap_or(Literal { ty: DataType::Null, value: Value::Null })
    }

    /// How long a statement waits for one lock.
    pub(crate) fn lock_timeout(&self) -> Duration {
        self.effective().lock_timeout
    }

    pub(crate) fn optimizer_options(&self) -> optimizer::Options {
        self.effective().optimizer
    }

    pub(crate) fn requires_primary_key(&self) -> bool {
        self.effective().requires_primary_key
    }

    /// Chooses the time zone of the session: a name such as `Europe/Berlin`, an offset such as `+02:00`, or `SYSTEM`, which is UTC.
    pub(crate) fn set_time_zone(&self, name: &str) -> Result<()> {
        self.lock().set("time_zone", Some(name)).map(drop)
    }

    /// Whether results and files have native lists, structs, maps, UUIDs and zoned timestamps: the `native_types` variable.
    pub(crate) fn native_types(&self) -> bool {
        self.effective().native_types
    }

    pub(crate) fn zone(&self) -> Zone {
        self.effective().zone
    }

    /// How a MySQL client's statements are read.
    pub(crate) fn reading(&self) -> Reading {
        let effective = &self.effective();
        Reading { quoting: effective.quoting, version: effective.version, charset: effective.client_charset }
    }

    /// The time that `SET timestamp` has fixed, in microseconds since 1970.
    pub(crate) fn timestamp(&self) -> Option<i64> {
        self.effective().timestamp
    }
}
