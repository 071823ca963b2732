//! Session settings that a replacement session gets after a failover. Without them, writes would silently commit or be allowed.

use arrow::util::display::array_value_to_string;
use stoa_rpc::session::SessionService;
use stoa_rpc::{Result, SessionClient};

use crate::answer::Outputs;
use crate::{Cancelled, Output, Parameter};

const READ: &str = "SHOW VARIABLES WHERE Variable_name IN \
    ('autocommit', 'disabled_optimizers', 'sql_mode', 'sql_select_limit', 'time_zone', 'transaction_read_only')";
/// In the order of the names, as [`READ`] returns them.
const WRITE: &str = "SET autocommit = ?, sql_mode = ?, sql_select_limit = ?, time_zone = ?, transaction_read_only = ?";

/// The values of the variables that have an effect.
pub(crate) struct Settings {
    values: Vec<Parameter>,
    disabled_optimizers: Option<String>,
}

impl Settings {
    /// Asks a session for its settings. Servers without session variables return an error.
    pub fn of(session: &SessionClient) -> Result<Settings> {
        let mut values = last_column(session, READ)?;
        // Older servers lack this variable.
        let disabled_optimizers = (values.len() == 6).then(|| values.remove(1)).filter(|names| !names.is_empty());
        Ok(Settings { values: values.into_iter().map(Parameter::String).collect(), disabled_optimizers })
    }

    pub fn apply(&self, session: &SessionClient) -> Result<()> {
        let set = |sql: &str, values: &[Parameter]| -> Result<()> {
            session.prepare(sql)?.execute(values, &mut Outputs::new(&mut |_| Ok(())), &Cancelled::default())
        };
        if let Some(names) = &self.disabled_optimizers {
            // A coordinator of another release may not know these passes, which must not prevent the failover.
            let _ = set("SET disabled_optimizers = ?", &[Parameter::String(names.clone())]);
        }
        set(WRITE, &self.values)
    }
}

/// The last column of a query's result, as strings.
pub(crate) fn last_column(session: &SessionClient, sql: &str) -> Result<Vec<String>> {
    let mut values = vec![];
    let mut each = |output| {
        let Output::Rows(rows) = output else { return Ok(()) };
        for column in rows.batches.iter().filter_map(|batch| batch.columns().last()) {
            values.extend((0..column.len()).filter_map(|row| array_value_to_string(column, row).ok()));
        }
        Ok(())
    };
    let mut outputs = Outputs::new(&mut each);
    session.execute(sql, &mut outputs, &Cancelled::default())?;
    outputs.flush()?;
    Ok(values)
}
