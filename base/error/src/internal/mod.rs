//! Items for the other crates of Stoa. They may change in any release.
//!
//! Released errors have no field for details, and older nodes send only text, so the message is their one carrier. Each type here
//! renders a form of message and parses it again. No other code searches a message.

mod detail;
mod mention;

use std::fmt;

pub use detail::{ErrorDetail, Part, Place, Problem, Row};
pub use mention::{Clause, Mention, Object, Role};

/// Ends the message of an error after which an archive cannot be continued.
pub const NEW_TIMELINE: &str = "run SET ARCHIVE TO again to start a new archive";

/// Whether a message is that of such an error.
#[must_use]
pub fn ends_timeline(message: &str) -> bool {
    message.ends_with(NEW_TIMELINE)
}

/// One node has refused another because of its identity or its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal<'a> {
    /// The node, and what is wrong with it.
    pub reason: &'a str,
}

impl<'a> Refusal<'a> {
    const PREFIX: &'static str = "identity check failed: ";

    /// The refusal in a message, which callers may have prefixed.
    #[must_use]
    pub fn parse(message: &'a str) -> Option<Self> {
        message.split_once(Self::PREFIX).map(|(_, reason)| Refusal { reason })
    }
}

impl fmt::Display for Refusal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", Self::PREFIX, self.reason)
    }
}

/// The line and column in a statement, as the end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position(pub u64, pub u64);

impl Position {
    /// A message without this position.
    #[must_use]
    pub fn remove(self, message: &str) -> &str {
        message.strip_suffix(&self.to_string()).unwrap_or(message)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " at line {}, column {}", self.0, self.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_and_positions_keep_their_released_spelling() {
        let refusal = Refusal { reason: "this leaf belongs to another cluster" };
        assert_eq!(refusal.to_string(), "identity check failed: this leaf belongs to another cluster");
        assert_eq!(Refusal::parse(&format!("cannot reach a:1: {refusal}")), Some(refusal));
        assert_eq!(Refusal::parse("cannot reach a:1: timeout"), None);
        assert_eq!(Position(1, 2).remove("why at line 1, column 2"), "why");
        assert_eq!(Position(1, 3).remove("why at line 1, column 2"), "why at line 1, column 2");
    }
}
