//! Administrative commands as plain values.
//!
//! SQL, the administrative RPC and the command line all make an [`AdminCommand`], and a store runs it. Between nodes a command travels as
//! its SQL text ([`AdminCommand::sql`]), which parses to an equal command.

#![forbid(unsafe_code)]

mod address;
mod backups;
mod effect;
mod identifier;
mod resource_pools;
mod table_locks;
mod users;

pub use address::parse_address;
pub use effect::Effect;
pub use identifier::{backquote_identifier, quote_identifier};

pub use backups::BackupsCommand;
pub use resource_pools::{DEFAULT_POOL, PoolCommand, PoolSetting, PoolSettings, ResourcePools};
pub use table_locks::{LockScope, LockStep, TableLock};

/// Items for Stoa's own crates, without a compatibility promise.
#[doc(hidden)]
pub mod internal {
    pub use crate::table_locks::BarrierRequest;

    /// A string literal of Stoa's own dialect.
    #[must_use]
    pub fn quote_text(text: &str) -> String {
        crate::text(text)
    }
}
pub use users::{Grant, Password, SESSION, UserCommand};

/// A command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminCommand {
    /// `ADD LEAF`.
    AddLeaf {
        /// Its address, HOST:PORT.
        address: String,
        /// Its availability group; 0: the smaller one.
        group: u8,
    },
    /// `REMOVE LEAF`.
    RemoveLeaf {
        /// Its address.
        address: String,
        /// Also if it has partitions.
        force: bool,
    },
    /// `ADD AGGREGATOR`.
    AddCoordinator {
        /// Its address.
        address: String,
    },
    /// `REMOVE AGGREGATOR`.
    RemoveCoordinator {
        /// Its address.
        address: String,
    },
    /// `CREATE DATABASE`.
    CreateDatabase {
        /// Its name.
        name: String,
        /// Whether an existing one is fine.
        if_not_exists: bool,
        /// Partitions; 0: the default of the cluster.
        partitions: u32,
        /// Copies; 0: the default of the cluster.
        redundancy: u8,
        /// `DURABILITY ASYNC`.
        asynchronous: bool,
    },
    /// `CREATE DATABASE ... COLLATE`.
    CreateCollatedDatabase {
        /// Its name.
        name: String,
        /// Whether an existing one is fine.
        if_not_exists: bool,
        /// Partitions; 0: the default of the cluster.
        partitions: u32,
        /// Copies; 0: the default of the cluster.
        redundancy: u8,
        /// `DURABILITY ASYNC`.
        asynchronous: bool,
        /// The default collation of its tables.
        collation: String,
    },
    /// `ALTER DATABASE ... COLLATE`.
    SetCollation {
        /// Its name.
        database: String,
        /// The default collation of its new tables.
        collation: String,
    },
    /// `DROP DATABASE`.
    DropDatabase {
        /// Its name.
        name: String,
        /// Whether a missing one is fine.
        if_exists: bool,
    },
    /// `KILL QUERY`.
    KillQuery {
        /// Its number in the process list.
        query: u64,
    },
    /// `SHOW LEAVES`.
    Leaves,
    /// `SHOW AGGREGATORS`.
    Coordinators,
    /// `SHOW DATABASES`.
    Databases,
    /// `SHOW PARTITIONS`.
    Partitions {
        /// The database; empty: the session's.
        database: String,
    },
    /// `SHOW CLUSTER STATUS`.
    ClusterStatus,
    /// `SHOW CLUSTER NODES`.
    ClusterNodes,
    /// `SHOW PROCESSLIST`.
    ProcessList,
    /// `DETACH LEAF`.
    DetachLeaf {
        /// Its address.
        address: String,
        /// Also if a partition has no other copy.
        force: bool,
    },
    /// `ATTACH LEAF`.
    AttachLeaf {
        /// Its address; empty: all that are detached.
        address: String,
    },
    /// `REBALANCE`.
    Rebalance {
        /// The database; empty: all.
        database: String,
        /// `FULL`.
        full: bool,
    },
    /// `RESTORE REDUNDANCY`.
    RestoreRedundancy {
        /// The database.
        database: String,
    },
    /// `CANCEL REBALANCE`.
    CancelRebalance {
        /// The database; empty: all.
        database: String,
    },
    /// `CLEAR ORPHAN DATABASES`.
    ClearOrphans,
    /// `EXPLAIN REBALANCE`.
    ExplainRebalance {
        /// The database; empty: all.
        database: String,
        /// `FULL`.
        full: bool,
    },
    /// `EXPLAIN RESTORE REDUNDANCY`.
    ExplainRestoreRedundancy {
        /// The database.
        database: String,
    },
    /// `EXPLAIN CLEAR ORPHAN DATABASES`.
    ExplainClearOrphans,
    /// `SHOW REBALANCE STATUS`.
    RebalanceStatus {
        /// The database; empty: all.
        database: String,
    },
    /// `BACKUP DATABASE`.
    Backup {
        /// The database; empty: the session's.
        database: String,
        /// A folder that every node has, or `s3://bucket/prefix`.
        to: String,
        /// Only what the backups that are there already lack.
        incremental: bool,
    },
    /// `RESTORE DATABASE` from its newest backup.
    Restore {
        /// The database; empty: the session's.
        database: String,
        /// Its new name; empty: it keeps its own.
        new_name: String,
        /// The place of its backups.
        from: String,
    },
    /// `RECOVER FROM LEAVES`.
    Recover {
        /// Their addresses.
        leaves: Vec<String>,
    },
    /// `EXPLAIN RECOVER FROM LEAVES`.
    ExplainRecover {
        /// Their addresses.
        leaves: Vec<String>,
    },
    /// A command about the backups in a place.
    Backups(BackupsCommand),
    /// A command about users.
    User(UserCommand),
    /// A change of the resource pools.
    ResourcePool(PoolCommand),
    /// `SHOW RESOURCE POOLS`.
    ResourcePools,
    /// `ALTER DATABASE ... REDUNDANCY`.
    SetRedundancy {
        /// The database.
        database: String,
        /// Copies of each partition.
        redundancy: u8,
    },
    /// `EXPLAIN ALTER DATABASE ... REDUNDANCY`.
    ExplainSetRedundancy {
        /// The database.
        database: String,
        /// Copies of each partition.
        redundancy: u8,
    },
    /// `ALTER DATABASE ... SPLIT PARTITIONS`.
    SplitPartitions {
        /// The database.
        database: String,
    },
    /// `EXPLAIN ALTER DATABASE ... SPLIT PARTITIONS`.
    ExplainSplitPartitions {
        /// The database.
        database: String,
    },
}

/// A text as a literal of SQL.
pub(crate) fn text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub(crate) fn if_set(set: bool, words: &'static str) -> &'static str {
    if set { words } else { "" }
}

/// The end of a statement about one database, or about all.
fn on(database: &str) -> String {
    if database.is_empty() { String::new() } else { format!(" ON {}", quote_identifier(database)) }
}

/// A database behind the word DATABASE, or none for the session's.
pub(crate) fn named(database: &str) -> String {
    if database.is_empty() { String::new() } else { format!(" {}", quote_identifier(database)) }
}

fn alter(database: &str) -> String {
    format!("ALTER DATABASE {}", quote_identifier(database))
}

fn rebalance(database: &str, full: bool) -> String {
    let what = if database.is_empty() { "ALL DATABASES".to_owned() } else { format!("PARTITIONS{}", on(database)) };
    format!("REBALANCE {what}{}", if_set(full, " FULL"))
}

fn create_database(name: &str, if_not_exists: bool, partitions: u32, redundancy: u8, asynchronous: bool) -> String {
    let mut sql = format!("CREATE DATABASE {}{}", if_set(if_not_exists, "IF NOT EXISTS "), quote_identifier(name));
    if partitions > 0 {
        sql.push_str(&format!(" PARTITIONS {partitions}"));
    }
    if redundancy > 0 {
        sql.push_str(&format!(" REDUNDANCY {redundancy}"));
    }
    sql + if_set(asynchronous, " DURABILITY ASYNC")
}

fn recover(leaves: &[String]) -> String {
    let leaves: Vec<String> = leaves.iter().map(|leaf| text(leaf)).collect();
    format!("RECOVER FROM LEAVES {}", leaves.join(", "))
}

impl AdminCommand {
    /// The statement that does the same.
    #[must_use]
    pub fn sql(&self) -> String {
        match self {
            AdminCommand::AddLeaf { address, group: 0 } => format!("ADD LEAF {}", text(address)),
            AdminCommand::AddLeaf { address, group } => format!("ADD LEAF {} INTO GROUP {group}", text(address)),
            AdminCommand::RemoveLeaf { address, force } => format!("REMOVE LEAF {}{}", text(address), if_set(*force, " FORCE")),
            AdminCommand::AddCoordinator { address } => format!("ADD AGGREGATOR {}", text(address)),
            AdminCommand::RemoveCoordinator { address } => format!("REMOVE AGGREGATOR {}", text(address)),
            AdminCommand::CreateDatabase { name, if_not_exists, partitions, redundancy, asynchronous } => {
                create_database(name, *if_not_exists, *partitions, *redundancy, *asynchronous)
            }
            AdminCommand::CreateCollatedDatabase { name, if_not_exists, partitions, redundancy, asynchronous, collation } => {
                create_database(name, *if_not_exists, *partitions, *redundancy, *asynchronous) + " COLLATE " + &text(collation)
            }
            AdminCommand::SetCollation { database, collation } => format!("{} COLLATE {}", alter(database), text(collation)),
            AdminCommand::SetRedundancy { database, redundancy } => format!("{} REDUNDANCY {redundancy}", alter(database)),
            AdminCommand::ExplainSetRedundancy { database, redundancy } => {
                format!("EXPLAIN {} REDUNDANCY {redundancy}", alter(database))
            }
            AdminCommand::SplitPartitions { database } => format!("{} SPLIT PARTITIONS", alter(database)),
            AdminCommand::ExplainSplitPartitions { database } => format!("EXPLAIN {} SPLIT PARTITIONS", alter(database)),
            AdminCommand::DropDatabase { name: database, if_exists } => {
                format!("DROP DATABASE {}{}", if_set(*if_exists, "IF EXISTS "), quote_identifier(database))
            }
            AdminCommand::KillQuery { query } => format!("KILL QUERY {query}"),
            AdminCommand::Leaves => "SHOW LEAVES".to_owned(),
            AdminCommand::Coordinators => "SHOW AGGREGATORS".to_owned(),
            AdminCommand::Databases => "SHOW DATABASES".to_owned(),
            AdminCommand::Partitions { database } => format!("SHOW PARTITIONS{}", on(database)),
            AdminCommand::ClusterStatus => "SHOW CLUSTER STATUS".to_owned(),
            AdminCommand::ClusterNodes => "SHOW CLUSTER NODES".to_owned(),
            AdminCommand::ProcessList => "SHOW PROCESSLIST".to_owned(),
            AdminCommand::DetachLeaf { address, force } => format!("DETACH LEAF {}{}", text(address), if_set(*force, " FORCE")),
            AdminCommand::AttachLeaf { address } if address.is_empty() => "ATTACH LEAF ALL".to_owned(),
            AdminCommand::AttachLeaf { address } => format!("ATTACH LEAF {}", text(address)),
            AdminCommand::Rebalance { database, full } => rebalance(database, *full),
            AdminCommand::RestoreRedundancy { database } => format!("RESTORE REDUNDANCY{}", on(database)),
            AdminCommand::CancelRebalance { database } => format!("CANCEL REBALANCE{}", on(database)),
            AdminCommand::ClearOrphans => "CLEAR ORPHAN DATABASES".to_owned(),
            AdminCommand::ExplainRebalance { database, full } => format!("EXPLAIN {}", rebalance(database, *full)),
            AdminCommand::ExplainRestoreRedundancy { database } => format!("EXPLAIN RESTORE REDUNDANCY{}", on(database)),
            AdminCommand::ExplainClearOrphans => "EXPLAIN CLEAR ORPHAN DATABASES".to_owned(),
            AdminCommand::RebalanceStatus { database } => format!("SHOW REBALANCE STATUS{}", on(database)),
            AdminCommand::Backup { database, to, incremental } => {
                let how = if_set(*incremental, " WITH DIFFERENTIAL");
                format!("BACKUP DATABASE{}{how} TO {}", named(database), text(to))
            }
            AdminCommand::Backups(command) => command.sql(),
            AdminCommand::User(command) => command.sql(),
            AdminCommand::ResourcePool(command) => command.sql(),
            AdminCommand::ResourcePools => "SHOW RESOURCE POOLS".to_owned(),
            AdminCommand::Recover { leaves } => recover(leaves),
            AdminCommand::ExplainRecover { leaves } => format!("EXPLAIN {}", recover(leaves)),
            AdminCommand::Restore { database, new_name, from } => {
                let new_name = if new_name.is_empty() { String::new() } else { format!(" AS {}", quote_identifier(new_name)) };
                format!("RESTORE DATABASE{}{new_name} FROM {}", named(database), text(from))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses_stay_what_they_are() {
        let drop = AdminCommand::DropDatabase { name: "a\"; DROP TABLE t; --".into(), if_exists: true };
        assert_eq!(drop.sql(), "DROP DATABASE IF EXISTS \"a\"\"; DROP TABLE t; --\"");
        let add = AdminCommand::AddLeaf { address: "it's:1".into(), group: 2 };
        assert_eq!(add.sql(), "ADD LEAF 'it''s:1' INTO GROUP 2");
        let (one, all) = (String::from("a\"b"), String::new());
        let rebalance = |full| AdminCommand::Rebalance { database: one.clone(), full }.sql();
        assert_eq!(rebalance(false), "REBALANCE PARTITIONS ON \"a\"\"b\"");
        assert_eq!(rebalance(true), "REBALANCE PARTITIONS ON \"a\"\"b\" FULL");
        let explain = |full| AdminCommand::ExplainRebalance { database: all.clone(), full }.sql();
        assert_eq!(explain(false), "EXPLAIN REBALANCE ALL DATABASES");
        assert_eq!(explain(true), "EXPLAIN REBALANCE ALL DATABASES FULL");
        assert_eq!(AdminCommand::CancelRebalance { database: all.clone() }.sql(), "CANCEL REBALANCE");
        assert_eq!(AdminCommand::RebalanceStatus { database: one }.sql(), "SHOW REBALANCE STATUS ON \"a\"\"b\"");
        assert_eq!(AdminCommand::AttachLeaf { address: all.clone() }.sql(), "ATTACH LEAF ALL");
        let backup = AdminCommand::Backup { database: "a\"b".into(), to: "/it's".into(), incremental: true };
        assert_eq!(backup.sql(), "BACKUP DATABASE \"a\"\"b\" WITH DIFFERENTIAL TO '/it''s'");
        let restore =
            |new_name: &str| AdminCommand::Restore { database: "d".into(), new_name: new_name.into(), from: "/p".into() };
        assert_eq!(restore("").sql(), "RESTORE DATABASE \"d\" FROM '/p'");
        let leaves = vec!["a:1".to_owned(), "b'c:2".to_owned()];
        assert_eq!(AdminCommand::ExplainRecover { leaves }.sql(), "EXPLAIN RECOVER FROM LEAVES 'a:1', 'b''c:2'");
        assert_eq!(restore("e").sql(), "RESTORE DATABASE \"d\" AS \"e\" FROM '/p'");
    }
}
