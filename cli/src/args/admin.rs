//! The commands of `stoa admin`.

use clap::Subcommand;

use super::backups::BackupsCommand;

/// The commands of `stoa admin`.
#[derive(Debug, Subcommand)]
pub enum AdminCommand {
    /// Add an empty leaf to the cluster
    AddLeaf {
        /// Address of the leaf (HOST:PORT)
        address: String,
        /// Availability group, 1 to 3 [default: the smallest group; 3 only if it has a leaf]
        #[arg(long, value_name = "N")]
        group: Option<u8>,
    },
    /// Move a leaf's partitions to other leaves and remove it from the cluster
    RemoveLeaf {
        /// Address of the leaf (HOST:PORT)
        address: String,
        /// Remove the leaf without moving its data; partitions with no other copy go offline
        #[arg(long)]
        force: bool,
    },
    /// Add a running coordinator that does not belong to a cluster yet
    AddCoordinator {
        /// Address of the coordinator (HOST:PORT)
        address: String,
    },
    /// Remove a coordinator from the cluster
    RemoveCoordinator {
        /// Address of the coordinator (HOST:PORT)
        address: String,
    },
    /// Create a database
    CreateDatabase {
        /// Database name
        name: String,
        /// Do not fail if the database already exists
        #[arg(long)]
        if_not_exists: bool,
        /// Number of partitions [default: number of leaves times the coordinator's cores]
        #[arg(long, value_name = "N")]
        partitions: Option<u32>,
        /// Copies of each partition, 1 to 3 [default: 2 if several availability groups have leaves, otherwise 1]
        #[arg(long, value_name = "N")]
        redundancy: Option<u8>,
        /// Acknowledge commits before they reach disk; a machine crash can lose the last 100 ms of commits
        #[arg(long = "async")]
        asynchronous: bool,
    },
    /// Drop a database and all its data
    DropDatabase {
        /// Database name
        name: String,
        /// Do not fail if the database does not exist
        #[arg(long)]
        if_exists: bool,
    },
    /// Cancel a running statement on any coordinator
    Kill {
        /// Query ID, as shown by `stoa admin processes`
        query: u64,
    },
    /// List the leaves
    Leaves,
    /// List the coordinators
    Coordinators,
    /// List the databases
    Databases,
    /// List the partitions of a database and the leaves that store them
    Partitions {
        /// Database name [default: --database]
        #[arg(value_name = "DATABASE")]
        of: Option<String>,
    },
    /// Compare the partition copies on each leaf with the catalog
    Status,
    /// List the running statements on all coordinators
    Processes,
    /// Detach a leaf for maintenance; its partitions fail over to their replicas
    DetachLeaf {
        /// Address of the leaf (HOST:PORT)
        address: String,
        /// Detach even if partitions without a replica would go offline
        #[arg(long)]
        force: bool,
    },
    /// Reattach a detached leaf with its existing data
    AttachLeaf {
        /// Address of the leaf (HOST:PORT) [default: all detached leaves]
        address: Option<String>,
    },
    /// Distribute masters and replicas evenly across the leaves and replace lost copies
    Rebalance {
        /// Database name [default: all databases]
        #[arg(value_name = "DATABASE")]
        of: Option<String>,
        /// Take other databases into account, so that small databases do not all use the same leaves
        #[arg(long)]
        full: bool,
        /// Show the plan without executing it
        #[arg(long)]
        explain: bool,
    },
    /// Create missing replicas without moving other partitions
    RestoreRedundancy {
        /// Database name
        #[arg(value_name = "DATABASE")]
        of: String,
        /// Show the plan without executing it
        #[arg(long)]
        explain: bool,
    },
    /// Change the number of copies of each partition, and create or drop replicas to match
    SetRedundancy {
        /// Database name
        #[arg(value_name = "DATABASE")]
        of: String,
        /// Copies of each partition, 1 to 3
        redundancy: u8,
        /// Show the plan without executing it
        #[arg(long)]
        explain: bool,
    },
    /// Double the number of partitions of a database
    SplitPartitions {
        /// Database name
        #[arg(value_name = "DATABASE")]
        of: String,
        /// Show the plan without executing it
        #[arg(long)]
        explain: bool,
    },
    /// List the remaining steps of a rebalance
    RebalanceStatus {
        /// Database name [default: all databases]
        #[arg(value_name = "DATABASE")]
        of: Option<String>,
    },
    /// Cancel a rebalance; no further steps are started
    CancelRebalance {
        /// Database name [default: all databases]
        #[arg(value_name = "DATABASE")]
        of: Option<String>,
    },
    /// Backup and restore commands
    #[command(flatten)]
    Backups(BackupsCommand),
    /// Rebuild the catalog from the leaves after losing all coordinators
    Recover {
        /// Address of a surviving leaf; repeat for every surviving leaf
        #[arg(long = "leaf", value_name = "HOST:PORT", required = true)]
        leaves: Vec<String>,
        /// Show the plan without executing it
        #[arg(long)]
        explain: bool,
        /// Do not ask for confirmation
        #[arg(long, conflicts_with = "explain")]
        yes: bool,
    },
    /// Delete orphans: partition copies on leaves that are not in the catalog
    ClearOrphans {
        /// List the orphans without deleting them
        #[arg(long)]
        explain: bool,
    },
    /// Create a user; creating the first user turns on authentication
    CreateUser {
        /// User name
        name: String,
        /// Password of the new user
        #[arg(long, value_name = "PASSWORD", env = "STOA_NEW_PASSWORD", default_value = "", hide_default_value = true)]
        #[arg(hide_env_values = true)]
        identified_by: String,
        /// Do not fail if the user already exists
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Drop a user and their privileges
    DropUser {
        /// User name
        name: String,
        /// Do not fail if the user does not exist
        #[arg(long)]
        if_exists: bool,
    },
    /// Change the password of a user; users may change their own
    SetPassword {
        /// User name
        name: String,
        /// New password
        #[arg(long, value_name = "PASSWORD", env = "STOA_NEW_PASSWORD", hide_env_values = true)]
        identified_by: String,
    },
    /// Grant privileges to a user
    Grant {
        /// Comma-separated privileges (SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, CLUSTER, FILE), or ALL
        #[arg(required = true, value_delimiter = ',')]
        privileges: Vec<String>,
        /// Scope: `*.*`, `DATABASE.*`, `DATABASE.TABLE`, or `TABLE` in --database
        #[arg(long, value_name = "SCOPE", value_parser = parse_scope)]
        on: Scope,
        /// User name
        #[arg(long, value_name = "USER")]
        to: String,
    },
    /// Revoke privileges from a user
    Revoke {
        /// Comma-separated privileges (SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, CLUSTER, FILE), or ALL
        #[arg(required = true, value_delimiter = ',')]
        privileges: Vec<String>,
        /// Scope: `*.*`, `DATABASE.*`, `DATABASE.TABLE`, or `TABLE` in --database
        #[arg(long, value_name = "SCOPE", value_parser = parse_scope)]
        on: Scope,
        /// User name
        #[arg(long, value_name = "USER")]
        from: String,
    },
    /// List the users
    Users,
    /// List the privileges of a user
    Grants {
        /// User name [default: --user]
        #[arg(value_name = "USER")]
        of: Option<String>,
    },
}

/// What privileges are on: a database or none, a table or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    /// Empty: the session's; without a table all.
    pub database: String,
    /// Empty: all of them.
    pub table: String,
}

fn parse_scope(text: &str) -> Result<Scope, String> {
    let scope = |database: &str, table: &str| Ok(Scope { database: database.to_owned(), table: table.to_owned() });
    match text.split_once('.') {
        Some(("*", "*")) => scope("", ""),
        Some(("" | "*", _) | (_, "")) => Err("expected '*.*', 'DATABASE.*', DATABASE.TABLE or TABLE".into()),
        Some((database, "*")) => scope(database, ""),
        Some((database, table)) => scope(database, table),
        None if text.is_empty() || text == "*" => Err("expected '*.*', 'DATABASE.*', DATABASE.TABLE or TABLE".into()),
        None => scope("", text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scopes() {
        let scope = |text: &str| parse_scope(text).map(|scope| (scope.database, scope.table));
        for (text, database, table) in
            [("*.*", "", ""), ("d.*", "d", ""), ("d.t", "d", "t"), ("t", "", "t"), ("d.t.u", "d", "t.u")]
        {
            assert_eq!(scope(text), Ok((database.to_owned(), table.to_owned())), "{text}");
        }
        for text in ["", "*", ".", "*.t", "d.", ".t"] {
            assert!(scope(text).is_err(), "{text}");
        }
    }
}
