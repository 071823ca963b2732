//! Statements about users, roles and privileges: the successor of [`UserCommand`].

use stoa_admin::{AdminCommand, Grant, Password, PoolCommand, UserCommand};

use super::{Access, Statement};

/// The privileges that [`UserCommand`] can carry to a node of the first release.
const BASIC: [&str; 9] = ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "CLUSTER", "FILE"];

/// A statement about accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountStatement {
    /// `CREATE USER`, and whether it has IF NOT EXISTS.
    CreateUsers(Vec<UserClause>, AccountOptions, bool),
    /// `ALTER USER`, `SET PASSWORD` or `SET DEFAULT ROLE`, and whether it has IF EXISTS.
    AlterUsers(Vec<UserClause>, AccountOptions, bool),
    /// `CREATE ROLE`, and whether it has IF NOT EXISTS.
    CreateRoles(Vec<String>, bool),
    /// `DROP USER`, and whether it has IF EXISTS.
    DropUsers(Vec<String>, bool),
    /// `DROP ROLE`, and whether it has IF EXISTS.
    DropRoles(Vec<String>, bool),
    /// `GRANT` of privileges to grantees, and whether it has WITH GRANT OPTION.
    Grant(Privileges, Vec<String>, bool),
    /// `REVOKE` of privileges from grantees, and whether it has IF EXISTS.
    Revoke(Privileges, Vec<String>, bool),
    /// `REVOKE ALL, GRANT OPTION FROM` grantees.
    RevokeEverything(Vec<String>),
    /// `GRANT` of roles to grantees, and whether it has WITH ADMIN OPTION.
    GrantRoles(Vec<String>, Vec<String>, bool),
    /// `REVOKE` of roles from grantees, and whether it has IF EXISTS.
    RevokeRoles(Vec<String>, Vec<String>, bool),
    /// `SET ROLE`; `None` is DEFAULT.
    SetRole(Option<Roles>),
    /// `SHOW USERS`.
    ShowUsers,
    /// `SHOW GRANTS` for a grantee or the session's user, with the roles of USING.
    ShowGrants(Option<String>, Vec<String>),
    /// `SHOW CREATE USER` for a user or that of the session.
    ShowCreateUser(Option<String>),
}

/// One user of CREATE USER or ALTER USER.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserClause {
    /// `None` is CURRENT_USER.
    pub name: Option<String>,
    /// `IDENTIFIED ...`.
    pub identified: Option<Identified>,
    /// `RETAIN CURRENT PASSWORD` is true, and `DISCARD OLD PASSWORD` false.
    pub retains: Option<bool>,
}

/// `IDENTIFIED [WITH method] BY 'password' | AS 'hash'`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identified {
    /// Empty without WITH.
    pub method: String,
    /// The password or its hash.
    pub secret: Password,
    /// Whether it is a hash.
    pub is_hash: bool,
}

/// The clauses that apply to all users of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountOptions {
    /// `DEFAULT ROLE`.
    pub default_roles: Option<Roles>,
    /// `MAX_USER_CONNECTIONS`.
    pub max_connections: Option<u32>,
    /// `ACCOUNT LOCK` or `UNLOCK`.
    pub is_locked: Option<bool>,
    /// `DEFAULT RESOURCE POOL`.
    pub pool: Option<String>,
}

/// Some of the roles of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Roles {
    /// These; empty for NONE.
    Named(Vec<String>),
    /// All but these.
    AllExcept(Vec<String>),
}

/// The privileges and the object of GRANT or REVOKE.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Privileges {
    /// Each name in upper case with its columns; empty for ALL.
    pub named: Vec<(String, Vec<String>)>,
    /// As [`Grant::database`].
    pub database: String,
    /// As [`Grant::table`].
    pub object: String,
    /// `ON FUNCTION`.
    pub is_function: bool,
}

impl AccountStatement {
    /// What it does.
    #[must_use]
    pub fn access(&self) -> Access {
        match self {
            Self::SetRole(_) => Access::Session,
            Self::ShowUsers | Self::ShowGrants(..) | Self::ShowCreateUser(_) => Access::Read,
            _ => Access::Admin,
        }
    }

    /// The users and roles that it changes. The session's user is left out if it is not named.
    #[must_use]
    pub fn grantees(&self) -> Vec<String> {
        match self {
            Self::CreateUsers(users, ..) | Self::AlterUsers(users, ..) => {
                users.iter().filter_map(|user| user.name.clone()).collect()
            }
            Self::CreateRoles(names, _)
            | Self::DropUsers(names, _)
            | Self::DropRoles(names, _)
            | Self::Grant(_, names, _)
            | Self::Revoke(_, names, _)
            | Self::RevokeEverything(names)
            | Self::GrantRoles(_, names, _)
            | Self::RevokeRoles(_, names, _) => names.clone(),
            Self::SetRole(_) | Self::ShowUsers | Self::ShowGrants(..) | Self::ShowCreateUser(_) => vec![],
        }
    }

    /// The statement that a command stands for.
    #[must_use]
    pub fn of_command(command: &UserCommand) -> AccountStatement {
        let user = |name: &String, password: &Password, method: &String| {
            let identified = Identified { method: method.clone(), secret: password.clone(), is_hash: false };
            vec![UserClause { name: Some(name.clone()), identified: Some(identified), retains: None }]
        };
        let privileges = |grant: &Grant| Privileges {
            named: grant.privileges.iter().map(|name| (name.clone(), vec![])).collect(),
            database: grant.database.clone(),
            object: grant.table.clone(),
            is_function: false,
        };
        match command {
            UserCommand::Create { name, password, if_not_exists, method } => {
                Self::CreateUsers(user(name, password, method), AccountOptions::default(), *if_not_exists)
            }
            UserCommand::CreateInPool { create, pool } => match Self::of_command(create) {
                Self::CreateUsers(users, options, if_not_exists) => {
                    Self::CreateUsers(users, AccountOptions { pool: Some(pool.clone()), ..options }, if_not_exists)
                }
                other => other,
            },
            UserCommand::Drop { name, if_exists } => Self::DropUsers(vec![name.clone()], *if_exists),
            UserCommand::SetPassword { name, password, method } => {
                Self::AlterUsers(user(name, password, method), AccountOptions::default(), false)
            }
            UserCommand::Grant(grant) => Self::Grant(privileges(grant), vec![grant.user.clone()], false),
            UserCommand::Revoke(grant) => Self::Revoke(privileges(grant), vec![grant.user.clone()], false),
            UserCommand::List => Self::ShowUsers,
            UserCommand::Grants { user } => Self::ShowGrants(Some(user.clone()).filter(|user| !user.is_empty()), vec![]),
        }
    }

    /// The command of the first release that does the same, if there is one.
    #[must_use]
    pub fn as_command(&self) -> Option<AdminCommand> {
        let grant = |privileges: &Privileges, grantees: &[String]| {
            let names: Vec<String> = privileges.named.iter().map(|(name, _)| name.clone()).collect();
            let (database, table, user) = (privileges.database.clone(), privileges.object.clone(), grantees.first()?.clone());
            names.iter().all(|name| BASIC.contains(&name.as_str())).then_some(Grant { privileges: names, database, table, user })
        };
        let command = match self {
            Self::CreateUsers(users, options, if_not_exists) => {
                let (name, Identified { method, secret, .. }) = (users.first()?.name.clone()?, users[0].identified.clone()?);
                let create = UserCommand::Create { name, password: secret, if_not_exists: *if_not_exists, method };
                match options.pool.clone() {
                    Some(pool) => UserCommand::CreateInPool { create: Box::new(create), pool },
                    None => create,
                }
            }
            Self::AlterUsers(users, options, false) => match (&users[..], options.pool.clone()) {
                ([UserClause { name: Some(user), identified: None, retains: None }], Some(pool)) => {
                    let is_all = *options == AccountOptions { pool: Some(pool.clone()), ..AccountOptions::default() };
                    return is_all.then(|| AdminCommand::ResourcePool(PoolCommand::Assign { user: user.clone(), pool }));
                }
                ([UserClause { name: Some(name), identified: Some(new), .. }], None) => {
                    UserCommand::SetPassword { name: name.clone(), password: new.secret.clone(), method: new.method.clone() }
                }
                _ => return None,
            },
            Self::DropUsers(names, if_exists) => UserCommand::Drop { name: names.first()?.clone(), if_exists: *if_exists },
            Self::Grant(privileges, grantees, _) => UserCommand::Grant(grant(privileges, grantees)?),
            Self::Revoke(privileges, grantees, _) => UserCommand::Revoke(grant(privileges, grantees)?),
            Self::ShowUsers => UserCommand::List,
            Self::ShowGrants(user, _) => UserCommand::Grants { user: user.clone().unwrap_or_default() },
            _ => return None,
        };
        // Whatever the command cannot express is missing from the way back.
        (Self::of_command(&command) == *self).then_some(AdminCommand::User(command))
    }
}

impl Statement {
    /// The statement about accounts that this is, in either form.
    #[doc(hidden)]
    #[must_use]
    pub fn about_accounts(&self) -> Option<AccountStatement> {
        match self {
            Statement::Accounts(statement) => Some((**statement).clone()),
            Statement::Admin(AdminCommand::User(command)) => Some(AccountStatement::of_command(command)),
            Statement::Admin(AdminCommand::ResourcePool(PoolCommand::Assign { user, pool })) => {
                let users = vec![UserClause { name: Some(user.clone()), ..UserClause::default() }];
                Some(AccountStatement::AlterUsers(
                    users,
                    AccountOptions { pool: Some(pool.clone()), ..AccountOptions::default() },
                    false,
                ))
            }
            _ => None,
        }
    }
}
