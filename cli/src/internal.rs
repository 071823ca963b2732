//! Items for the `stoa` program. They may change in any release.

use crate::Result;
pub use crate::args::further::FurtherArgs;
use crate::args::{CoordinatorArgs, ServeArgs};
use crate::commands::{node, serve};

/// Runs `stoa serve` with further options.
///
/// # Errors
/// As [`serve::run`].
pub fn serve(args: &ServeArgs, further: &FurtherArgs) -> Result<()> {
    serve::run_with_defaults(args, further)
}

/// Runs `stoa coordinator` with further options.
///
/// # Errors
/// As [`node::coordinator`].
pub fn coordinator(args: &CoordinatorArgs, further: &FurtherArgs) -> Result<()> {
    node::coordinator_with_defaults(args, further)
}
