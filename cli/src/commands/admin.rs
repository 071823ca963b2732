//! `stoa admin`: the administration of a cluster from the command line.

use std::io::IsTerminal;

use stoa_client::{AdminCommand as Call, BackupsCommand as Backups, Grant, Password, UserCommand};
use stoa_engine::Outcome;

use super::check::damaged;
use crate::args::{AdminArgs, AdminCommand, BackupsCommand, Scope};
use crate::connection::Connection;
use crate::{Error, Result, output, progress};

/// Runs the command.
///
/// # Errors
/// If no cluster is named or can be reached, or the command fails.
pub fn run(args: &AdminArgs) -> Result<()> {
    let nowhere = || Error::Invalid("no cluster specified: use --connect HOST:PORT".into());
    if args.engine.connect.is_empty() {
        return Err(nowhere());
    }
    let Connection::Cluster(cluster) = Connection::open(&args.engine)? else { return Err(nowhere()) };
    if let AdminCommand::Recover { leaves, explain: false, yes } = &args.command {
        let planned = cluster.admin(&Call::ExplainRecover { leaves: leaves.clone() })?;
        print(args, &planned)?;
        if !yes && !agrees()? {
            return Err(Error::Invalid("nothing was done".into()));
        }
    }
    let outcome = progress::watch(|_| cluster.admin(&call(&args.command)))?;
    if let Outcome::Done(done) = &outcome {
        // Not among rows, which a program may read.
        crate::errln!("{done}");
    }
    print(args, &outcome)?;
    match (&args.command, damaged(&outcome)) {
        (AdminCommand::Backups(BackupsCommand::CheckBackups { .. }), damages @ 1..) => Err(Error::Damaged(damages)),
        _ => Ok(()),
    }
}

fn print(args: &AdminArgs, outcome: &Outcome) -> Result<()> {
    let (mut out, mut printer) = (std::io::stdout(), output::Printer::new(args.format));
    printer.outcome(&mut out, outcome)?;
    Ok(printer.finish(&mut out)?)
}

/// Asks for a confirmation at the terminal.
fn agrees() -> Result<bool> {
    if !std::io::stdin().is_terminal() {
        return Err(Error::Invalid("nothing was done: use --yes to confirm".into()));
    }
    std::io::Write::write_all(&mut std::io::stderr(), b"Make this the catalog of the cluster? [y/N] ")?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

fn granted(privileges: &[String], on: &Scope, user: &str) -> Grant {
    let all = matches!(privileges, [all] if all.eq_ignore_ascii_case("ALL"));
    let (Scope { database, table }, user) = (on.clone(), user.to_owned());
    Grant { privileges: if all { vec![] } else { privileges.to_vec() }, database, table, user }
}

fn backups_call(command: &BackupsCommand) -> Call {
    match command {
        BackupsCommand::Backup { of, to, incremental } => {
            Call::Backup { database: of.clone(), to: to.clone(), incremental: *incremental }
        }
        BackupsCommand::Restore { of, from, backup, new_name } => {
            let (database, new_name) = (of.clone(), new_name.clone().unwrap_or_default());
            match backup.clone() {
                None => Call::Restore { database, new_name, from: from.clone() },
                Some(backup) => Call::Backups(Backups::Restore { database, new_name, place: from.clone(), backup }),
            }
        }
        BackupsCommand::RestoreTable { of, table, from, backup, new_name, into } => {
            let [new_database, new_name, backup] = [into, new_name, backup].map(|name| name.clone().unwrap_or_default());
            Call::Backups(Backups::RestoreTable {
                database: of.clone(),
                table: table.clone(),
                new_database,
                new_name,
                place: from.clone(),
                backup,
            })
        }
        BackupsCommand::Backups { place } => Call::Backups(Backups::List { place: place.clone() }),
        BackupsCommand::CheckBackups { place, backup } => {
            Call::Backups(Backups::Check { place: place.clone(), backup: backup.clone().unwrap_or_default() })
        }
        BackupsCommand::DropBackup { backup, place, force } => {
            Call::Backups(Backups::Drop { place: place.clone(), backup: backup.clone(), force: *force })
        }
        BackupsCommand::DropBackups { place, keep, keep_days } => Call::Backups(Backups::DropOld {
            place: place.clone(),
            keep: keep_days.or(*keep).unwrap_or(u32::MAX),
            days: keep_days.is_some(),
        }),
    }
}

fn call(command: &AdminCommand) -> Call {
    match command {
        AdminCommand::CreateUser { name, identified_by, if_not_exists } => Call::User(UserCommand::Create {
            name: name.clone(),
            password: Password(identified_by.clone()),
            if_not_exists: *if_not_exists,
            method: String::new(),
        }),
        AdminCommand::DropUser { name, if_exists } => Call::User(UserCommand::Drop { name: name.clone(), if_exists: *if_exists }),
        AdminCommand::SetPassword { name, identified_by } => {
            let password = Password(identified_by.clone());
            Call::User(UserCommand::SetPassword { name: name.clone(), password, method: String::new() })
        }
        AdminCommand::Grant { privileges, on, to } => Call::User(UserCommand::Grant(granted(privileges, on, to))),
        AdminCommand::Revoke { privileges, on, from } => Call::User(UserCommand::Revoke(granted(privileges, on, from))),
        AdminCommand::Users => Call::User(UserCommand::List),
        AdminCommand::Grants { of } => Call::User(UserCommand::Grants { user: of.clone().unwrap_or_default() }),
        AdminCommand::AddLeaf { address, group } => Call::AddLeaf { address: address.clone(), group: group.unwrap_or(0) },
        AdminCommand::RemoveLeaf { address, force } => Call::RemoveLeaf { address: address.clone(), force: *force },
        AdminCommand::AddCoordinator { address } => Call::AddCoordinator { address: address.clone() },
        AdminCommand::RemoveCoordinator { address } => Call::RemoveCoordinator { address: address.clone() },
        AdminCommand::CreateDatabase { name, if_not_exists, partitions, redundancy, asynchronous } => Call::CreateDatabase {
            name: name.clone(),
            if_not_exists: *if_not_exists,
            partitions: partitions.unwrap_or(0),
            redundancy: redundancy.unwrap_or(0),
            asynchronous: *asynchronous,
        },
        AdminCommand::DropDatabase { name, if_exists } => Call::DropDatabase { name: name.clone(), if_exists: *if_exists },
        AdminCommand::Kill { query } => Call::KillQuery { query: *query },
        AdminCommand::Leaves => Call::Leaves,
        AdminCommand::Coordinators => Call::Coordinators,
        AdminCommand::Databases => Call::Databases,
        AdminCommand::Partitions { of } => Call::Partitions { database: of.clone().unwrap_or_default() },
        AdminCommand::Status => Call::ClusterStatus,
        AdminCommand::Processes => Call::ProcessList,
        AdminCommand::DetachLeaf { address, force } => Call::DetachLeaf { address: address.clone(), force: *force },
        AdminCommand::AttachLeaf { address } => Call::AttachLeaf { address: address.clone().unwrap_or_default() },
        AdminCommand::Rebalance { of, full, explain: false } => {
            Call::Rebalance { database: of.clone().unwrap_or_default(), full: *full }
        }
        AdminCommand::Rebalance { of, full, explain: true } => {
            Call::ExplainRebalance { database: of.clone().unwrap_or_default(), full: *full }
        }
        AdminCommand::RestoreRedundancy { of, explain: false } => Call::RestoreRedundancy { database: of.clone() },
        AdminCommand::RestoreRedundancy { of, explain: true } => Call::ExplainRestoreRedundancy { database: of.clone() },
        AdminCommand::SetRedundancy { of, redundancy, explain: false } => {
            Call::SetRedundancy { database: of.clone(), redundancy: *redundancy }
        }
        AdminCommand::SetRedundancy { of, redundancy, explain: true } => {
            Call::ExplainSetRedundancy { database: of.clone(), redundancy: *redundancy }
        }
        AdminCommand::SplitPartitions { of, explain: false } => Call::SplitPartitions { database: of.clone() },
        AdminCommand::SplitPartitions { of, explain: true } => Call::ExplainSplitPartitions { database: of.clone() },
        AdminCommand::RebalanceStatus { of } => Call::RebalanceStatus { database: of.clone().unwrap_or_default() },
        AdminCommand::CancelRebalance { of } => Call::CancelRebalance { database: of.clone().unwrap_or_default() },
        AdminCommand::Backups(command) => backups_call(command),
        AdminCommand::Recover { leaves, explain: false, .. } => Call::Recover { leaves: leaves.clone() },
        AdminCommand::Recover { leaves, explain: true, .. } => Call::ExplainRecover { leaves: leaves.clone() },
        AdminCommand::ClearOrphans { explain: false } => Call::ClearOrphans,
        AdminCommand::ClearOrphans { explain: true } => Call::ExplainClearOrphans,
    }
}
