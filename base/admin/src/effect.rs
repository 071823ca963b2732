//! The effects of commands, which decide where one runs and whether it may run twice.

use crate::{AdminCommand, BackupsCommand, UserCommand};

/// What a command changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing.
    None,
    /// Something outside of the catalog: running statements, backups in a place.
    Outside,
    /// The catalog, or it needs a catalog that stays as it is: the leader runs the command.
    Catalog,
}

impl AdminCommand {
    /// What the command changes.
    #[must_use]
    pub fn effect(&self) -> Effect {
        match self {
            AdminCommand::AddLeaf { .. }
            | AdminCommand::RemoveLeaf { .. }
            | AdminCommand::AddCoordinator { .. }
            | AdminCommand::RemoveCoordinator { .. }
            | AdminCommand::CreateDatabase { .. }
            | AdminCommand::CreateCollatedDatabase { .. }
            | AdminCommand::SetCollation { .. }
            | AdminCommand::DropDatabase { .. }
            | AdminCommand::DetachLeaf { .. }
            | AdminCommand::AttachLeaf { .. }
            | AdminCommand::Rebalance { .. }
            | AdminCommand::RestoreRedundancy { .. }
            | AdminCommand::SetRedundancy { .. }
            | AdminCommand::SplitPartitions { .. }
            | AdminCommand::CancelRebalance { .. }
            | AdminCommand::ClearOrphans
            | AdminCommand::ResourcePool(_)
            | AdminCommand::Backup { .. }
            | AdminCommand::Restore { .. }
            | AdminCommand::Recover { .. } => Effect::Catalog,
            AdminCommand::KillQuery { .. } => Effect::Outside,
            AdminCommand::Leaves
            | AdminCommand::Coordinators
            | AdminCommand::Databases
            | AdminCommand::Partitions { .. }
            | AdminCommand::ClusterStatus
            | AdminCommand::ClusterNodes
            | AdminCommand::ProcessList
            | AdminCommand::ResourcePools
            | AdminCommand::ExplainRebalance { .. }
            | AdminCommand::ExplainRestoreRedundancy { .. }
            | AdminCommand::ExplainSetRedundancy { .. }
            | AdminCommand::ExplainSplitPartitions { .. }
            | AdminCommand::ExplainClearOrphans
            | AdminCommand::RebalanceStatus { .. }
            | AdminCommand::ExplainRecover { .. } => Effect::None,
            AdminCommand::Backups(command) => match command {
                BackupsCommand::List { .. } | BackupsCommand::Check { .. } => Effect::None,
                BackupsCommand::Drop { .. } | BackupsCommand::DropOld { .. } => Effect::Outside,
                BackupsCommand::Restore { .. } | BackupsCommand::RestoreTable { .. } => Effect::Catalog,
            },
            AdminCommand::User(command) => match command {
                UserCommand::List | UserCommand::Grants { .. } => Effect::None,
                UserCommand::Create { .. }
                | UserCommand::CreateInPool { .. }
                | UserCommand::Drop { .. }
                | UserCommand::SetPassword { .. }
                | UserCommand::Grant(_)
                | UserCommand::Revoke(_) => Effect::Catalog,
            },
        }
    }
}
