//! How an aggregation used a materialized view.
//!
//! Released profiles have no field for the counts, so they are a note. Only this module knows its spelling.

use std::fmt;

/// Segments of the base table, by how their groups were obtained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ViewSegments {
    /// From the stored state alone.
    pub from_states: u64,
    /// From the stored state and some rows.
    pub corrected: u64,
    /// From rows alone.
    pub scanned: u64,
}

impl ViewSegments {
    /// The inverse of `to_string`; `None` for any other note.
    pub(super) fn parse(note: &str) -> Option<ViewSegments> {
        let (from_states, rest) = note.strip_prefix("segments: ")?.split_once(" from states, ")?;
        let (corrected, scanned) = rest.strip_suffix(" scanned")?.split_once(" corrected, ")?;
        Some(ViewSegments {
            from_states: from_states.parse().ok()?,
            corrected: corrected.parse().ok()?,
            scanned: scanned.parse().ok()?,
        })
    }

    pub(super) fn plus(self, other: ViewSegments) -> ViewSegments {
        ViewSegments {
            from_states: self.from_states.saturating_add(other.from_states),
            corrected: self.corrected.saturating_add(other.corrected),
            scanned: self.scanned.saturating_add(other.scanned),
        }
    }
}

impl fmt::Display for ViewSegments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "segments: {} from states, {} corrected, {} scanned", self.from_states, self.corrected, self.scanned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_survive_their_note() {
        let segments = ViewSegments { from_states: 0, corrected: 2, scanned: u64::MAX };
        assert_eq!(segments.to_string(), "segments: 0 from states, 2 corrected, 18446744073709551615 scanned");
        assert_eq!(ViewSegments::parse(&segments.to_string()), Some(segments));
    }
}
