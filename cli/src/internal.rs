//! Items for the `stoa` program. They may change in any release.

use crate::Result;
pub use crate::args::further::FurtherArgs;
use crate::args::{ClusterCommand, CoordinatorArgs, LeafArgs, ServeArgs};
use crate::commands::{self, node, serve};

/// Runs `stoa serve` with further options.
///
/// # Errors
/// As [`serve::run`].
pub fn serve(args: &ServeArgs, further: &FurtherArgs) -> Result<()> {
    serve::run_with_defaults(args, further)
}

/// Runs `stoa leaf` with further options.
///
/// # Errors
/// As [`node::leaf`].
pub fn leaf(args: &LeafArgs, further: &FurtherArgs) -> Result<()> {
    node::leaf_with_defaults(args, further)
}

/// Runs `stoa cluster` with further options.
///
/// # Errors
/// As [`commands::cluster::run`].
pub fn cluster(command: &ClusterCommand, further: &FurtherArgs) -> Result<()> {
    commands::cluster::run_with_preset(command, further.compatibility)
}

/// Runs `stoa coordinator` with further options.
///
/// # Errors
/// As [`node::coordinator`].
pub fn coordinator(args: &CoordinatorArgs, further: &FurtherArgs) -> Result<()> {
    node::coordinator_with_defaults(args, further)
}
