//! Session settings that a replacement session gets after a failover. Without them, writes would silently commit or be allowed.

use arrow::util::display::array_value_to_string;
use stoa_rpc::session::SessionService;
use stoa_rpc::{Result, SessionClient};

use crate::answer::Outputs;
use crate::{Cancelled, Output, Parameter};

const READ: &str = "SHOW VARIABLES WHERE Variable_name LIKE 'idle%timeout' OR Variable_name LIKE '%lock%timeout' \
    OR Variable_name = 'default_transaction_isolation' AND Value <> 'AUTO' \
    OR Variable_name IN ('native_types', 'max_execution_time', 'max_statement_time', 'resource_pool', 'statement_timeout') OR Variable_name IN \
    ('auto_increment_increment', 'auto_increment_offset', 'collation_server', 'completion_type', 'sql_require_primary_key', \
    'sql_safe_updates', 'autocommit', 'disabled_optimizers', 'sql_mode', 'sql_select_limit', 'time_zone', 'transaction_read_only')";

/// The names and values of the variables that have an effect.
pub(crate) struct Settings(Vec<(String, String)>);

impl Settings {
    /// Asks a session for its settings. Servers without session variables return an error.
    pub fn of(session: &SessionClient) -> Result<Settings> {
        let pairs = rows(session, READ)?.into_iter().filter_map(|row| <[String; 2]>::try_from(row).ok());
        Ok(Settings(pairs.map(Into::into).collect()))
    }

    pub fn apply(&self, session: &SessionClient) -> Result<()> {
        let is_optional =
            |name: &str| ["_optimizers", "_pool", "_time", "_timeout", "_types"].iter().any(|end| name.ends_with(end));
        let (optional, required): (Vec<_>, Vec<_>) = self.0.iter().partition(|(name, _)| is_optional(name));
        set(session, &required)?;
        // A coordinator of another release may not know these, which must not prevent the failover.
        for variable in optional {
            let _ = set(session, &[variable]);
        }
        Ok(())
    }
}

fn set(session: &SessionClient, variables: &[&(String, String)]) -> Result<()> {
    if variables.is_empty() {
        return Ok(());
    }
    let (assignments, values): (Vec<_>, Vec<_>) =
        variables.iter().map(|(name, value)| (format!("{name} = ?"), Parameter::String(value.clone()))).unzip();
    let statement = session.prepare(&format!("SET {}", assignments.join(", ")))?;
    statement.execute(&values, &mut Outputs::new(&mut |_| Ok(())), &Cancelled::default())
}

/// The last column of a query's result, as strings.
pub(crate) fn last_column(session: &SessionClient, sql: &str) -> Result<Vec<String>> {
    Ok(rows(session, sql)?.into_iter().filter_map(|mut row| row.pop()).collect())
}

fn rows(session: &SessionClient, sql: &str) -> Result<Vec<Vec<String>>> {
    let mut values = vec![];
    let mut each = |output| {
        let Output::Rows(rows) = output else { return Ok(()) };
        for batch in &rows.batches {
            let fields = |row| batch.columns().iter().filter_map(|column| array_value_to_string(column, row).ok()).collect();
            values.extend((0..batch.num_rows()).map(fields));
        }
        Ok(())
    };
    let mut outputs = Outputs::new(&mut each);
    session.execute(sql, &mut outputs, &Cancelled::default())?;
    outputs.flush()?;
    Ok(values)
}
