//! Items for the other crates of Stoa. They may change in any release.

pub use super::bad_row::{BadRow, Piece, relocated_message};
pub use super::cast::AssignmentCast;
pub use super::checked_target::{CheckedTarget, as_integers, id_collision};
pub use super::host::{RowMap, WriteError, WriteHost};
pub use super::operator::{Operator, Reports, Returns};
pub use super::program::{ProgramOptions, WriteProgram, change_shape, input_shape};
pub use super::rules::stages::runs_in_stages;
pub use super::small::{SmallExecution, SmallProgram};
