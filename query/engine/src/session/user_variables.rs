//! User variables that queries assign: `@name := value` and `SELECT ... INTO`.

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::{DataType, Literal, Query, Value};
use stoa_sql::{QueryText, Statement, Variable};

use super::{Outcome, Session, Workload, propagate_consumer_error};
use crate::{Error, Result};

impl Session {
    pub(super) fn read_variable(&self, name: &str, ty: DataType) -> Result<Value> {
        let held = self.variable(&Variable::User(name.to_owned()))?;
        if held.ty == ty || held.value == Value::Null {
            return Ok(held.value);
        }
        Ok(stoa_sql::cast_value(held.value, held.ty, ty, false).map_err(stoa_exec::Error::from)?)
    }

    pub(super) fn assign_variable(&self, name: &str, value: Literal) -> Result<()> {
        if !self.diagnostics.lock().overwritten.contains_key(name) {
            let before = self.variable(&Variable::User(name.to_owned()))?;
            self.diagnostics.lock().overwritten.insert(name.to_owned(), before);
        }
        let value = self.user_value(value)?;
        self.state.lock().variables.set_user(name, value)
    }

    /// Restores the variables before a query runs again after a conflict or a failover. The batches of an upsert are not such attempts.
    pub(super) fn undo_assignments(&self, query: &Query) -> Result<()> {
        if query.scans().iter().any(|scan| scan.table == stoa_sql::DUPLICATES) {
            return Ok(());
        }
        let overwritten = std::mem::take(&mut self.diagnostics.lock().overwritten);
        overwritten.into_iter().try_for_each(|(name, value)| self.state.lock().variables.set_user(&name, value))
    }

    /// `SELECT ... INTO names`, or `DO` if there are none.
    pub(super) fn select_into(&self, names: &[String], query: &QueryText, cancel: &CancelToken) -> Result<()> {
        let mut row = None;
        let mut each = |outcome| {
            let batches = match outcome {
                _ if names.is_empty() => vec![],
                Outcome::Rows { schema, .. } if schema.fields().len() != names.len() => {
                    let message = format!("INTO has {} variables for {} columns", names.len(), schema.fields().len());
                    return Err(Error::Known(Cause::ColumnCount, message));
                }
                Outcome::Rows { batches, .. } | Outcome::More(batches) => batches,
                Outcome::Plan(_) | Outcome::Done(_) => vec![],
            };
            for batch in batches.into_iter().filter(|batch| batch.num_rows() > 0) {
                if batch.num_rows() > 1 || row.replace(batch).is_some() {
                    return Err(Error::Known(Cause::TooManyRows, "Result consisted of more than one row".into()));
                }
            }
            Ok(())
        };
        self.limit(Workload::reading(query.table_references()), cancel, |cancel| {
            propagate_consumer_error::<Error>(&mut each, None, |out| {
                self.dispatch(&Statement::Query(query.clone()), query.sql(), cancel, &self.progress(), out)
            })
        })?;
        self.set_changed_rows(row.is_some().into());
        let values = row.as_ref().map(Session::first_values).transpose()?.unwrap_or_default();
        if values.len() < names.len() {
            self.warn("No data - zero rows fetched, selected, or processed".to_owned());
        }
        for (name, value) in names.iter().zip(values) {
            let value = self.user_value(value)?;
            self.state.lock().variables.set_user(name, value)?;
        }
        Ok(())
    }
}
