//! MySQL's table locks and stored programs, which dumps contain.

use crate::ProgramKind;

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
