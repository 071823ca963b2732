//! What authorization needs to know of a user.

use std::collections::BTreeSet;

use stoa_catalog::internal::Right;
use stoa_catalog::{Privilege, Scope};
use stoa_plan::names::TableName;
use stoa_sql::internal::AccountStatement;

use crate::Result;

/// A user in a database, with the grants and the catalog of one moment.
pub trait Account {
    /// The name of the user.
    fn user(&self) -> &str;

    /// The database of unqualified names.
    fn database(&self) -> &str;

    /// Whether the user has a privilege.
    fn may(&self, privilege: Privilege, scope: &Scope) -> bool;

    /// Whether the user has a right, or the privilege that includes it.
    fn has(&self, right: Right, scope: &Scope) -> bool;

    /// The columns of a table, in lower case, on which the user has a column privilege; `None`: any privilege.
    fn columns(&self, privilege: Option<Privilege>, table: &Scope) -> BTreeSet<String>;

    /// Checks a privilege on a table, or else on these columns of it. An empty list stands for all.
    ///
    /// # Errors
    /// If it is missing.
    fn check_columns(&self, privilege: Privilege, table: &str, columns: &[String]) -> Result<()>;

    /// Checks a statement about accounts.
    ///
    /// # Errors
    /// As [`Account::check`].
    fn check_accounts(&self, statement: &AccountStatement) -> Result<()>;

    /// Whether the user has any privilege there, and so may know that it exists.
    fn sees(&self, scope: &Scope) -> bool;

    /// Checks that the user has a privilege.
    ///
    /// # Errors
    /// If it is missing, with the GRANT that gives it.
    fn check(&self, privilege: Privilege, scope: &Scope) -> Result<()>;

    /// Whether a table or view has this name.
    fn has_relation(&self, name: &str) -> bool;

    /// Whether a view has this name.
    fn has_view(&self, name: &str) -> bool;

    /// The scope of a table or view.
    fn table(&self, name: &str) -> Scope {
        let name = TableName::decode(name);
        Scope::Table(name.database_or(self.database()).to_owned(), name.folded())
    }

    /// Checks a privilege on a table or view.
    ///
    /// # Errors
    /// As [`Account::check`].
    fn check_table(&self, privilege: Privilege, name: &str) -> Result<()>;
}
