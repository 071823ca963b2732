//! Checks the Rust API against the last release, by the rules in `docs/clients/rust.md`.
//!
//! The check reads source files, so it needs neither a build nor git history. `tree` loads the modules, `resolve` and `render` spell
//! signatures canonically, `lister` describes each public path, and `rules` compares the result with `ci/api/released.txt`.
//!
//! It sees the code for x86-64 Linux with all features. It does not see auto traits, items inside function bodies, the output of other
//! projects' macros, or the versions of dependencies.

pub(crate) mod attributes;
mod impls;
mod lister;
mod listing;
mod macros;
mod outline;
mod render;
pub(crate) mod resolve;
mod rules;
mod schemas;
#[cfg(test)]
mod tests;
pub(crate) mod tree;

use std::fs;
use std::path::Path;

use listing::Listing;

const RELEASED: &str = "ci/api/released.txt";
const ADDITIONS: &str = "ci/api/additions.txt";
const MANUAL: &str = "docs/clients/rust.md";

/// The API of the workspace at `root`, in the format of `ci/api/released.txt`.
///
/// # Errors
/// If a file cannot be read or parsed.
pub fn list(root: &Path) -> Result<String, String> {
    Ok(listing::print(&describe(root, &Listing::new())?))
}

/// Compares the workspace at `root` with its last release.
///
/// # Errors
/// With one line per violation, or if a file cannot be read or parsed.
pub fn check(root: &Path) -> Result<String, String> {
    let released = listing::parse(&read(&root.join(RELEASED))?)?;
    let (additions, manual) = (read(&root.join(ADDITIONS))?, read(&root.join(MANUAL))?);
    let violations = rules::compare(&released, &describe(root, &released)?, &rules::Allowed::parse(&additions, &manual));
    if violations.is_empty() {
        return Ok(format!("all {} released items are compatible", released.len()));
    }
    Err(format!("the Rust API breaks the rules in {MANUAL}:\n{}", violations.join("\n")))
}

fn describe(root: &Path, released: &Listing) -> Result<Listing, String> {
    let mut listing = lister::list(&tree::Tree::load(root)?, released);
    schemas::list(&root.join("schema/capnp"), &mut listing)?;
    Ok(listing)
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}
