//! Items for the `stoa` program. They may change in any release.

use stoa_engine::SessionDefaults;

use crate::Result;
use crate::args::{CoordinatorArgs, ServeArgs};
use crate::commands::{node, serve};

/// Runs `stoa serve` with further session defaults.
///
/// # Errors
/// As [`serve::run`].
pub fn serve(args: &ServeArgs, further: &SessionDefaults) -> Result<()> {
    serve::run_with_defaults(args, further)
}

/// Runs `stoa coordinator` with further session defaults.
///
/// # Errors
/// As [`node::coordinator`].
pub fn coordinator(args: &CoordinatorArgs, further: &SessionDefaults) -> Result<()> {
    node::coordinator_with_defaults(args, further)
}
