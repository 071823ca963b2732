//! The privileges of a session: those of its user and of its active roles. As long as there are no users, it may do everything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stoa_catalog::internal::{Accounts, Objects, Right};
use stoa_catalog::{Privilege, Scope};
use stoa_error::{Cause, FailureKind};
use stoa_plan::names::{DroppedName, LocalName, TableName};
use stoa_sql::SqlError;
use stoa_sql::internal::AccountStatement;

use super::account::Account;
use super::identity::Identity;
use super::principal::Principal;
use super::requirements::Requirements;
use crate::{Error, Granted, Result};

/// The user of what a cluster does by itself; clients cannot have this name.
pub const INTERNAL_USER: &str = "";

/// The user and the database of a session, with the accounts that decide what they may do.
pub struct AuthContext<'a> {
    /// All users and roles.
    pub accounts: Arc<Accounts>,
    /// What they have privileges on.
    pub objects: Arc<dyn Objects>,
    /// The session's user.
    pub user: &'a str,
    /// Its current database.
    pub database: &'a str,
    /// Its login and roles.
    pub principal: &'a Arc<Principal>,
}

/// A refusal that MySQL has a number of its own for.
pub(super) fn denied(cause: Cause, message: String) -> Error {
    Error::Sql(SqlError { message, location: None, cause, kind: FailureKind::Denied })
}

/// The name of a function, if the scope is one.
pub(super) fn function_name(scope: &Scope) -> Option<&str> {
    let Scope::Table(_, key) = scope else { return None };
    if let LocalName::Function(name) = LocalName::decode(key) { Some(name) } else { None }
}

/// A function is stored like a view, so each privilege on it stands for one on views.
pub(super) const ROUTINE_RIGHTS: [(Right, Privilege); 3] =
    [(Right::Execute, Privilege::Select), (Right::AlterRoutine, Privilege::Drop), (Right::CreateRoutine, Privilege::Create)];

/// What SQL calls a right on a scope.
pub(super) fn spelled(right: Right, scope: &Scope) -> Right {
    let routine = ROUTINE_RIGHTS.iter().find(|(_, basic)| right == Right::Basic(*basic) && function_name(scope).is_some());
    routine.map_or(right, |(routine, _)| *routine)
}

/// A scope as GRANT has it.
pub(super) fn scope_text(scope: &Scope, quote: fn(&str) -> String) -> String {
    match (scope, function_name(scope)) {
        (Scope::Everywhere, _) => "*.*".to_owned(),
        (Scope::Database(database), _) => format!("{}.*", quote(database)),
        (Scope::Table(database, _), Some(function)) => format!("FUNCTION {}.{}", quote(database), quote(function)),
        (Scope::Table(database, table), None) => format!("{}.{}", quote(database), quote(table)),
    }
}

impl Account for AuthContext<'_> {
    fn user(&self) -> &str {
        self.user
    }

    fn database(&self) -> &str {
        self.database
    }

    fn may(&self, privilege: Privilege, scope: &Scope) -> bool {
        let routine = || Some(spelled(Right::Basic(privilege), scope)).filter(|right| *right != Right::Basic(privilege));
        !self.is_dropped()
            && (self.is_unrestricted()
                || self.holds(Right::Basic(privilege), scope)
                || self.principal.owns(scope)
                || routine().is_some_and(|right| self.holds(right, scope)))
    }

    fn has(&self, right: Right, scope: &Scope) -> bool {
        self.may(right.basic(), scope) || !self.is_dropped() && self.holds(right, scope)
    }

    fn sees(&self, scope: &Scope) -> bool {
        !self.is_dropped() && (self.is_unrestricted() || self.any_grantee(|grantee| self.accounts.touches(grantee, scope)))
    }

    fn check(&self, privilege: Privilege, scope: &Scope) -> Result<()> {
        if self.may(privilege, scope) {
            return Ok(());
        }
        if self.accounts.user(self.user).is_none() {
            return Err(Error::Denied(format!("user '{}' no longer exists: log in as another user", self.user)));
        }
        self.check_login()?;
        let (right, scope) = (spelled(Right::Basic(privilege), scope), scope_text(scope, str::to_owned));
        let way_out = format!("GRANT {right} ON {scope} TO '{}'", self.user);
        Err(Error::Denied(format!("permission denied: user '{}' may not use {right} on {scope}; run {way_out}", self.user)))
    }

    fn check_table(&self, privilege: Privilege, name: &str) -> Result<()> {
        if self.may_everything() { Ok(()) } else { self.check(privilege, &self.table(name)) }
    }

    fn columns(&self, privilege: Option<Privilege>, table: &Scope) -> BTreeSet<String> {
        let grantees = self.grantees().into_iter().filter(|_| !self.is_dropped());
        grantees.flat_map(|grantee| self.accounts.columns(grantee, privilege, table)).collect()
    }

    fn check_columns(&self, privilege: Privilege, table: &str, columns: &[String]) -> Result<()> {
        let Err(refusal) = self.check_table(privilege, table) else { return Ok(()) };
        let (scope, name) = (self.table(table), TableName::decode(table));
        let granted = self.columns(Some(privilege), &scope);
        let def = self.objects.table_in(name.database_or(self.database), name.table);
        let def = def.filter(|_| !granted.is_empty()).ok_or(refusal)?;
        let is_missing = |column: &String| !granted.contains(&column.to_lowercase());
        // The error names only a column that the statement names.
        let missing = match columns.iter().find(|column| is_missing(column)) {
            Some(column) => format!("column '{column}'"),
            None if columns.is_empty() && def.columns.iter().any(|column| is_missing(&column.name)) => "all columns".to_owned(),
            None => return Ok(()),
        };
        let what = format!("permission denied: user '{}' may not use {privilege} on {missing} of {scope}", self.user);
        Err(denied(Cause::ColumnDenied, what))
    }

    fn check_accounts(&self, statement: &AccountStatement) -> Result<()> {
        super::changes::authorize(self, statement)
    }

    fn has_relation(&self, name: &str) -> bool {
        let decoded = TableName::decode(name);
        self.objects.table_in(decoded.database_or(self.database), decoded.table).is_some() || self.has_view(name)
    }

    fn has_view(&self, name: &str) -> bool {
        let name = TableName::decode(name);
        self.objects.has_view_in(name.database_or(self.database), name.table)
    }
}

impl AuthContext<'_> {
    /// The checks of statements.
    #[must_use]
    pub fn requirements(&self) -> Requirements<'_> {
        Requirements { account: self }
    }

    fn is_unrestricted(&self) -> bool {
        self.accounts.users.is_empty() || self.user == INTERNAL_USER || self.principal.is_owner()
    }

    /// Whether no privilege needs to be looked up.
    pub(crate) fn may_everything(&self) -> bool {
        self.is_unrestricted() && !self.is_dropped()
    }

    pub(super) fn is_dropped(&self) -> bool {
        self.principal.is_dropped(&self.accounts)
    }

    /// Whether the session has CLUSTER.
    #[must_use]
    pub fn is_administrator(&self) -> bool {
        self.may(Privilege::Cluster, &Scope::Everywhere)
    }

    /// Whether the session may see the sessions and statements of all users.
    #[must_use]
    pub fn sees_all_users(&self) -> bool {
        self.has(Right::Process, &Scope::Everywhere)
    }

    /// The roles that are active by default or by SET ROLE, in lower case.
    pub(crate) fn active_roles(&self) -> Vec<&String> {
        self.principal.active_roles(&self.accounts, self.user)
    }

    /// The user, its active roles and the roles in those.
    pub(crate) fn grantees(&self) -> Vec<&str> {
        std::iter::once(self.user).chain(self.accounts.with_nested(self.active_roles())).collect()
    }

    fn any_grantee(&self, test: impl Fn(&str) -> bool) -> bool {
        test(self.user) || self.accounts.with_nested(self.active_roles()).into_iter().any(test)
    }

    fn holds(&self, right: Right, scope: &Scope) -> bool {
        self.any_grantee(|grantee| self.accounts.holds(grantee, right, scope))
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity::new(self.user, self.principal.account(&self.accounts, self.user))
    }

    pub(crate) fn is_user(&self, name: &str) -> bool {
        self.user.to_lowercase() == name.to_lowercase()
    }

    /// Whether this is the name of the user or of one of its active roles, however deeply nested.
    pub(crate) fn acts_as(&self, grantee: &str) -> bool {
        let wanted = grantee.to_lowercase();
        !self.is_dropped() && self.any_grantee(|own| own.to_lowercase() == wanted)
    }

    /// Whether this is the name of the user or of a role that it was granted, active or not.
    pub(crate) fn is_member(&self, grantee: &str) -> bool {
        let granted = self.accounts.with_nested(self.accounts.details(self.user).roles.keys());
        self.is_user(grantee) || granted.contains(grantee.to_lowercase().as_str())
    }

    /// Whether a user or role has this name. A data directory always has `root`.
    pub(crate) fn has_grantee(&self, name: &str) -> bool {
        self.accounts.name(name).is_some() || self.objects.has_server_password() && name.eq_ignore_ascii_case(super::ROOT)
    }

    /// The columns of a table that the session may read; `None`: the whole table.
    pub(crate) fn readable_columns(&self, table: &str) -> Option<Vec<String>> {
        // Temporary tables are checked by their names.
        if self.may_everything() || TableName::decode(table).is_temporary() {
            return None;
        }
        let scope = self.table(table);
        (!self.may(Privilege::Select, &scope)).then(|| Vec::from_iter(self.columns(Some(Privilege::Select), &scope)))
    }

    /// The columns of a table that lists show; `None`: all.
    pub(crate) fn listed_columns(&self, table: &str) -> Option<BTreeSet<String>> {
        if self.may_everything() || TableName::decode(table).is_temporary() {
            return None;
        }
        let scope = self.table(table);
        let has_all =
            [Privilege::Select, Privilege::Insert, Privilege::Update].iter().any(|privilege| self.may(*privilege, &scope));
        (!has_all).then(|| self.columns(None, &scope))
    }

    /// The basic privileges of the session on whole objects.
    pub(crate) fn granted(&self) -> Vec<Granted> {
        let mut by_scope: BTreeMap<Scope, BTreeSet<Privilege>> = BTreeMap::new();
        if self.is_unrestricted() {
            by_scope.insert(Scope::Everywhere, Privilege::all_on(&Scope::Everywhere));
        }
        for permit in self.grantees().into_iter().flat_map(|grantee| self.accounts.permits(grantee)) {
            if let (Right::Basic(privilege), None, true) = (permit.right, &permit.column, permit.is_live()) {
                by_scope.entry(permit.scope).or_default().insert(privilege);
            }
        }
        let granted = by_scope.into_iter().map(|(scope, privileges)| {
            let (database, table) = match scope {
                Scope::Everywhere => (String::new(), String::new()),
                Scope::Database(database) => (database, String::new()),
                Scope::Table(database, table) => (database, table),
            };
            Granted { database, table, privileges: privileges.iter().map(ToString::to_string).collect() }
        });
        granted.collect()
    }

    /// Checks that the session may know of a database.
    ///
    /// # Errors
    /// If it has no privilege on it or in it.
    pub fn check_database(&self, name: &str) -> Result<()> {
        let scope = Scope::Database(name.to_owned());
        if self.sees(&scope) { Ok(()) } else { self.check(Privilege::Select, &scope) }
    }

    /// Checks that the session may give a database another key, if that takes it out of the recycle bin.
    ///
    /// # Errors
    /// As [`Account::check`].
    pub fn check_recovery(&self, from: &str, to: &str) -> Result<()> {
        let Some(dropped) = DroppedName::decode(from) else { return Ok(()) };
        // Under another name, a view of another user might expose its rows.
        let keeps_name = dropped.name.eq_ignore_ascii_case(to);
        if !keeps_name {
            self.check(Privilege::Select, &Scope::Everywhere)?;
        }
        if keeps_name && self.may(Privilege::Create, &Scope::Database(from.to_owned())) {
            return Ok(());
        }
        self.check(Privilege::Create, &Scope::Everywhere)
    }

    /// Checks that the account that opened the session still exists.
    ///
    /// # Errors
    /// If it was dropped, even if another user has its name now.
    pub fn check_login(&self) -> Result<()> {
        if self.is_dropped() {
            let or_changed = if self.accounts.user(self.user).is_some() { ", or has a new password" } else { "" };
            let what = format!("user '{}' was dropped after this session began{or_changed}: log in again", self.user);
            return Err(Error::Denied(what));
        }
        Ok(())
    }
}
