//! Session functions in DDL that the leader runs for another coordinator.
//!
//! The request has only text, so it assigns their values to user variables. These cannot clash with the client's own, which are inlined.

use stoa_columnstore::TableDef;
use stoa_plan::Literal;
use stoa_sql::internal::{calls_session_function, session_functions};
use stoa_sql::{Catalog, Source, Statement, Variable, constant_sql};

use super::Session;
use crate::Result;

/// Whether a default or a CHECK constraint of a table calls a session function.
#[must_use]
pub fn stores_session_function(def: &TableDef) -> bool {
    let defaults = (0..def.columns.len()).filter_map(|ordinal| def.computed(ordinal)?.expression());
    defaults.chain(def.checks.iter().map(|check| check.condition.as_str())).any(|text| calls_session_function(Source::of(text)))
}

impl Session {
    /// The same session, for a statement of another coordinator.
    #[doc(hidden)]
    #[must_use]
    pub fn for_forwarded(self) -> Session {
        Session { is_forwarded: true, ..self }
    }

    /// The result of a session function in the session that forwarded the statement.
    pub(super) fn forwarded_value(&self, variable: &Variable) -> Option<Literal> {
        if !self.is_forwarded {
            return None;
        }
        let (name, _) = session_functions().find(|(_, own)| own == variable)?;
        self.state.lock().variables.user(&format!("forwarded_{name}")).cloned()
    }

    /// The SET statements that must precede a statement on the leader. Fails if an older node would misread the calls.
    pub(super) fn function_settings(&self, statement: &Statement, text: &str) -> Result<String> {
        let has_calls = calls_session_function(Source::of(text));
        if has_calls && let Some(cluster) = self.store.cluster() {
            cluster.check_session_functions()?;
        }
        let may_evaluate = match statement {
            Statement::CreateTableAs { .. } => has_calls || self.names_view(text),
            Statement::Alter(alter) => {
                has_calls || self.store.table(&alter.table).is_some_and(|def| stores_session_function(&def))
            }
            _ => false,
        };
        if !may_evaluate || self.has_level_0_nodes() {
            return Ok(String::new());
        }
        session_functions()
            .map(|(name, own)| Ok(format!("SET @forwarded_{name} = {}; ", constant_sql(&self.variable(&own)?)?)))
            .collect()
    }

    /// Whether a statement may read a view.
    fn names_view(&self, text: &str) -> bool {
        let (names, catalog) = (stoa_sql::identifiers(text).unwrap_or_default(), self.view());
        let qualified = names.windows(2).map(|pair| stoa_plan::names::qualified(&pair[0], &pair[1]));
        names.iter().cloned().chain(qualified).any(|name| catalog.view(&name.to_lowercase()).is_some())
    }
}
