//! Statements about accounts that are not commands of the first release.

use stoa_exec::CancelToken;
use stoa_sql::Statement;
use stoa_sql::internal::{AccountStatement, Roles};

use super::Dispatcher;
use crate::authorization::changes::chosen_roles;
use crate::authorization::listing::current_role;
use crate::authorization::principal::Principal;
use crate::authorization::statements::{auth_of, no_accounts, run_account_statement};
use crate::{Outcome, Result};

impl Dispatcher {
    pub(super) fn run_about_accounts(&self, statement: &AccountStatement, cancel: &CancelToken) -> Result<Outcome> {
        match statement {
            AccountStatement::SetRole(roles) => self.set_role(roles.as_ref()),
            _ => run_account_statement(self.store(), statement, self.cx().client.mysql, cancel),
        }
    }

    /// Has the leader run a command or a change of accounts; `None` if this process owns the catalog.
    pub(super) fn forward_administration(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
    ) -> Result<Option<Outcome>> {
        if let Statement::Admin(command) = statement {
            return self.store().forward_command(command, cancel);
        }
        let deployment = self.store().deployment();
        if let Statement::WithUsers(command) = statement {
            return Ok(deployment.forward(&format!("{} WITH USERS", command.sql()), cancel)?.map(|(outcome, _)| outcome));
        }
        if let Statement::CatalogDatabase(create) = statement {
            crate::ddl::catalog_databases::check_supported(self.store())?;
            return Ok(deployment.forward(&create.sql(), cancel)?.map(|(outcome, _)| outcome));
        }
        deployment.check_account_details()?;
        Ok(deployment.forward(text, cancel)?.map(|(outcome, _)| outcome))
    }

    fn set_role(&self, roles: Option<&Roles>) -> Result<Outcome> {
        let auth = auth_of(self.store())?;
        let roles = roles.map(|roles| chosen_roles(&auth, auth.user, roles)).transpose()?;
        if auth.principal.is_owner() {
            // The sessions of an embedded store share its principal.
            let own = Principal::owner();
            own.set_roles(roles);
            *self.used.lock() = Some(self.store().for_principal(auth.user, own).ok_or_else(no_accounts)?);
        } else {
            auth.principal.set_roles(roles);
        }
        Ok(Outcome::Done(format!("role is {}", current_role(&auth_of(&*self.current_store())?))))
    }
}
