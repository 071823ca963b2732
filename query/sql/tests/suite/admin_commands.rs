//! The SQL of every administrative command parses to an equal command: nodes send commands to each other as text.

use stoa_admin::{AdminCommand, BackupsCommand, Grant, Password, UserCommand};
use stoa_sql::{Statement, parse};

/// Names and texts that would be SQL if they were not quoted.
const NAME: &str = "a\"b'; DROP TABLE t; --";

fn name() -> String {
    NAME.to_owned()
}

fn databases() -> Vec<AdminCommand> {
    let (address, all) = (|| "it's:1".to_owned(), String::new);
    let leaves = || vec![address(), "b:2".to_owned()];
    let create = |if_not_exists, partitions, redundancy, asynchronous| AdminCommand::CreateDatabase {
        name: name(),
        if_not_exists,
        partitions,
        redundancy,
        asynchronous,
    };
    vec![
        AdminCommand::AddLeaf { address: address(), group: 0 },
        AdminCommand::AddLeaf { address: address(), group: 2 },
        AdminCommand::RemoveLeaf { address: address(), force: false },
        AdminCommand::RemoveLeaf { address: address(), force: true },
        AdminCommand::AddCoordinator { address: address() },
        AdminCommand::RemoveCoordinator { address: address() },
        create(false, 0, 0, false),
        create(true, 8, 2, true),
        AdminCommand::DropDatabase { name: name(), if_exists: false },
        AdminCommand::DropDatabase { name: name(), if_exists: true },
        AdminCommand::KillQuery { query: u64::MAX },
        AdminCommand::Leaves,
        AdminCommand::Coordinators,
        AdminCommand::Databases,
        AdminCommand::Partitions { database: all() },
        AdminCommand::Partitions { database: name() },
        AdminCommand::ClusterStatus,
        AdminCommand::ClusterNodes,
        AdminCommand::ProcessList,
        AdminCommand::DetachLeaf { address: address(), force: false },
        AdminCommand::DetachLeaf { address: address(), force: true },
        AdminCommand::AttachLeaf { address: all() },
        AdminCommand::AttachLeaf { address: address() },
        AdminCommand::Recover { leaves: leaves() },
        AdminCommand::ExplainRecover { leaves: leaves() },
    ]
}

fn moves() -> Vec<AdminCommand> {
    let mut all = vec![
        AdminCommand::RestoreRedundancy { database: name() },
        AdminCommand::ExplainRestoreRedundancy { database: name() },
        AdminCommand::SetRedundancy { database: name(), redundancy: 3 },
        AdminCommand::ExplainSetRedundancy { database: name(), redundancy: 3 },
        AdminCommand::SplitPartitions { database: name() },
        AdminCommand::ExplainSplitPartitions { database: name() },
        AdminCommand::ClearOrphans,
        AdminCommand::ExplainClearOrphans,
    ];
    for database in [String::new(), name()] {
        all.push(AdminCommand::CancelRebalance { database: database.clone() });
        all.push(AdminCommand::RebalanceStatus { database: database.clone() });
        for full in [false, true] {
            all.push(AdminCommand::Rebalance { database: database.clone(), full });
            all.push(AdminCommand::ExplainRebalance { database: database.clone(), full });
        }
    }
    all
}

fn backups() -> Vec<AdminCommand> {
    let place = name;
    let restore = |database, new_name| BackupsCommand::Restore { database, new_name, place: place(), backup: name() };
    let mut all: Vec<AdminCommand> = [
        BackupsCommand::List { place: place() },
        BackupsCommand::Check { place: place(), backup: String::new() },
        BackupsCommand::Check { place: place(), backup: name() },
        restore(name(), name()),
        restore(String::new(), String::new()),
        BackupsCommand::Drop { place: place(), backup: name(), force: false },
        BackupsCommand::Drop { place: place(), backup: name(), force: true },
        BackupsCommand::RestoreTable {
            database: "d".into(),
            table: name(),
            new_database: "e".into(),
            new_name: name(),
            place: place(),
            backup: name(),
        },
        BackupsCommand::DropOld { place: place(), keep: 3, days: false },
        BackupsCommand::DropOld { place: place(), keep: 30, days: true },
    ]
    .map(AdminCommand::Backups)
    .into();
    for database in [String::new(), name()] {
        all.push(AdminCommand::Backup { database: database.clone(), to: place(), incremental: database.is_empty() });
        all.push(AdminCommand::Restore { new_name: database.clone(), database, from: place() });
    }
    all
}

fn users() -> Vec<AdminCommand> {
    let password = || Password(name());
    let grant = |privileges: &[&str], database: &str, table: &str| Grant {
        privileges: privileges.iter().map(|privilege| (*privilege).to_owned()).collect(),
        database: database.to_owned(),
        table: table.to_owned(),
        user: name(),
    };
    [
        UserCommand::Create { name: name(), password: password(), if_not_exists: false, method: String::new() },
        UserCommand::Create { name: name(), password: password(), if_not_exists: true, method: "mysql_native_password".into() },
        UserCommand::Drop { name: name(), if_exists: false },
        UserCommand::Drop { name: name(), if_exists: true },
        UserCommand::SetPassword { name: name(), password: password(), method: "caching_sha2_password".into() },
        UserCommand::Grant(grant(&[], "", "")),
        UserCommand::Grant(grant(&["SELECT", "INSERT"], NAME, "")),
        UserCommand::Grant(grant(&["SELECT"], "*", "")),
        UserCommand::Revoke(grant(&[], "", NAME)),
        UserCommand::Revoke(grant(&["ALTER"], NAME, NAME)),
        UserCommand::List,
        UserCommand::Grants { user: String::new() },
        UserCommand::Grants { user: name() },
    ]
    .map(AdminCommand::User)
    .into()
}

#[test]
fn commands_are_what_their_sql_parses_to() {
    for command in [databases(), moves(), backups(), users()].concat() {
        let sql = command.sql();
        match parse(&sql).unwrap_or_else(|error| panic!("{sql}: {error}")).as_slice() {
            [Statement::Admin(parsed)] => assert_eq!(*parsed, command, "{sql}"),
            other => panic!("{sql}: {other:?}"),
        }
    }
}
