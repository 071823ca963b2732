//! Serves the sequence functions that the executor evaluates for each row.

use std::sync::Arc;

use stoa_exec::{CancelToken, SequenceScope, SequenceSource};
use stoa_sql::{NumberCall, Statement};

use super::Session;
use crate::{Error, SequenceAccess};

struct SessionSequences {
    session: Session,
    cancel: CancelToken,
}

impl Session {
    /// Makes the session's sequences available to the queries of a statement, if it may use any.
    pub(super) fn sequence_scope(&self, statement: &Statement, cancel: &CancelToken) -> Option<SequenceScope> {
        let enter = || SequenceScope::enter(Arc::new(SessionSequences { session: self.clone(), cancel: cancel.clone() }));
        statement.may_use_sequences().then(enter)
    }
}

impl SessionSequences {
    fn call(&self, call: &NumberCall) -> stoa_exec::Result<i64> {
        Ok(self.session.number(call, &self.cancel).map_err(Error::into_failure)?)
    }
}

impl SequenceSource for SessionSequences {
    fn next_values(&self, sequence: &str, count: usize) -> stoa_exec::Result<Vec<i64>> {
        let Self { session, cancel } = self;
        session.check_sequence(sequence, SequenceAccess::Advance).map_err(Error::into_failure)?;
        let range = session.take_numbers(sequence, count as i64, None, cancel).map_err(Error::into_failure)?;
        let value = |at: usize| range.first + at as i64 * range.increment;
        session.note_numbers(sequence, value(count - 1));
        Ok((0..count).map(value).collect())
    }

    fn current_value(&self, sequence: Option<&str>) -> stoa_exec::Result<i64> {
        self.call(&sequence.map_or(NumberCall::Last, |name| NumberCall::Current(name.to_owned())))
    }

    fn set_value(&self, sequence: &str, value: i64, called: bool) -> stoa_exec::Result<i64> {
        self.call(&NumberCall::Set { name: sequence.to_owned(), value, called })
    }
}
