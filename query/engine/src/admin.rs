//! Administrative commands on a data directory: it has backups and users, but no nodes.

use stoa_admin::AdminCommand;
use stoa_exec::{CancelToken, Progress};
use stoa_sql::internal::AccountStatement;

use crate::authorization::statements::run_account_statement;
use crate::sessions::Sessions;
use crate::sessions::report::KillScope;
use crate::{Embedded, Error, Outcome, Result, Store, databases, drop_database, show_resource_pools, text_table};

const NO_CLUSTER: &str = "this statement requires a cluster, not a data directory: use --connect HOST:PORT";

/// Runs a command on a data directory.
pub(crate) fn administer(store: &Embedded, command: &AdminCommand, cancel: &CancelToken) -> Result<Outcome> {
    let database = store.database();
    match command {
        AdminCommand::Backup { .. } | AdminCommand::Restore { .. } | AdminCommand::Backups(_) => {
            backups(store, command, None, &Progress::default(), cancel)
        }
        AdminCommand::CreateDatabase { name, if_not_exists, .. } => {
            Ok(Outcome::Done(databases::create(database, name, *if_not_exists, None)?))
        }
        AdminCommand::CreateCollatedDatabase { name, if_not_exists, collation, .. } => {
            Ok(Outcome::Done(databases::create(database, name, *if_not_exists, Some(collation))?))
        }
        AdminCommand::SetCollation { database: name, collation } => {
            Ok(Outcome::Done(databases::set_collation(database, name, collation)?))
        }
        AdminCommand::DropDatabase { name, if_exists: true } if !databases::all(database).contains(&name.to_lowercase()) => {
            Ok(Outcome::Done(format!("database {name} does not exist, skipping")))
        }
        AdminCommand::DropDatabase { name, .. } => Ok(Outcome::Done(drop_database(store, name)?)),
        AdminCommand::Databases => {
            let names: Vec<[String; 1]> = store.databases().into_iter().map(|name| [name]).collect();
            text_table(&["Database"], &names)
        }
        AdminCommand::ProcessList => Sessions::of(store).show((*store.resource_pools()).as_ref()),
        AdminCommand::KillQuery { query } => Sessions::of(store).run_kill(*query, KillScope::Query, cancel).map(Outcome::Done),
        AdminCommand::User(command) => run_account_statement(store, &AccountStatement::of_command(command), false, cancel),
        AdminCommand::ResourcePools => show_resource_pools((*store.resource_pools()).as_ref()),
        _ => Err(Error::Invalid(NO_CLUSTER.into())),
    }
}

#[cfg(feature = "backup")]
pub(crate) use crate::embedded::backups::administer as backups;

#[cfg(not(feature = "backup"))]
pub(crate) fn backups(_: &Embedded, _: &AdminCommand, _: Option<&dyn Store>, _: &Progress, _: &CancelToken) -> Result<Outcome> {
    Err(Error::no_backups())
}
