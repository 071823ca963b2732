//! Skips stored programs, so that the rest of a dump can be restored.

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::{LocalName, TableName, shown};
use stoa_sql::{ProgramKind, Statement, StoredProgram};

use super::Dispatcher;
use crate::{Error, Result};

impl Dispatcher {
    pub(super) fn skip_program(&self, program: &StoredProgram, cancel: &CancelToken) -> Result<()> {
        let (statement, name) = (format!("{} {}", program.verb, program.kind.keyword()), shown(&program.name));
        let is_function = program.kind == ProgramKind::Function;
        let body = if is_function && program.verb == "CREATE" { " with a body other than one RETURN" } else { "" };
        let written = TableName::decode(&program.name);
        // Skipping would leave the old definition in effect.
        if is_function && self.store().view(&written.sibling(&LocalName::Function(written.table).encode())).is_some() {
            let message = format!("{statement}{body} is not supported: replace or drop function '{name}'");
            return Err(Error::Known(Cause::NotSupported, message));
        }
        if !self.cx().variables.effective().skips_stored_programs {
            let message = format!(
                "{statement}{body} is not supported: SET mysql_skip_stored_programs = ON to skip '{name}' with a warning"
            );
            return Err(Error::Known(Cause::NotSupported, message));
        }
        self.transactions().commit_if_open(cancel)?;
        let consequence = match program.kind {
            _ if program.verb != "CREATE" => "it does not exist",
            ProgramKind::Procedure | ProgramKind::Function => "calls to it will fail",
            ProgramKind::Trigger => "it will not fire when its table changes",
            ProgramKind::Event => "it will never run",
        };
        if is_function {
            self.skipped_objects.lock().insert(TableName::decode(&program.name).folded());
        }
        self.report_skipped(format!("{statement} '{name}' was skipped: stored programs are not supported, so {consequence}"));
        Ok(())
    }

    /// Skips a CREATE VIEW that is invalid without a function or view that this session has skipped. Returns whether it did.
    pub(super) fn skip_dependent_view(&self, statement: &Statement) -> Result<bool> {
        let Statement::CreateView { name, query, .. } = statement else { return Ok(false) };
        let skipped = self.skipped_objects.lock().clone();
        if skipped.is_empty() || !self.cx().variables.effective().skips_stored_programs {
            return Ok(false);
        }
        let used = stoa_sql::identifiers(query.sql())?.into_iter().find(|used| skipped.contains(&used.to_lowercase()));
        let (Some(used), Err(error)) = (used, stoa_sql::bind_view(query, &self.queries().view())) else { return Ok(false) };
        self.skipped_objects.lock().insert(TableName::decode(name).folded());
        self.report_skipped(format!(
            "CREATE VIEW '{}' was skipped: it depends on '{used}', which was skipped ({error})",
            shown(name)
        ));
        Ok(true)
    }

    /// Clients that restore dumps do not show warnings by default, so the log gets them too.
    pub(super) fn report_skipped(&self, warning: String) {
        tracing::warn!(database = self.store().database_name(), warning = warning.as_str(), "statement skipped");
        self.cx().diagnostics.warn(warning);
    }
}
