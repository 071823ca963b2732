//! MySQL's table locks and stored programs, which dumps contain.

/// A statement that takes or releases table locks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Locking {
    /// `LOCK TABLES`: each table or view, and whether it is locked for writing.
    Tables(Vec<(String, bool)>),
    /// `FLUSH TABLES WITH READ LOCK`.
    Global,
    /// `UNLOCK TABLES`.
    Unlock,
}

/// DDL for a stored program, without its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredProgram {
    /// `CREATE`, `ALTER` or `DROP`.
    pub verb: &'static str,
    /// The kind of program.
    pub kind: ProgramKind,
    /// Its name, qualified like that of a table.
    pub name: String,
}

/// A kind of stored program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgramKind {
    /// A stored procedure.
    Procedure,
    /// A stored or loadable function.
    Function,
    /// A trigger.
    Trigger,
    /// A scheduled event.
    Event,
}

impl ProgramKind {
    pub(crate) const ALL: [ProgramKind; 4] = [Self::Procedure, Self::Function, Self::Trigger, Self::Event];

    /// Its name in SQL.
    #[must_use]
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Procedure => "PROCEDURE",
            Self::Function => "FUNCTION",
            Self::Trigger => "TRIGGER",
            Self::Event => "EVENT",
        }
    }
}
