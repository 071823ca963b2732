//! A place in the log of a data directory.

/// The end of a copy's log: its last record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Its LSN; 0: the log is empty.
    pub lsn: u64,
    /// The term that it was written in.
    pub term: u64,
    /// Of its body.
    pub checksum: u64,
}
