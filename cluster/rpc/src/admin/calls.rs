//! The calls of `admin.capnp`. One table has the method and the parameters of each command; the caller's and the server's side are made from
//! it, so that neither can write what the other does not read.

use std::sync::Arc;

use capnp::capability::Rc;
use stoa_schema::admin_capnp::admin;

use super::messages::{read_rows, read_text, write_rows, write_text};
use super::{AdminCommand, AdminReply, BackupsCommand, Grant, Password, UserCommand};
use crate::io::blocking;
use crate::messages::read_texts;
use crate::peer::server::CancelOnDrop;
use crate::session::{Cancelled, SessionService};
use crate::{Cause, Failure, FailureKind, Result};

/// The administration of a session's cluster as an RPC object.
pub(crate) struct AdminServer(pub Arc<dyn SessionService>);

impl AdminServer {
    /// Runs a command, which is cancelled when its call is dropped.
    async fn run(&self, command: AdminCommand) -> Result<AdminReply> {
        let (session, cancelled) = (self.0.clone(), Cancelled::default());
        let _cancel = CancelOnDrop(cancelled.clone());
        blocking(move || session.admin(&command, &cancelled)).await
    }
}

/// Writes a parameter.
macro_rules! set {
    (text $request:ident $set:ident $value:ident) => {
        $request.get().$set(&$value)
    };
    (texts $request:ident $set:ident $value:ident) => {
        $request.get().$set(&$value[..])?
    };
    (plain $request:ident $set:ident $value:ident) => {
        $request.get().$set($value)
    };
}

/// Reads a parameter.
macro_rules! get {
    (text $from:ident $get:ident) => {
        $from.$get()?.to_string()?
    };
    (texts $from:ident $get:ident) => {
        read_texts($from.$get()?)?
    };
    (plain $from:ident $get:ident) => {
        $from.$get()
    };
}

/// Reads and writes the two kinds of replies.
macro_rules! reply {
    (text read $from:expr) => {
        read_text($from)
    };
    (rows read $from:expr) => {
        read_rows($from)
    };
    (text write $reply:expr, $to:expr) => {
        write_text($reply, $to)
    };
    (rows write $reply:expr, $to:expr) => {
        write_rows($reply, $to)
    };
}

/// Makes both sides of the table. The two commands for RESTORE share a method, and are written out.
macro_rules! commands {
    ($(
        $reply:ident $method:ident $request:ident ($Params:ident, $Results:ident)
        [$($command:tt)+] $($field:ident: $kind:ident $set:ident $get:ident),*;
    )*) => {
        /// Makes the call of a command.
        pub(crate) async fn call(admin: admin::Client, command: AdminCommand) -> Result<AdminReply> {
            match command {
                $($($command)+ => {
                    #[allow(unused_mut, reason = "some commands have no parameters")]
                    let mut request = admin.$request();
                    $(set!($kind request $set $field);)*
                    reply!($reply read request.send().promise.await?.get()?.get_result()?)
                })*
                AdminCommand::ResourcePool(_) | AdminCommand::ResourcePools | AdminCommand::User(UserCommand::CreateInPool { .. }) => {
                    let message = "resource pools have no administrative call: run the SQL statement";
                    Err(Failure::new(FailureKind::User, message).because(Cause::NotSupported))
                }
                AdminCommand::CreateCollatedDatabase { .. } | AdminCommand::SetCollation { .. } => {
                    let message = "collations have no administrative call: run the SQL statement";
                    Err(Failure::new(FailureKind::User, message).because(Cause::NotSupported))
                }
                AdminCommand::Restore { database, new_name, from } => restore(admin, [database, new_name, from, String::new()]).await,
                AdminCommand::Backups(BackupsCommand::Restore { database, new_name, place, backup }) => {
                    restore(admin, [database, new_name, place, backup]).await
                }
            }
        }

        impl admin::Server for AdminServer {
            $(async fn $method(self: Rc<Self>, params: admin::$Params, mut results: admin::$Results) -> capnp::Result<()> {
                #[allow(unused_variables, reason = "some commands have no parameters")]
                let from = params.get()?;
                $(let $field = get!($kind from $get);)*
                let reply = self.run($($command)+).await;
                reply!($reply write reply, results.get().init_result());
                Ok(())
            })*

            async fn restore(self: Rc<Self>, params: admin::RestoreParams, mut results: admin::RestoreResults) -> capnp::Result<()> {
                let reply = self.run(restored(params.get()?)?).await;
                write_text(reply, results.get().init_result());
                Ok(())
            }
        }
    };
}

async fn restore(admin: admin::Client, [database, new_name, place, backup]: [String; 4]) -> Result<AdminReply> {
    let mut request = admin.restore_request();
    request.get().set_database(&database);
    request.get().set_new_name(&new_name);
    request.get().set_from(&place);
    request.get().set_backup(&backup);
    read_text(request.send().promise.await?.get()?.get_result()?)
}

fn restored(from: admin::restore_params::Reader<'_>) -> capnp::Result<AdminCommand> {
    let (database, new_name) = (from.get_database()?.to_string()?, from.get_new_name()?.to_string()?);
    let (place, backup) = (from.get_from()?.to_string()?, from.get_backup()?.to_string()?);
    Ok(match backup.is_empty() {
        true => AdminCommand::Restore { database, new_name, from: place },
        false => AdminCommand::Backups(BackupsCommand::Restore { database, new_name, place, backup }),
    })
}

commands! {
    text add_leaf add_leaf_request (AddLeafParams, AddLeafResults)
        [AdminCommand::AddLeaf { address, group }]
        address: text set_address get_address, group: plain set_group get_group;
    text remove_leaf remove_leaf_request (RemoveLeafParams, RemoveLeafResults)
        [AdminCommand::RemoveLeaf { address, force }]
        address: text set_address get_address, force: plain set_force get_force;
    text add_coordinator add_coordinator_request (AddCoordinatorParams, AddCoordinatorResults)
        [AdminCommand::AddCoordinator { address }]
        address: text set_address get_address;
    text remove_coordinator remove_coordinator_request (RemoveCoordinatorParams, RemoveCoordinatorResults)
        [AdminCommand::RemoveCoordinator { address }]
        address: text set_address get_address;
    text create_database create_database_request (CreateDatabaseParams, CreateDatabaseResults)
        [AdminCommand::CreateDatabase { name, if_not_exists, partitions, redundancy, asynchronous }]
        name: text set_name get_name, if_not_exists: plain set_if_not_exists get_if_not_exists,
        partitions: plain set_partitions get_partitions, redundancy: plain set_redundancy get_redundancy,
        asynchronous: plain set_async get_async;
    text drop_database drop_database_request (DropDatabaseParams, DropDatabaseResults)
        [AdminCommand::DropDatabase { name, if_exists }]
        name: text set_name get_name, if_exists: plain set_if_exists get_if_exists;
    text kill_query kill_query_request (KillQueryParams, KillQueryResults)
        [AdminCommand::KillQuery { query }]
        query: plain set_query get_query;
    rows leaves leaves_request (LeavesParams, LeavesResults) [AdminCommand::Leaves];
    rows coordinators coordinators_request (CoordinatorsParams, CoordinatorsResults) [AdminCommand::Coordinators];
    rows databases databases_request (DatabasesParams, DatabasesResults) [AdminCommand::Databases];
    rows partitions partitions_request (PartitionsParams, PartitionsResults)
        [AdminCommand::Partitions { database }]
        database: text set_database get_database;
    rows cluster_status cluster_status_request (ClusterStatusParams, ClusterStatusResults) [AdminCommand::ClusterStatus];
    rows cluster_nodes cluster_nodes_request (ClusterNodesParams, ClusterNodesResults) [AdminCommand::ClusterNodes];
    rows process_list process_list_request (ProcessListParams, ProcessListResults) [AdminCommand::ProcessList];
    text detach_leaf detach_leaf_request (DetachLeafParams, DetachLeafResults)
        [AdminCommand::DetachLeaf { address, force }]
        address: text set_address get_address, force: plain set_force get_force;
    text attach_leaf attach_leaf_request (AttachLeafParams, AttachLeafResults)
        [AdminCommand::AttachLeaf { address }]
        address: text set_address get_address;
    text rebalance rebalance_request (RebalanceParams, RebalanceResults)
        [AdminCommand::Rebalance { database, full }]
        database: text set_database get_database, full: plain set_full get_full;
    text restore_redundancy restore_redundancy_request (RestoreRedundancyParams, RestoreRedundancyResults)
        [AdminCommand::RestoreRedundancy { database }]
        database: text set_database get_database;
    text set_redundancy set_redundancy_request (SetRedundancyParams, SetRedundancyResults)
        [AdminCommand::SetRedundancy { database, redundancy }]
        database: text set_database get_database, redundancy: plain set_redundancy get_redundancy;
    rows explain_set_redundancy explain_set_redundancy_request (ExplainSetRedundancyParams, ExplainSetRedundancyResults)
        [AdminCommand::ExplainSetRedundancy { database, redundancy }]
        database: text set_database get_database, redundancy: plain set_redundancy get_redundancy;
    text split_partitions split_partitions_request (SplitPartitionsParams, SplitPartitionsResults)
        [AdminCommand::SplitPartitions { database }]
        database: text set_database get_database;
    rows explain_split_partitions explain_split_partitions_request (ExplainSplitPartitionsParams, ExplainSplitPartitionsResults)
        [AdminCommand::ExplainSplitPartitions { database }]
        database: text set_database get_database;
    text cancel_rebalance cancel_rebalance_request (CancelRebalanceParams, CancelRebalanceResults)
        [AdminCommand::CancelRebalance { database }]
        database: text set_database get_database;
    rows clear_orphans clear_orphans_request (ClearOrphansParams, ClearOrphansResults) [AdminCommand::ClearOrphans];
    rows explain_rebalance explain_rebalance_request (ExplainRebalanceParams, ExplainRebalanceResults)
        [AdminCommand::ExplainRebalance { database, full }]
        database: text set_database get_database, full: plain set_full get_full;
    rows explain_restore_redundancy explain_restore_redundancy_request
        (ExplainRestoreRedundancyParams, ExplainRestoreRedundancyResults)
        [AdminCommand::ExplainRestoreRedundancy { database }]
        database: text set_database get_database;
    rows explain_clear_orphans explain_clear_orphans_request (ExplainClearOrphansParams, ExplainClearOrphansResults)
        [AdminCommand::ExplainClearOrphans];
    rows rebalance_status rebalance_status_request (RebalanceStatusParams, RebalanceStatusResults)
        [AdminCommand::RebalanceStatus { database }]
        database: text set_database get_database;
    text backup backup_request (BackupParams, BackupResults)
        [AdminCommand::Backup { database, to, incremental }]
        database: text set_database get_database, to: text set_to get_to, incremental: plain set_incremental get_incremental;
    rows backups backups_request (BackupsParams, BackupsResults)
        [AdminCommand::Backups(BackupsCommand::List { place })]
        place: text set_place get_place;
    rows check_backups check_backups_request (CheckBackupsParams, CheckBackupsResults)
        [AdminCommand::Backups(BackupsCommand::Check { place, backup })]
        place: text set_place get_place, backup: text set_backup get_backup;
    text drop_backup drop_backup_request (DropBackupParams, DropBackupResults)
        [AdminCommand::Backups(BackupsCommand::Drop { place, backup, force })]
        place: text set_place get_place, backup: text set_backup get_backup, force: plain set_force get_force;
    text drop_backups drop_backups_request (DropBackupsParams, DropBackupsResults)
        [AdminCommand::Backups(BackupsCommand::DropOld { place, keep, days })]
        place: text set_place get_place, keep: plain set_keep get_keep, days: plain set_days get_days;
    text restore_table restore_table_request (RestoreTableParams, RestoreTableResults)
        [AdminCommand::Backups(BackupsCommand::RestoreTable { database, table, new_database, new_name, place, backup })]
        database: text set_database get_database, table: text set_table get_table,
        new_database: text set_new_database get_new_database, new_name: text set_new_name get_new_name,
        place: text set_place get_place, backup: text set_backup get_backup;
    text recover recover_request (RecoverParams, RecoverResults)
        [AdminCommand::Recover { leaves }]
        leaves: texts set_leaves get_leaves;
    rows explain_recover explain_recover_request (ExplainRecoverParams, ExplainRecoverResults)
        [AdminCommand::ExplainRecover { leaves }]
        leaves: texts set_leaves get_leaves;
    text create_user create_user_request (CreateUserParams, CreateUserResults)
        [AdminCommand::User(UserCommand::Create { name, password: Password(password), if_not_exists, method })]
        name: text set_name get_name, password: text set_password get_password,
        if_not_exists: plain set_if_not_exists get_if_not_exists, method: text set_method get_method;
    text drop_user drop_user_request (DropUserParams, DropUserResults)
        [AdminCommand::User(UserCommand::Drop { name, if_exists })]
        name: text set_name get_name, if_exists: plain set_if_exists get_if_exists;
    text set_password set_password_request (SetPasswordParams, SetPasswordResults)
        [AdminCommand::User(UserCommand::SetPassword { name, password: Password(password), method })]
        name: text set_name get_name, password: text set_password get_password, method: text set_method get_method;
    text grant grant_request (GrantParams, GrantResults)
        [AdminCommand::User(UserCommand::Grant(Grant { privileges, database, table, user }))]
        privileges: texts set_privileges get_privileges, database: text set_database get_database,
        table: text set_table get_table, user: text set_user get_user;
    text revoke revoke_request (RevokeParams, RevokeResults)
        [AdminCommand::User(UserCommand::Revoke(Grant { privileges, database, table, user }))]
        privileges: texts set_privileges get_privileges, database: text set_database get_database,
        table: text set_table get_table, user: text set_user get_user;
    rows users users_request (UsersParams, UsersResults) [AdminCommand::User(UserCommand::List)];
    rows grants grants_request (GrantsParams, GrantsResults)
        [AdminCommand::User(UserCommand::Grants { user })]
        user: text set_user get_user;
}

#[cfg(test)]
mod tests {
    use capnp_rpc::new_client;
    use parking_lot::Mutex;

    use super::*;
    use crate::session::{Answer, PreparedService, StatementOutcome, TableLoad};
    use crate::{Failure, FailureKind};

    /// A session that keeps the commands that it gets.
    #[derive(Default)]
    struct Recorder(Mutex<Vec<AdminCommand>>);

    fn nothing<T>() -> Result<T> {
        Err(Failure::new(FailureKind::Fatal, "this session runs commands only"))
    }

    impl SessionService for Recorder {
        fn execute(&self, _: &str, _: &mut dyn Answer, _: &Cancelled) -> Result<()> {
            nothing()
        }

        fn execute_plan(&self, _: &[u8], _: &mut dyn Answer, _: &Cancelled) -> Result<()> {
            nothing()
        }

        fn prepare(&self, _: &str) -> Result<Arc<dyn PreparedService>> {
            nothing()
        }

        fn load(&self, _: &str, _: u64) -> Result<Box<dyn TableLoad>> {
            nothing()
        }

        fn outcome(&self, _: &str, _: &[u64], _: &Cancelled) -> Result<StatementOutcome> {
            nothing()
        }

        fn in_transaction(&self) -> bool {
            false
        }

        fn describe(&self, _: &str) -> Result<Vec<u8>> {
            nothing()
        }

        fn names(&self) -> Result<Vec<String>> {
            nothing()
        }

        fn admin(&self, command: &AdminCommand, _: &Cancelled) -> Result<AdminReply> {
            self.0.lock().push(command.clone());
            nothing()
        }
    }

    fn of_nodes() -> Vec<AdminCommand> {
        let (name, address, database) = (|| "n".to_owned(), || "a:1".to_owned(), || "d".to_owned());
        let leaves = || vec![address(), "b:2".to_owned()];
        vec![
            AdminCommand::AddLeaf { address: address(), group: 2 },
            AdminCommand::RemoveLeaf { address: address(), force: true },
            AdminCommand::AddCoordinator { address: address() },
            AdminCommand::RemoveCoordinator { address: address() },
            AdminCommand::CreateDatabase { name: name(), if_not_exists: true, partitions: 8, redundancy: 2, asynchronous: true },
            AdminCommand::DropDatabase { name: name(), if_exists: true },
            AdminCommand::KillQuery { query: 7 },
            AdminCommand::Leaves,
            AdminCommand::Coordinators,
            AdminCommand::Databases,
            AdminCommand::Partitions { database: database() },
            AdminCommand::ClusterStatus,
            AdminCommand::ClusterNodes,
            AdminCommand::ProcessList,
            AdminCommand::DetachLeaf { address: address(), force: true },
            AdminCommand::AttachLeaf { address: address() },
            AdminCommand::Rebalance { database: database(), full: true },
            AdminCommand::RestoreRedundancy { database: database() },
            AdminCommand::CancelRebalance { database: database() },
            AdminCommand::SetRedundancy { database: database(), redundancy: 3 },
            AdminCommand::ExplainSetRedundancy { database: database(), redundancy: 3 },
            AdminCommand::SplitPartitions { database: database() },
            AdminCommand::ExplainSplitPartitions { database: database() },
            AdminCommand::ClearOrphans,
            AdminCommand::ExplainRebalance { database: database(), full: true },
            AdminCommand::ExplainRestoreRedundancy { database: database() },
            AdminCommand::ExplainClearOrphans,
            AdminCommand::RebalanceStatus { database: database() },
            AdminCommand::Recover { leaves: leaves() },
            AdminCommand::ExplainRecover { leaves: leaves() },
        ]
    }

    fn of_backups_and_users() -> Vec<AdminCommand> {
        let text = |text: &str| text.to_owned();
        let (place, backup) = (|| text("/b"), || text("1-2"));
        let restore = BackupsCommand::Restore { database: text("d"), new_name: text("e"), place: place(), backup: backup() };
        let backups = [
            BackupsCommand::List { place: place() },
            BackupsCommand::Check { place: place(), backup: backup() },
            restore,
            BackupsCommand::Drop { place: place(), backup: backup(), force: true },
            BackupsCommand::DropOld { place: place(), keep: 3, days: true },
        ];
        let grant = Grant { privileges: vec![text("SELECT")], database: text("d"), table: text("t"), user: text("ada") };
        let users = [
            UserCommand::Create { name: text("ada"), password: Password(text("x")), if_not_exists: true, method: text("m") },
            UserCommand::Drop { name: text("ada"), if_exists: true },
            UserCommand::SetPassword { name: text("ada"), password: Password(text("y")), method: text("m") },
            UserCommand::Grant(grant.clone()),
            UserCommand::Revoke(grant),
            UserCommand::List,
            UserCommand::Grants { user: text("ada") },
        ];
        let whole = [
            AdminCommand::Backup { database: text("d"), to: place(), incremental: true },
            AdminCommand::Restore { database: text("d"), new_name: text("e"), from: place() },
        ];
        whole.into_iter().chain(backups.map(AdminCommand::Backups)).chain(users.map(AdminCommand::User)).collect()
    }

    #[test]
    fn every_command_arrives_as_it_was_sent() {
        let commands = [of_nodes(), of_backups_and_users()].concat();
        let recorder = Arc::new(Recorder::default());
        let (server, sent) = (AdminServer(recorder.clone()), commands.clone());
        let answered = crate::Io::start("test-io").unwrap().call(|| async move {
            let admin: admin::Client = new_client(server);
            for command in sent {
                let failure = call(admin.clone(), command.clone()).await.unwrap_err();
                assert_eq!(failure.message, "this session runs commands only", "{command:?}");
            }
            Ok(())
        });
        assert_eq!(answered, Ok(()));
        assert_eq!(*recorder.0.lock(), commands);
    }
}
