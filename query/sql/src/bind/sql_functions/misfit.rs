//! The error of an argument or a result that does not fit its type.
//!
//! Plans have no function that raises an error, but the error of a cast quotes its input. [`Misfit::raise`] writes the text for such a cast,
//! and [`function_misfit`] recovers it with its cause.

use stoa_error::Cause;
use stoa_plan::{DataType, Expr};

use crate::bind::literals::string;

const BEFORE: &str = "Cannot cast string '";
const AFTER: &str = "' to value of Int64 type";
/// How the subjects of the errors begin.
const SUBJECTS: [&str; 2] = ["argument ", "the result of function "];

/// The rule that a value breaks.
#[derive(Clone, Copy)]
pub(super) enum Misfit {
    Null,
    TooLong,
    OutOfRange,
    Invalid,
}

impl Misfit {
    const ALL: [Misfit; 4] = [Misfit::Invalid, Misfit::Null, Misfit::TooLong, Misfit::OutOfRange];

    fn phrase(self) -> (&'static str, Cause) {
        match self {
            Misfit::Null => (" cannot be NULL", Cause::NullValue),
            Misfit::TooLong => (" is too long for ", Cause::TooLong),
            Misfit::OutOfRange => (" is out of range for ", Cause::OutOfRange),
            Misfit::Invalid => (" is not a valid ", Cause::WrongValue),
        }
    }

    /// An expression that fails when it is evaluated. `what` names the value, and `declared` its type.
    pub(super) fn raise(self, (what, declared): (&str, &str), ty: DataType) -> Expr {
        let text = [what, self.phrase().0, if matches!(self, Misfit::Null) { "" } else { declared }].concat();
        let casts = [DataType::Int64, DataType::Utf8, ty].into_iter();
        casts.fold(string(&text), |input, ty| Expr::Cast { input: Box::new(input), ty, safe: false })
    }
}

/// The cause and the text of an error that a SQL function has raised for an argument or its result.
#[must_use]
pub fn function_misfit(error: &str) -> Option<(Cause, String)> {
    let (before, rest) = error.split_once(BEFORE)?;
    let (text, after) = rest.rsplit_once(AFTER).filter(|(text, _)| SUBJECTS.iter().any(|subject| text.starts_with(subject)))?;
    let (_, cause) = Misfit::ALL.into_iter().map(Misfit::phrase).find(|(phrase, _)| text.contains(phrase))?;
    Some((cause, [before, text, after].concat()))
}
