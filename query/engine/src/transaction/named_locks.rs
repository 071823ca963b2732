//! `GET_LOCK` and its relatives. A session holds a named lock until it releases it or ends, whatever its transactions do.

use std::time::Duration;

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::Value;
use stoa_plan::functions::{Function, OperatorFunction};

use super::lock_tables::Locks;
use crate::sessions::report::Lock;
use crate::table_locks::NameLease;
use crate::{Error, Result};

/// MySQL's limit, in characters.
const MAX_NAME: usize = 64;

/// On a cluster, each lock has a thread that renews it.
const MAX_LOCKS: usize = 256;

impl Locks<'_> {
    pub(crate) fn lock_function(&self, function: Function, arguments: &[Value], cancel: &CancelToken) -> Result<Option<i64>> {
        self.names.cx().activity.check()?;
        let name = match arguments.first() {
            None => return Ok(Some(self.release_named_locks())),
            Some(Value::Str(name)) if (1..=MAX_NAME).contains(&name.chars().count()) => name.to_lowercase(),
            Some(_) => {
                return Err(Error::Known(Cause::WrongLockName, format!("a lock name must have 1 to {MAX_NAME} characters")));
            }
        };
        let holder = self.names.store().table_locks().names.holder(&name);
        Ok(match function {
            Function::Operator(OperatorFunction::GetLock) => {
                let seconds = if let Some(Value::Float(seconds)) = arguments.get(1) { *seconds } else { 0.0 };
                // A negative timeout is infinite.
                let timeout = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
                Some(self.take_named_lock(name, timeout, cancel)?.into())
            }
            Function::Operator(OperatorFunction::ReleaseLock) => self.release_named_lock(name).then_some(1).or(holder.map(|_| 0)),
            Function::Operator(OperatorFunction::IsFreeLock) => Some(holder.is_none().into()),
            _ => holder.map(i64::from),
        })
    }

    fn take_named_lock(&self, name: String, timeout: Duration, cancel: &CancelToken) -> Result<bool> {
        if let Some((_, count)) = self.held.lock().named_locks.get_mut(&name) {
            *count += 1;
            return Ok(true);
        }
        if self.held.lock().named_locks.len() >= MAX_LOCKS {
            return Err(Error::Invalid(format!("a session can hold at most {MAX_LOCKS} named locks")));
        }
        let cx = self.names.cx();
        let connection = cx.client.connection.as_ref().map(|connection| connection.id).or(cx.activity.id()).unwrap_or(0);
        let acquire = || NameLease::acquire(&cx.store, &cx.activity, &name, connection, timeout, cancel);
        let Some(lease) = cx.waiter().for_locks([Lock::named(&name)], acquire)? else {
            return Ok(false);
        };
        self.held.lock().named_locks.insert(name, (lease, 1));
        Ok(true)
    }

    fn release_named_lock(&self, name: String) -> bool {
        let Some((lease, count)) = self.held.lock().named_locks.remove(&name) else { return false };
        if count > 1 {
            self.held.lock().named_locks.insert(name, (lease, count - 1));
        } else {
            lease.release();
        }
        true
    }

    fn release_named_locks(&self) -> i64 {
        let all = std::mem::take(&mut self.held.lock().named_locks);
        let count = all.values().map(|(_, count)| count).sum();
        all.into_values().for_each(|(lease, _)| lease.release());
        count
    }
}
