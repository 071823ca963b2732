//! The statements that change accounts: who may run them, and the changes that they consist of. Each statement is atomic.

use std::collections::BTreeSet;

use stoa_admin::SESSION;
use stoa_catalog::internal::{AccountChange, Permit, Right};
use stoa_catalog::{Privilege, Scope};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::LocalName;
use stoa_sql::DEFAULT_SCHEMAS;
use stoa_sql::internal::{AccountOptions, AccountStatement, Identified, Privileges, Roles, UserClause};

use super::account::Account;
use super::context::{AuthContext, ROUTINE_RIGHTS, scope_text};
use super::passwords;
use crate::{Error, Result};

/// Most changes of one statement.
const MAX_CHANGES: usize = 100_000;

/// MySQL's privileges that have no meaning of their own here, and what there is instead.
const UNSUPPORTED: [(&[&str], &str); 4] = [
    (&["TRIGGER", "EVENT", "REPLICATION CLIENT", "REPLICATION SLAVE", "CREATE TABLESPACE", "PROXY"], "Stoa has no such feature"),
    (&["CREATE USER", "CREATE ROLE", "DROP ROLE", "RELOAD", "SHUTDOWN"], "administration requires CLUSTER"),
    (&["REFERENCES"], "declaring a foreign key requires no privilege of its own"),
    (&["SHOW DATABASES"], "users see the databases in which they have a privilege"),
];

fn right(name: &str) -> Result<Right> {
    Right::parse(name).ok_or_else(|| match UNSUPPORTED.iter().find(|(names, _)| names.contains(&name.to_uppercase().as_str())) {
        Some((_, why)) => Error::Known(Cause::NotSupported, format!("the privilege {name} is not supported: {why}")),
        None => {
            let all: Vec<String> = Right::all().map(|right| right.to_string()).collect();
            Error::Invalid(format!("unknown privilege {name}: valid privileges are ALL, USAGE, {}", all.join(", ")))
        }
    })
}

/// Checks that these are names of privileges.
///
/// # Errors
/// For the first that is not.
pub fn check_privilege_names(names: &[String]) -> Result<()> {
    names.iter().filter(|name| !name.eq_ignore_ascii_case("USAGE")).try_for_each(|name| right(name).map(drop))
}

fn scope(auth: &AuthContext<'_>, Privileges { database, object, is_function, .. }: &Privileges) -> Scope {
    let is_schema = || DEFAULT_SCHEMAS.contains(&database.as_str()) && !auth.objects.has_database(database);
    let object = if *is_function { LocalName::Function(object).encode() } else { object.clone() };
    match (database.as_str(), object.is_empty()) {
        ("", true) => Scope::Everywhere,
        (SESSION, true) => Scope::Database(auth.database.to_owned()),
        (named, true) => Scope::Database(named.to_owned()),
        (named, false) => Scope::Table(if named.is_empty() || is_schema() { auth.database } else { named }.to_owned(), object),
    }
}

/// What a GRANT or REVOKE lists.
fn permits(auth: &AuthContext<'_>, privileges: &Privileges, with_grant_option: bool) -> Result<Vec<Permit>> {
    let (scope, mut all) = (scope(auth, privileges), Vec::<Permit>::new());
    let basic = |privilege| Permit::new(Right::Basic(privilege), scope.clone());
    match (privileges.named.is_empty(), privileges.is_function) {
        (true, true) => all.extend([Privilege::Select, Privilege::Drop].map(basic)),
        (true, false) => all.extend(Privilege::all_on(&scope).into_iter().map(basic)),
        (false, _) => {}
    }
    for (name, columns) in
        privileges.named.iter().filter(|(name, columns)| !name.eq_ignore_ascii_case("USAGE") || !columns.is_empty())
    {
        let mut right = right(name)?;
        if privileges.is_function && right != Right::GrantOption {
            let found = ROUTINE_RIGHTS.iter().find(|(routine, _)| *routine == right && right != Right::CreateRoutine);
            let error = || Error::Invalid(format!("{right} cannot be granted on a function: only EXECUTE and ALTER ROUTINE can"));
            right = Right::Basic(found.ok_or_else(error)?.1);
        }
        all.extend(columns.is_empty().then(|| Permit::new(right, scope.clone())));
        all.extend(columns.iter().map(|column| Permit { scope: scope.clone(), right, column: Some(column.clone()) }));
    }
    all.extend(with_grant_option.then(|| Permit::new(Right::GrantOption, scope.clone())));
    Ok(all)
}

/// Checks that the session may run a statement. Without CLUSTER, it can only pass on what it has itself.
pub(super) fn authorize(auth: &AuthContext<'_>, statement: &AccountStatement) -> Result<()> {
    auth.check_login()?;
    let is_own = |name: &Option<String>| name.as_ref().is_none_or(|name| auth.is_user(name));
    let is_allowed = match statement {
        AccountStatement::Grant(privileges, ..) | AccountStatement::Revoke(privileges, ..) => {
            let (scope, permits) = (scope(auth, privileges), permits(auth, privileges, false)?);
            if !auth.is_administrator() && auth.has(Right::GrantOption, &scope) {
                let has_column = |permit: &Permit, column: &String| {
                    auth.columns(Some(permit.right.basic()), &scope).contains(&column.to_lowercase())
                };
                let is_held = |permit: &Permit| {
                    auth.has(permit.right, &scope) || permit.column.as_ref().is_some_and(|column| has_column(permit, column))
                };
                let lacking = permits.iter().find(|permit| !is_held(permit));
                return lacking.map_or(Ok(()), |permit| auth.check(permit.right.basic(), &scope));
            }
            false
        }
        AccountStatement::GrantRoles(roles, ..) | AccountStatement::RevokeRoles(roles, ..) => {
            let grantees = auth.grantees();
            let administers =
                |role: &str, grantee: &str| auth.accounts.details(grantee).roles.get(&role.to_lowercase()) == Some(&true);
            roles.iter().all(|role| grantees.iter().any(|grantee| administers(role, grantee)))
        }
        AccountStatement::AlterUsers(users, options, _) => {
            let AccountOptions { default_roles: _, max_connections, is_locked, pool } = options;
            users.iter().all(|user| is_own(&user.name)) && max_connections.is_none() && is_locked.is_none() && pool.is_none()
        }
        AccountStatement::ShowGrants(name, _) => {
            let roles = auth.accounts.with_nested(auth.accounts.details(auth.user).roles.keys());
            is_own(name) || name.as_ref().is_some_and(|name| roles.contains(name.to_lowercase().as_str()))
        }
        AccountStatement::ShowCreateUser(name) => is_own(name),
        AccountStatement::SetRole(_) => true,
        AccountStatement::CreateUsers(..)
        | AccountStatement::CreateRoles(..)
        | AccountStatement::DropUsers(..)
        | AccountStatement::DropRoles(..)
        | AccountStatement::RevokeEverything(_)
        | AccountStatement::ShowUsers => false,
    };
    if is_allowed { Ok(()) } else { auth.check(Privilege::Cluster, &Scope::Everywhere) }
}

/// The chosen ones among the roles of a grantee, in lower case.
pub(crate) fn chosen_roles(auth: &AuthContext<'_>, grantee: &str, roles: &Roles) -> Result<BTreeSet<String>> {
    let granted = &auth.accounts.details(grantee).roles;
    let lower = |names: &[String]| names.iter().map(|name| name.to_lowercase()).collect::<BTreeSet<_>>();
    match roles {
        Roles::AllExcept(names) => Ok(&granted.keys().cloned().collect::<BTreeSet<_>>() - &lower(names)),
        Roles::Named(names) => match names.iter().find(|name| !granted.contains_key(&name.to_lowercase())) {
            Some(role) => Err(Error::Known(Cause::NoRole, format!("`{role}`@`%` is not granted to `{grantee}`@`%`"))),
            None => Ok(lower(names)),
        },
    }
}

/// The changes of a statement, and what to tell the client.
pub(super) struct Changes<'a> {
    auth: &'a AuthContext<'a>,
    pub list: Vec<AccountChange>,
    pub messages: Vec<String>,
}

impl<'a> Changes<'a> {
    pub fn of(auth: &'a AuthContext<'a>, statement: &AccountStatement, cancel: &CancelToken) -> Result<Changes<'a>> {
        let mut changes = Changes { auth, list: vec![], messages: vec![] };
        match statement {
            AccountStatement::CreateUsers(users, options, if_not_exists) => {
                for user in users {
                    cancel.check()?;
                    changes.create_user(user, options, *if_not_exists)?;
                }
            }
            AccountStatement::AlterUsers(users, options, if_exists) => {
                for user in users {
                    cancel.check()?;
                    changes.alter_user(user, options, *if_exists)?;
                }
            }
            AccountStatement::CreateRoles(names, if_not_exists) => {
                for name in names {
                    let skips = *if_not_exists && auth.accounts.details(name).role.is_some();
                    changes.list.extend((!skips).then(|| AccountChange::CreateRole(name.clone())));
                    changes.messages.push(format!("role '{name}' {}", if skips { "already exists" } else { "created" }));
                }
            }
            AccountStatement::DropUsers(names, if_exists) => {
                names.iter().try_for_each(|name| changes.drop("user", name, *if_exists))?;
            }
            AccountStatement::DropRoles(names, if_exists) => {
                names.iter().try_for_each(|name| changes.drop("role", name, *if_exists))?;
            }
            AccountStatement::Grant(privileges, grantees, with_grant_option) => {
                let (permits, scope) = (permits(auth, privileges, *with_grant_option)?, scope(auth, privileges));
                check_size(permits.len(), grantees)?;
                changes.list.extend(grantees.iter().map(|grantee| AccountChange::Grant(grantee.clone(), permits.clone())));
                changes.messages.push(format!("granted on {} to {}", scope_text(&scope, str::to_owned), quoted(grantees)));
            }
            AccountStatement::Revoke(privileges, grantees, if_exists) => {
                let (permits, scope) = (permits(auth, privileges, false)?, scope(auth, privileges));
                check_size(permits.len(), grantees)?;
                let (all, if_exists) = (privileges.named.is_empty(), *if_exists);
                let revoke = |grantee: &String| AccountChange::Revoke {
                    grantee: grantee.clone(),
                    permits: permits.clone(),
                    all,
                    if_exists,
                };
                changes.list.extend(grantees.iter().map(revoke));
                changes.messages.push(format!("revoked on {} from {}", scope_text(&scope, str::to_owned), quoted(grantees)));
            }
            AccountStatement::RevokeEverything(grantees) => {
                changes.list.extend(grantees.iter().cloned().map(AccountChange::RevokeEverything));
                changes.messages.push(format!("revoked all privileges from {}", quoted(grantees)));
            }
            AccountStatement::GrantRoles(roles, grantees, admin) => {
                changes
                    .list
                    .extend(pairs(grantees, roles)?.map(|(grantee, role)| AccountChange::GrantRole(grantee, role, *admin)));
                changes.messages.push(format!("granted {} to {}", quoted(roles), quoted(grantees)));
            }
            AccountStatement::RevokeRoles(roles, grantees, if_exists) => changes.revoke_roles(roles, grantees, *if_exists)?,
            AccountStatement::SetRole(_)
            | AccountStatement::ShowUsers
            | AccountStatement::ShowGrants(..)
            | AccountStatement::ShowCreateUser(_) => {}
        }
        Ok(changes)
    }

    fn create_user(&mut self, user: &UserClause, options: &AccountOptions, if_not_exists: bool) -> Result<()> {
        let (name, accounts) = (user.name.clone().unwrap_or_default(), &self.auth.accounts);
        if if_not_exists && accounts.user(&name).is_some() {
            self.messages.push(format!("user '{name}' already exists"));
            return Ok(());
        }
        // The first user changes the login of all clients.
        let is_first = accounts.users.is_empty() && self.list.is_empty() && !self.auth.objects.has_server_password();
        let first = if is_first { ", who may do everything; from now on clients need --user and --password" } else { "" };
        self.messages.push(format!("user '{name}' created{first}"));
        let identified = user.identified.clone().unwrap_or_default();
        self.list
            .push(AccountChange::CreateUser(name.clone(), stored_hash(&identified, identified.method == passwords::NATIVE)?));
        if let Some(Roles::Named(roles)) = &options.default_roles {
            check_size(roles.len(), &self.messages)?;
            self.list.extend(roles.iter().map(|role| AccountChange::GrantRole(name.clone(), role.clone(), false)));
            self.list.push(AccountChange::SetDefaultRoles(name.clone(), roles.clone()));
        }
        self.set_limits(&name, options);
        Ok(())
    }

    fn alter_user(&mut self, user: &UserClause, options: &AccountOptions, if_exists: bool) -> Result<()> {
        let (name, accounts) = (user.name.clone().unwrap_or_else(|| self.auth.user.to_owned()), &self.auth.accounts);
        if !self.auth.has_grantee(&name) {
            self.messages.push(format!("user '{name}' does not exist"));
            return if if_exists { Ok(()) } else { Err(Error::Invalid(format!("user '{name}' does not exist"))) };
        }
        let mut retains = user.retains;
        let hash = user.identified.as_ref().map(|new| {
            let current = accounts.user(&name).map_or("", |user| &user.password_hash);
            let was_native = passwords::native_digest(current).is_some();
            let native = new.method == passwords::NATIVE || new.method.is_empty() && was_native;
            // As in MySQL, two passwords share their method, and an empty one is never among two.
            if new.secret.0.is_empty() || native != was_native && !current.is_empty() {
                if retains.is_some() {
                    return Err(Error::Invalid(
                        "RETAIN CURRENT PASSWORD requires a new password that is not empty and has the same method".into(),
                    ));
                }
                retains = accounts.details(&name).old_password_hash.as_ref().map(|_| false);
            }
            stored_hash(new, native)
        });
        let hash = hash.transpose()?;
        self.messages.push(if hash.is_some() { format!("password of '{name}' set") } else { format!("user '{name}' altered") });
        self.list.extend(retains.map(|retains| AccountChange::RetainPassword(name.clone(), retains)));
        self.list.extend(hash.map(|hash| AccountChange::SetPassword(name.clone(), hash)));
        if let Some(roles) = &options.default_roles {
            self.list.push(AccountChange::SetDefaultRoles(name.clone(), Vec::from_iter(chosen_roles(self.auth, &name, roles)?)));
        }
        self.set_limits(&name, options);
        Ok(())
    }

    fn set_limits(&mut self, name: &str, options: &AccountOptions) {
        self.list.extend(options.max_connections.map(|limit| AccountChange::LimitConnections(name.to_owned(), limit)));
        self.list.extend(options.is_locked.map(|is_locked| AccountChange::Lock(name.to_owned(), is_locked)));
        self.list.extend(options.pool.clone().map(|pool| AccountChange::AssignPool(name.to_owned(), pool)));
    }

    fn drop(&mut self, kind: &str, name: &str, if_exists: bool) -> Result<()> {
        let actual = if self.auth.accounts.user(name).is_some() { "user" } else { "role" };
        match self.auth.accounts.name(name) {
            None if if_exists => self.messages.push(format!("{kind} '{name}' does not exist")),
            None => return Err(Error::Invalid(format!("{kind} '{name}' does not exist"))),
            Some(_) if actual != kind => {
                return Err(Error::Invalid(format!("'{name}' is a {actual}: use DROP {}", actual.to_uppercase())));
            }
            Some(_) => {
                self.list.push(AccountChange::Drop(name.to_owned()));
                self.messages.push(format!("{kind} '{name}' dropped"));
            }
        }
        Ok(())
    }

    fn revoke_roles(&mut self, roles: &[String], grantees: &[String], if_exists: bool) -> Result<()> {
        for (grantee, role) in pairs(grantees, roles)? {
            match chosen_roles(self.auth, &grantee, &Roles::Named(vec![role.clone()])) {
                Ok(_) => self.list.push(AccountChange::RevokeRole(grantee, role)),
                Err(_) if if_exists => {}
                Err(error) => return Err(error),
            }
        }
        self.messages.push(format!("revoked {} from {}", quoted(roles), quoted(grantees)));
        Ok(())
    }
}

fn stored_hash(identified: &Identified, native: bool) -> Result<String> {
    let secret = &identified.secret.0;
    if identified.is_hash {
        passwords::check_hash(secret, native).map(|()| secret.clone())
    } else {
        passwords::hash(secret, native)
    }
}

fn check_size(each: usize, grantees: &[String]) -> Result<()> {
    if each.saturating_mul(grantees.len()) <= MAX_CHANGES {
        return Ok(());
    }
    Err(Error::Invalid(format!("a statement may grant or revoke at most {MAX_CHANGES} privileges and roles")))
}

/// Each grantee with each role.
fn pairs<'n>(grantees: &'n [String], roles: &'n [String]) -> Result<impl Iterator<Item = (String, String)> + 'n> {
    check_size(roles.len(), grantees)?;
    Ok(grantees.iter().flat_map(move |grantee| roles.iter().map(move |role| (grantee.clone(), role.clone()))))
}

fn quoted(names: &[String]) -> String {
    format!("'{}'", names.join("', '"))
}
