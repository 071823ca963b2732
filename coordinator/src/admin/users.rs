//! Users: made, dropped, granted, shown.

use std::collections::BTreeSet;

use stoa_admin::{Grant, PoolCommand, SESSION, UserCommand};
use stoa_catalog::{Catalog, Command, Privilege, Scope};
use stoa_engine::{Error, Outcome, Result, text_table};

use super::ClusterAdmin;
use crate::access::{self, AuthContext};

impl ClusterAdmin {
    /// Changes the resource pools.
    pub(super) fn manage_pools(&self, command: &PoolCommand) -> Result<String> {
        let message = self.catalog().resource_pools.clone().apply(command).map_err(Error::Invalid)?;
        self.change(&Command::ResourcePool(command.clone()))?;
        Ok(message)
    }

    /// Runs a command about users. A user that it creates is assigned to `pool`.
    pub(super) fn manage_users(&self, command: &UserCommand, pool: Option<&str>, auth: &AuthContext<'_>) -> Result<Outcome> {
        let catalog = self.catalog();
        let done = match command {
            UserCommand::Create { name, password, if_not_exists, method } => {
                if *if_not_exists && catalog.user(name).is_some() {
                    format!("user '{name}' already exists")
                } else {
                    let password_hash = access::hash(&password.0, method == access::NATIVE)?;
                    let mut create = Command::CreateUser { name: name.clone(), password_hash };
                    if let Some(pool) = pool {
                        let assign = PoolCommand::Assign { user: name.clone(), pool: pool.to_owned() };
                        create = Command::Batch(vec![create, Command::ResourcePool(assign)]);
                    }
                    self.change(&create)?;
                    created(&catalog, name)
                }
            }
            UserCommand::CreateInPool { create, pool } => return self.manage_users(create, Some(pool), auth),
            UserCommand::Drop { name, if_exists } => {
                if *if_exists && catalog.user(name).is_none() {
                    format!("user '{name}' does not exist")
                } else {
                    self.change(&Command::DropUser(name.clone()))?;
                    format!("user '{name}' dropped")
                }
            }
            UserCommand::SetPassword { name, password, method } => {
                let was_native = || catalog.user(name).is_some_and(|user| access::native_digest(&user.password_hash).is_some());
                let native = method == access::NATIVE || method.is_empty() && was_native();
                self.change(&Command::SetPassword { name: name.clone(), password_hash: access::hash(&password.0, native)? })?;
                format!("password of '{name}' set")
            }
            UserCommand::Grant(grant) => {
                let (privileges, scope) = granted(grant, auth.database)?;
                self.change(&Command::Grant { user: grant.user.clone(), privileges, scope: scope.clone() })?;
                format!("granted on {scope} to '{}'", grant.user)
            }
            UserCommand::Revoke(grant) => {
                let (privileges, scope) = granted(grant, auth.database)?;
                self.change(&Command::Revoke { user: grant.user.clone(), privileges, scope: scope.clone() })?;
                format!("revoked on {scope} from '{}'", grant.user)
            }
            UserCommand::List => {
                let rows: Vec<[String; 1]> = catalog.users.values().map(|user| [user.name.clone()]).collect();
                return text_table(&["User"], &rows);
            }
            UserCommand::Grants { user } if user.is_empty() => return show_grants(&catalog, auth.user),
            UserCommand::Grants { user } => return show_grants(&catalog, user),
        };
        Ok(Outcome::Done(done))
    }
}

/// The first user changes the login of all clients: the message has that.
fn created(before: &Catalog, name: &str) -> String {
    if before.users.is_empty() {
        return format!("user '{name}' created, who may do everything; from now on clients need --user and --password");
    }
    format!("user '{name}' created")
}

fn granted(grant: &Grant, database: &str) -> Result<(BTreeSet<Privilege>, Scope)> {
    let scope = match (&*grant.database, &*grant.table) {
        ("", "") => Scope::Everywhere,
        (SESSION, "") => Scope::Database(database.to_owned()),
        (named, "") => Scope::Database(named.to_owned()),
        ("", table) => Scope::Table(database.to_owned(), table.to_owned()),
        (named, table) => Scope::Table(named.to_owned(), table.to_owned()),
    };
    if grant.privileges.is_empty() {
        return Ok((Privilege::all_on(&scope), scope));
    }
    Ok((named_privileges(grant)?, scope))
}

/// The privileges that a GRANT or REVOKE lists.
pub(crate) fn named_privileges(grant: &Grant) -> Result<BTreeSet<Privilege>> {
    let privilege = |name: &String| {
        Privilege::parse(name).ok_or_else(|| {
            let all: Vec<String> = Privilege::ALL.iter().map(ToString::to_string).collect();
            Error::Invalid(format!("unknown privilege {name}: valid privileges are ALL, {}", all.join(", ")))
        })
    };
    grant.privileges.iter().map(privilege).collect()
}

fn show_grants(catalog: &Catalog, name: &str) -> Result<Outcome> {
    let Some(user) = catalog.user(name) else {
        if catalog.users.is_empty() {
            return Err(Error::Invalid("this cluster has no users: access is unrestricted".into()));
        }
        return Err(Error::Invalid(format!("user '{name}' does not exist")));
    };
    let row = |(scope, privileges): (Scope, BTreeSet<Privilege>)| {
        let names: Vec<String> = privileges.iter().map(ToString::to_string).collect();
        [format!("GRANT {} ON {scope} TO '{}'", names.join(", "), user.name)]
    };
    let rows: Vec<[String; 1]> = user.grants.list().into_iter().map(row).collect();
    text_table(&["Grants"], &rows)
}
