//! User variables, and their assignment with `@name := value`.

use stoa_plan::{DataType, Literal, Query, Value};

use super::Context;
use super::variables::{self, integer, string};
use crate::Result;

impl Context {
    /// A value as a user variable holds it. Integers are BIGINT like literals, and MySQL's variables have only numbers and strings.
    pub(crate) fn user_value(&self, Literal { ty, value }: Literal) -> Result<Literal> {
        Ok(match value {
            Value::Null => Literal { ty: DataType::Null, value },
            Value::Int(value) if ty.is_numeric() => integer(value),
            Value::UInt(value) => variables::unsigned(value),
            Value::Bool(value) if self.client.mysql => integer(value.into()),
            Value::Str(value) if self.client.mysql => string(value),
            // Only a column has a collation or labels to impose on a comparison.
            Value::Str(value) if !ty.is_json() && !self.variables.native_types() => string(value),
            Value::Int(instant) if self.client.mysql && ty == DataType::Instant => {
                let zone = self.variables.zone();
                let clock = zone.clock(instant);
                // In the hour that is repeated, the string would be read as the other instant.
                if zone.instant(clock) != instant {
                    return Ok(Literal { ty, value });
                }
                self.user_value(Literal { ty: DataType::Timestamp, value: Value::Int(clock) })?
            }
            Value::Int(count) if self.client.mysql => {
                let time = stoa_sql::array_of(&Literal { ty, value: Value::Int(count) }).map_err(stoa_exec::Error::from)?;
                if let Some(text) = stoa_files::mysql_time_text(&time) {
                    return Ok(string(text));
                }
                let value = stoa_sql::cast_value(value, ty, DataType::Utf8, false).map_err(stoa_exec::Error::from)?;
                Literal { ty: DataType::Utf8, value }
            }
            _ => Literal { ty, value },
        })
    }

    pub(crate) fn read_variable(&self, name: &str, ty: DataType) -> Result<Value> {
        let held = self.variables.user(name);
        if held.ty == ty || held.value == Value::Null {
            return Ok(held.value);
        }
        Ok(stoa_sql::cast_value(held.value, held.ty, ty, false).map_err(stoa_exec::Error::from)?)
    }

    pub(crate) fn assign_variable(&self, name: &str, value: Literal) -> Result<()> {
        if !self.diagnostics.current().overwritten.contains_key(name) {
            let before = self.variables.user(name);
            self.diagnostics.current().overwritten.insert(name.to_owned(), before);
        }
        let value = self.user_value(value)?;
        self.variables.lock().set_user(name, value)
    }

    /// Restores the variables before a query runs again after a conflict or a failover. The batches of an upsert are not such attempts.
    pub(crate) fn undo_assignments(&self, query: &Query) -> Result<()> {
        let duplicates = crate::store::rows_name(stoa_sql::DUPLICATES);
        if query.scans().iter().any(|scan| scan.table == duplicates) {
            return Ok(());
        }
        let overwritten = std::mem::take(&mut self.diagnostics.current().overwritten);
        overwritten.into_iter().try_for_each(|(name, value)| self.variables.lock().set_user(&name, value))
    }
}
