//! Serves the functions of sequences, user variables and named locks that the executor evaluates for each row.

use std::sync::Arc;

use stoa_exec::{CancelToken, SequenceScope, SequenceSource};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{DataType, Literal, Query, Value};
use stoa_sql::{NumberCall, Statement};

use super::Writes;
use crate::{Error, SequenceAccess};

struct SessionSequences {
    writes: Writes,
    cancel: CancelToken,
}

impl Writes {
    /// Makes the session's sequences available to the queries of a statement, if it may use any.
    pub(crate) fn sequence_scope(&self, statement: &Statement, cancel: &CancelToken) -> Option<SequenceScope> {
        let enter = || SequenceScope::enter(Arc::new(SessionSequences { writes: self.clone(), cancel: cancel.clone() }));
        statement.may_use_sequences().then(enter)
    }
}

impl SessionSequences {
    fn call(&self, call: &NumberCall) -> stoa_exec::Result<i64> {
        Ok(self.writes.numbering().number(call, &self.cancel).map_err(Error::into_failure)?)
    }
}

impl SequenceSource for SessionSequences {
    fn session_function(&self, function: Function, arguments: &[Value], ty: DataType) -> stoa_exec::Result<Value> {
        use OperatorFunction::{AssignVariable, ReadVariable, SetInsertId};
        let writes = &self.writes;
        if writes.store().deployment().is_forwarded() {
            return Err(stoa_exec::Error::Unsupported(format!("'{}' in DDL", function.name())));
        }
        let value = match (function, arguments) {
            (Function::Operator(ReadVariable), [Value::Str(name)]) => writes.cx().read_variable(name, ty),
            (Function::Operator(AssignVariable), [value, Value::Str(name), _]) => {
                writes.cx().assign_variable(name, Literal { ty, value: value.clone() }).map(|()| value.clone())
            }
            (Function::Operator(SetInsertId), [value]) => {
                let id = if let Value::Int(id) = value { *id } else { 0 };
                writes.cx().diagnostics.earlier().last_insert_id = id;
                writes.cx().diagnostics.current().assigned_id = Some(id);
                Ok(value.clone())
            }
            _ => writes
                .transactions()
                .locks()
                .lock_function(function, arguments, &self.cancel)
                .map(|value| value.map_or(Value::Null, Value::Int)),
        };
        Ok(value.map_err(Error::into_failure)?)
    }

    fn begin_query(&self, query: &Query) -> stoa_exec::Result<()> {
        Ok(self.writes.cx().undo_assignments(query).map_err(Error::into_failure)?)
    }

    fn next_values(&self, sequence: &str, count: usize) -> stoa_exec::Result<Vec<i64>> {
        let Self { writes, cancel } = self;
        let sequence = &writes.numbering().resolve(sequence);
        writes.numbering().check_sequence(sequence, SequenceAccess::Advance).map_err(Error::into_failure)?;
        let range = writes.numbering().take_numbers(sequence, count as i64, None, cancel).map_err(Error::into_failure)?;
        let value = |at: usize| range.first + at as i64 * range.increment;
        writes.numbering().note_numbers(sequence, value(count - 1));
        Ok((0..count).map(value).collect())
    }

    fn current_value(&self, sequence: Option<&str>) -> stoa_exec::Result<i64> {
        self.call(&sequence.map_or(NumberCall::Last, |name| NumberCall::Current(name.to_owned())))
    }

    fn set_value(&self, sequence: &str, value: i64, called: bool) -> stoa_exec::Result<i64> {
        self.call(&NumberCall::Set { name: sequence.to_owned(), value, called })
    }
}

#[cfg(test)]
mod tests {
    use stoa_columnstore::Options;
    use stoa_exec::{Progress, Settings};

    use super::*;
    use crate::{Embedded, Session};

    #[test]
    fn only_statements_that_run_and_may_write_advance_a_sequence() {
        let (folder, cancel) = (tempfile::tempdir().unwrap(), CancelToken::default());
        let session =
            Session::new(Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap()));
        let run = |sql: &str| session.run(sql, &cancel, &Progress::default(), &mut |_| Ok::<(), Error>(()));
        run("CREATE SEQUENCE s; CREATE TABLE t AS SELECT i FROM generate_series(1, 5) g(i)").unwrap();
        run("SET SESSION TRANSACTION READ ONLY").unwrap();
        for sql in ["SELECT nextval('s')", "SELECT nextval('s') FROM t", "SELECT setval('s', max(i)) FROM t"] {
            assert!(session.columns(sql).unwrap().is_some());
            assert_eq!(run(sql).unwrap_err().cause(), stoa_error::Cause::ReadOnly, "{sql}");
        }
        run("SET SESSION TRANSACTION READ WRITE").unwrap();
        run("BEGIN; UPDATE t SET i = NEXT VALUE FOR s").unwrap();
        run("SELECT NEXT  VALUE FOR s FROM t; ROLLBACK").unwrap();
        assert_eq!(session.writes().numbering().number(&NumberCall::Last, &cancel).unwrap(), 10);
    }
}
