//! Serves the sequence functions that the executor evaluates for each row.

use std::sync::Arc;

use stoa_exec::{CancelToken, SequenceScope, SequenceSource};
use stoa_sql::{NumberCall, Statement};

use super::Session;
use crate::Error;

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
        // The first and the last value are ordinary calls, which check the access and set `currval`. The others are one range.
        let next = NumberCall::Next(sequence.to_owned());
        let mut values = vec![self.call(&next)?];
        if let between @ 1.. = count as i64 - 2 {
            let range = self.session.take_numbers(sequence, between, None, &self.cancel).map_err(Error::into_failure)?;
            values.extend((0..between).map(|at| range.first + at * range.increment));
        }
        if count > 1 {
            values.push(self.call(&next)?);
        }
        Ok(values)
    }

    fn current_value(&self, sequence: Option<&str>) -> stoa_exec::Result<i64> {
        self.call(&sequence.map_or(NumberCall::Last, |name| NumberCall::Current(name.to_owned())))
    }

    fn set_value(&self, sequence: &str, value: i64, called: bool) -> stoa_exec::Result<i64> {
        self.call(&NumberCall::Set { name: sequence.to_owned(), value, called })
    }
}
