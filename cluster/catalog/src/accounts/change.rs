//! Changes of accounts, as pure functions. Who may make one is decided before.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stoa_admin::{PoolCommand, ResourcePools};
use stoa_columnstore::DroppedName;

use super::{AccountExport, Accounts, Details, Objects, Permit, Right, folded};
use crate::users::key;
use crate::{Applied, CatalogError, Command, Grants, Privilege, Scope, User, missing};

/// Most bytes in the name of a user or role.
const MAX_NAME: usize = 128;

/// A change of one grantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountChange {
    /// A user and its password hash. The first one gets all privileges.
    CreateUser(String, String),
    /// A role.
    CreateRole(String),
    /// A user or role.
    Drop(String),
    /// A user and its new password hash.
    SetPassword(String, String),
    /// A user, and whether its current password becomes its old one. Otherwise it has no old one any more.
    RetainPassword(String, bool),
    /// A user, and whether it is locked.
    Lock(String, bool),
    /// A user and its limit.
    LimitConnections(String, u32),
    /// A user and its default roles.
    SetDefaultRoles(String, Vec<String>),
    /// A user and its resource pool.
    AssignPool(String, String),
    /// A grantee and privileges on one scope.
    Grant(String, Vec<Permit>),
    /// Takes privileges on one scope, also from the objects in the recycle bin that had its name.
    Revoke {
        /// The user or role.
        grantee: String,
        /// One on a table includes those on its columns.
        permits: Vec<Permit>,
        /// Everything else on that scope goes too, except the grant option.
        all: bool,
        /// Whether it is fine that none was granted.
        if_exists: bool,
    },
    /// Takes all privileges of a grantee, but no roles.
    RevokeEverything(String),
    /// A grantee, a role, and whether it comes with the admin option.
    GrantRole(String, String, bool),
    /// A grantee and a role.
    RevokeRole(String, String),
    /// Adds accounts and pools, which replace those of the same names. Grants on missing objects are left out.
    Import(Box<AccountExport>),
}

fn refused<T>(why: String) -> Result<T, CatalogError> {
    Err(CatalogError::Refused(why))
}

impl AccountChange {
    /// The change that a command of the first release makes.
    pub(crate) fn of_command(command: &Command) -> Option<AccountChange> {
        let permits = |privileges: &BTreeSet<Privilege>, scope: &Scope| {
            privileges.iter().map(|privilege| Permit::new(Right::Basic(*privilege), scope.clone())).collect()
        };
        Some(match command {
            Command::CreateUser { name, password_hash } => AccountChange::CreateUser(name.clone(), password_hash.clone()),
            Command::SetPassword { name, password_hash } => AccountChange::SetPassword(name.clone(), password_hash.clone()),
            Command::DropUser(name) => AccountChange::Drop(name.clone()),
            Command::ResourcePool(PoolCommand::Assign { user, pool }) => AccountChange::AssignPool(user.clone(), pool.clone()),
            Command::Grant { user, privileges, scope } => AccountChange::Grant(user.clone(), permits(privileges, scope)),
            Command::Revoke { user, privileges, scope } => {
                AccountChange::Revoke { grantee: user.clone(), permits: permits(privileges, scope), all: false, if_exists: false }
            }
            _ => return None,
        })
    }

    /// The command for a cluster that has no supplement yet, if there is one.
    #[must_use]
    pub fn as_command(&self) -> Option<Command> {
        let basic = |permits: &[Permit]| {
            Some((permits.iter().map(Permit::as_basic).collect::<Option<BTreeSet<_>>>()?, permits.first()?.scope.clone()))
        };
        Some(match self.clone() {
            AccountChange::CreateUser(name, password_hash) => Command::CreateUser { name, password_hash },
            AccountChange::SetPassword(name, password_hash) => Command::SetPassword { name, password_hash },
            AccountChange::Drop(name) => Command::DropUser(name),
            AccountChange::AssignPool(user, pool) => Command::ResourcePool(PoolCommand::Assign { user, pool }),
            AccountChange::Grant(user, permits) => {
                basic(&permits).map(|(privileges, scope)| Command::Grant { user, privileges, scope })?
            }
            AccountChange::Revoke { grantee: user, permits, if_exists: false, .. } => {
                basic(&permits).map(|(privileges, scope)| Command::Revoke { user, privileges, scope })?
            }
            _ => return None,
        })
    }
}

impl Accounts {
    /// The accounts and pools after all of the changes. `version` is greater than that of all earlier changes.
    ///
    /// # Errors
    /// Why one of them is refused.
    pub fn changed(
        mut self,
        mut pools: ResourcePools,
        changes: &[AccountChange],
        objects: &dyn Objects,
        version: u64,
    ) -> Result<(Accounts, ResourcePools), CatalogError> {
        let last = self.administrators().next().map(|user| user.name.clone());
        changes.iter().try_for_each(|change| self.change(&mut pools, change, objects, version))?;
        if !self.users.is_empty() && self.administrators().next().is_none() {
            let last = last.or_else(|| self.users.values().next().map(|user| user.name.clone())).unwrap_or_default();
            return refused(format!(
                "user '{last}' is the last cluster administrator: GRANT CLUSTER ON *.* to another user first"
            ));
        }
        self.details.retain(|_, details| *details != Details::default());
        Ok((self, pools))
    }

    fn administrators(&self) -> impl Iterator<Item = &User> {
        let has_cluster = |user: &&User| user.grants.everywhere.contains(&Privilege::Cluster);
        self.users.values().filter(has_cluster).filter(|user| !self.details(&user.name).is_locked)
    }

    fn change(&mut self, pools: &mut ResourcePools, change: &AccountChange, objects: &dyn Objects, version: u64) -> Applied {
        match change {
            AccountChange::CreateUser(name, password_hash) => {
                self.check_new("user", name)?;
                let mut grants = Grants::default();
                if self.users.is_empty() {
                    grants.everywhere = Privilege::all_on(&Scope::Everywhere);
                } else {
                    pools.users.remove(&key(name));
                }
                self.users.insert(
                    key(name),
                    User { name: name.clone(), password_hash: password_hash.clone(), grants, created: version },
                );
            }
            AccountChange::CreateRole(name) => {
                self.check_new("role", name)?;
                self.details.insert(key(name), Details { role: Some(name.clone()), ..Details::default() });
            }
            AccountChange::Drop(name) => self.drop(name, objects).map(|()| drop(pools.users.remove(&key(name))))?,
            AccountChange::SetPassword(name, hash) => self.user_mut(name)?.password_hash.clone_from(hash),
            AccountChange::RetainPassword(name, retains) => {
                let current = self.user_mut(name)?.password_hash.clone();
                self.user_details(name)?.old_password_hash = retains.then_some(current);
            }
            AccountChange::Lock(name, is_locked) => self.user_details(name)?.is_locked = *is_locked,
            AccountChange::LimitConnections(name, limit) => self.user_details(name)?.max_connections = *limit,
            AccountChange::SetDefaultRoles(name, roles) => {
                let details = self.user_details(name)?;
                if let Some(role) = roles.iter().find(|role| !details.roles.contains_key(&key(role))) {
                    return refused(format!("role '{role}' is not granted to '{name}'"));
                }
                details.default_roles = roles.iter().map(|role| key(role)).collect();
            }
            AccountChange::AssignPool(user, pool) => {
                self.user_mut(user)?;
                pools.apply(&PoolCommand::Assign { user: user.clone(), pool: pool.clone() }).map_err(CatalogError::Refused)?;
            }
            AccountChange::Grant(grantee, permits) => {
                permits.iter().try_for_each(|permit| check_permit(permit, objects))?;
                self.grantee_details(grantee)?;
                permits.iter().for_each(|permit| self.insert(grantee, permit));
            }
            AccountChange::Revoke { grantee, permits, all, if_exists } => self.revoke(grantee, permits, *all, *if_exists)?,
            AccountChange::RevokeEverything(grantee) => self.grantee_details(grantee).map(drop).map(|()| {
                self.remove(grantee, |_| true);
            })?,
            AccountChange::GrantRole(grantee, role, admin) => self.grant_role(grantee, role, *admin)?,
            AccountChange::RevokeRole(grantee, role) => {
                let details = self.grantee_details(grantee)?;
                details.default_roles.remove(&key(role));
                if details.roles.remove(&key(role)).is_none() {
                    return refused(format!("role '{role}' is not granted to '{grantee}'"));
                }
            }
            AccountChange::Import(export) => self.import(pools, export, objects)?,
        }
        Ok(())
    }

    fn check_new(&self, kind: &str, name: &str) -> Applied {
        if name.trim().is_empty() || name.len() > MAX_NAME || name.contains(char::is_control) {
            let shown: String = name.chars().take(40).collect();
            return refused(format!("invalid {kind} name {shown:?}"));
        }
        let kind = if self.user(name).is_some() { "user" } else { "role" };
        self.name(name).map_or(Ok(()), |_| Err(CatalogError::Exists { kind, name: name.to_owned() }))
    }

    fn user_mut(&mut self, name: &str) -> Result<&mut User, CatalogError> {
        self.users.get_mut(&key(name)).ok_or_else(|| missing("user", name))
    }

    fn user_details(&mut self, name: &str) -> Result<&mut Details, CatalogError> {
        self.user_mut(name)?;
        self.grantee_details(name)
    }

    fn grantee_details(&mut self, name: &str) -> Result<&mut Details, CatalogError> {
        self.name(name).ok_or_else(|| missing("user", name))?;
        Ok(self.details.entry(key(name)).or_default())
    }

    /// A later grantee of the same name would take over the policies that name this one.
    fn drop(&mut self, name: &str, objects: &dyn Objects) -> Applied {
        self.grantee_details(name)?;
        for table in objects.all_tables() {
            let mut policies = table.row_policies().iter();
            if let Some(policy) = policies.find(|policy| policy.grantees.iter().any(|grantee| key(grantee) == key(name))) {
                let (table, hint) = match DroppedName::decode(&table.name) {
                    Some(dropped) => (dropped.name, "purge that table from the recycle bin"),
                    None => (table.name.as_str(), "alter or drop the policy"),
                };
                return refused(format!(
                    "cannot drop '{name}': row policy '{}' on table '{table}' names it; {hint} first",
                    policy.name
                ));
            }
        }
        self.users.remove(&key(name));
        self.details.remove(&key(name));
        for details in self.details.values_mut() {
            details.roles.remove(&key(name));
            details.default_roles.remove(&key(name));
        }
        Ok(())
    }

    fn insert(&mut self, grantee: &str, permit: &Permit) {
        if let (Some(user), Some(privilege)) = (self.users.get_mut(&key(grantee)), permit.as_basic()) {
            user.grants.on(&permit.scope).insert(privilege);
            return;
        }
        let stored = Permit { scope: folded(&permit.scope), right: permit.right, column: permit.column.as_deref().map(key) };
        self.details.entry(key(grantee)).or_default().permits.insert(stored);
    }

    /// Returns whether there were any.
    fn remove(&mut self, grantee: &str, is_meant: impl Fn(&Permit) -> bool) -> bool {
        let meant: Vec<Permit> = self.permits(grantee).into_iter().filter(is_meant).collect();
        if let Some(user) = self.users.get_mut(&key(grantee)) {
            for (privilege, permit) in meant.iter().filter_map(|permit| Some((permit.as_basic()?, permit))) {
                user.grants.on(&permit.scope).remove(&privilege);
            }
            user.grants.tidy();
        }
        let details = self.details.entry(key(grantee)).or_default();
        for permit in &meant {
            details.permits.remove(permit);
        }
        !meant.is_empty()
    }

    fn revoke(&mut self, grantee: &str, permits: &[Permit], all: bool, if_exists: bool) -> Applied {
        self.grantee_details(grantee)?;
        let Some(Permit { scope, .. }) = permits.first() else { return Ok(()) };
        let covers = |named: &Permit, held: &Permit| {
            named.right == held.right && named.column.as_deref().is_none_or(|column| Some(key(column)) == held.column)
        };
        let is_named = |held: &Permit| all && held.right != Right::GrantOption || permits.iter().any(|named| covers(named, held));
        let stored = folded(scope);
        if self.remove(grantee, |held| is_named(held) && held.original_scope().0 == stored) || if_exists {
            return Ok(());
        }
        let name = |permit: &Permit| match &permit.column {
            Some(column) => format!("{} ({column})", permit.right),
            None => permit.right.to_string(),
        };
        let names: Vec<String> = permits.iter().map(name).collect();
        let wider = permits.iter().any(|permit| self.holds(grantee, permit.right, scope));
        let hint = if wider { "; it was granted on a wider scope: revoke it there" } else { "" };
        refused(format!("user '{grantee}' was not granted {} on {scope}{hint}", names.join(", ")))
    }

    fn grant_role(&mut self, grantee: &str, role: &str, admin: bool) -> Applied {
        if self.user(role).is_some() {
            return refused(format!("'{role}' is a user, and only roles can be granted"));
        }
        self.name(role).ok_or_else(|| missing("role", role))?;
        if self.with_nested([&key(role)]).contains(key(grantee).as_str()) {
            return refused(format!("cannot grant role '{role}' to '{grantee}': the roles would form a cycle"));
        }
        *self.grantee_details(grantee)?.roles.entry(key(role)).or_default() |= admin;
        Ok(())
    }

    fn import(&mut self, pools: &mut ResourcePools, export: &AccountExport, objects: &dyn Objects) -> Applied {
        let source = &export.accounts;
        pools.pools.extend(export.pools.pools.clone());
        for name in source.grantees() {
            let (existing, imported) = (self.user(name).cloned(), source.user(name));
            if self.name(name).is_none() || existing.is_some() != imported.is_some() {
                self.check_new("account", name)?;
            }
            if let Some(user) = imported {
                // Open sessions stay, and so does a password that the export lacks.
                let kept = existing.as_ref().unwrap_or(user);
                let password_hash = if user.password_hash.is_empty() { kept } else { user }.password_hash.clone();
                let user = User { name: name.to_owned(), password_hash, grants: Grants::default(), created: kept.created };
                self.users.insert(key(name), user);
                let pool = export.pools.of_user(name).to_owned();
                pools.apply(&PoolCommand::Assign { user: name.to_owned(), pool }).map_err(CatalogError::Refused)?;
            }
            let (permits, roles, default_roles) = Default::default();
            self.details.insert(key(name), Details { permits, roles, default_roles, ..source.details(name).clone() });
            let is_valid = |permit: &&Permit| permit.is_live() && check_permit(permit, objects).is_ok();
            source.permits(name).iter().filter(is_valid).for_each(|permit| self.insert(name, permit));
        }
        for name in source.grantees() {
            let details = source.details(name);
            details.roles.iter().try_for_each(|(role, admin)| self.grant_role(name, role, *admin))?;
            self.grantee_details(name)?.default_roles.clone_from(&details.default_roles);
        }
        if objects.has_server_password()
            || self.users.is_empty()
            || self.administrators().any(|user| !user.password_hash.is_empty())
        {
            return Ok(());
        }
        refused("no imported administrator has a stored password: run CREATE USER root IDENTIFIED BY '...' first".to_owned())
    }
}

/// Refuses a privilege on something that does not exist, or to which it does not apply.
fn check_permit(Permit { scope, right, column }: &Permit, objects: &dyn Objects) -> Applied {
    let is_external = matches!(scope, Scope::Table(database, _) if objects.is_external(database));
    let table = match scope {
        Scope::Database(database) | Scope::Table(database, _) if !objects.has_database(database) => {
            return Err(missing("database", database));
        }
        Scope::Table(database, name) if !is_external && !objects.has_view_in(database, name) => {
            Some(objects.table_in(database, name).ok_or_else(|| missing("table or view", name))?)
        }
        _ => None,
    };
    if let Some(wider) = right.needs_wider(scope) {
        return refused(format!("{right} cannot be granted on {scope}: grant it on {wider}"));
    }
    let Some(column) = column else { return Ok(()) };
    if !matches!(right, Right::Basic(Privilege::Select | Privilege::Insert | Privilege::Update)) {
        return refused(format!("{right} cannot be granted on columns: only SELECT, INSERT and UPDATE can"));
    }
    if is_external {
        return Ok(());
    }
    let Some(table) = table else { return refused(format!("column privileges require a table, and {scope} is not one")) };
    let exists = table.columns.iter().any(|own| key(&own.name) == key(column));
    if exists { Ok(()) } else { Err(missing("column", column)) }
}
