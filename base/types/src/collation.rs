//! Collations.

/// A rule for comparing text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Collation(u16);

const NAMES: [&str; 3] = ["nocase", "noaccent", "nocase.noaccent"];

impl Collation {
    /// Its number on disk and on the wire.
    #[must_use]
    pub fn id(self) -> u16 {
        self.0
    }

    /// The collation with this number.
    #[must_use]
    pub fn from_id(id: u16) -> Option<Collation> {
        (usize::from(id) < NAMES.len()).then_some(Collation(id))
    }

    /// Its name in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        NAMES[usize::from(self.0)]
    }
}
