//! DDL through any coordinator.
//!
//! A statement runs in its client's session. On the leader, its store takes locks and commits changes itself. On another coordinator it
//! holds a [`LeaderLease`], and the same methods of the store send their steps to the leader's [`DdlLeases`], which call them there.
//!
//! - The reply to each step has the leader's catalog version, and the statement waits for it. So it checks privileges and reads the
//!   definitions of locked names in a catalog that is as new as the leader's.
//! - The leader checks table versions and names when it commits. It evaluates no SQL.
//! - A lease ends with an election, a lost connection, silence, or the revocation of any privilege of its account. The leader then
//!   releases its names and refuses its steps, and [`crate::ddl_recovery`] rolls back its tables. The statement starts again.
//! - A step is sent once. If its reply is lost, the statement gives up its lease; its outcome is unknown if the step was a commit.

mod changes;
mod follower;
mod leader;
mod staged;

pub(super) use changes::encode_change;
pub(super) use follower::LeaderLease;
pub(crate) use leader::DdlLeases;
pub(super) use staged::StagedTable;
