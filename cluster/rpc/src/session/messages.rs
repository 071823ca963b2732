//! Messages of sessions: logins, values of parameters, parts of replies, outcomes.

use stoa_schema::coordinator_capnp::{
    described, entered, gate, load, loaded, loading, outcome, parameter, part, prepared, prepared_statement, session,
};

use super::{AnswerPart, Login, MAX_PREPARED_BYTES, Parameter, StatementOutcome};
use crate::messages::{read_count, read_done, write_count, write_done};
use crate::{Failure, MAJOR, MINOR, Result};

/// Parts of a reply that the result of its call has at most.
pub(crate) const MAX_PARTS: usize = 4096;

type Parameters = capnp::struct_list::Owned<parameter::Owned>;
type Parts = capnp::struct_list::Owned<part::Owned>;

pub(super) fn write_login(login: &Login, mut to: gate::enter_params::Builder<'_>) {
    to.set_user(&login.user);
    to.set_password(&login.password);
    to.set_database(&login.database);
    to.set_lost(login.lost);
}

pub(super) fn read_login(from: gate::enter_params::Reader<'_>) -> capnp::Result<Login> {
    Ok(Login {
        user: from.get_user()?.to_string()?,
        password: from.get_password()?.to_string()?,
        database: from.get_database()?.to_string()?,
        lost: from.get_lost(),
    })
}

/// Writes the session that a connection entered, or why it did not, with the version of this side.
pub(super) fn write_entered(entered: Result<session::Client>, mut to: entered::Builder<'_>) {
    to.set_major(MAJOR);
    to.set_minor(MINOR);
    match entered {
        Ok(session) => to.set_session(session),
        Err(failure) => failure.write(to.init_failure()),
    }
}

/// Reads the session that a connection entered, and the coordinator's minor version. The inner error is why the coordinator refuses one.
pub(super) fn read_entered(from: entered::Reader<'_>) -> Result<Result<(session::Client, u16)>> {
    match from.which().map_err(capnp::Error::from)? {
        entered::Session(session) => Ok(Ok((session?, from.get_minor()))),
        entered::Failure(failure) => Ok(Err(Failure::read(failure?)?)),
    }
}

/// Writes values into a list of their number.
pub(super) fn write_parameters(values: &[Parameter], mut to: <Parameters as capnp::traits::Owned>::Builder<'_>) {
    for (i, value) in (0..).zip(values) {
        let mut to = to.reborrow().get(i);
        match value {
            Parameter::Null => to.set_null(()),
            Parameter::Bool(v) => to.set_bool(*v),
            Parameter::Int(v) => to.set_int(*v),
            Parameter::Float(v) => to.set_float(*v),
            Parameter::Decimal(v) => to.set_decimal(v),
            Parameter::String(v) => to.set_string(v),
            Parameter::Date(v) => to.set_date(*v),
            Parameter::Timestamp(v) => to.set_timestamp(*v),
            Parameter::Bytes(v) => to.set_bytes(v),
        }
    }
}

pub(super) fn read_parameters(from: <Parameters as capnp::traits::Owned>::Reader<'_>) -> capnp::Result<Vec<Parameter>> {
    // A list of structs without content costs its sender nothing.
    if from.len() as usize > MAX_PREPARED_BYTES {
        return Err(capnp::Error::failed(format!("a prepared statement does not take {} values", from.len())));
    }
    let value = |from: parameter::Reader<'_>| {
        Ok(match from.which()? {
            parameter::Null(()) => Parameter::Null,
            parameter::Bool(v) => Parameter::Bool(v),
            parameter::Int(v) => Parameter::Int(v),
            parameter::Float(v) => Parameter::Float(v),
            parameter::Decimal(v) => Parameter::Decimal(v?.to_string()?),
            parameter::String(v) => Parameter::String(v?.to_string()?),
            parameter::Date(v) => Parameter::Date(v),
            parameter::Timestamp(v) => Parameter::Timestamp(v),
            parameter::Bytes(v) => Parameter::Bytes(v?.to_vec()),
        })
    };
    from.iter().map(value).collect()
}

/// Writes parts of a reply into a list of their number.
fn write_parts(parts: &[AnswerPart], mut to: <Parts as capnp::traits::Owned>::Builder<'_>) {
    for (i, part) in (0..).zip(parts) {
        let mut to = to.reborrow().get(i);
        match part {
            AnswerPart::Columns(stream) => to.set_columns(stream),
            AnswerPart::Rows(chunk) => to.set_rows(chunk),
            AnswerPart::Text(text, changed) => {
                to.set_text(text);
                to.set_changed(write_count(*changed));
            }
            AnswerPart::Plan(text) => to.set_plan(text),
        }
    }
}

fn read_parts(from: <Parts as capnp::traits::Owned>::Reader<'_>) -> capnp::Result<Vec<AnswerPart>> {
    if from.len() as usize > MAX_PARTS {
        return Err(capnp::Error::failed(format!("a result does not have {} parts", from.len())));
    }
    let part = |from: part::Reader<'_>| {
        Ok(match from.which()? {
            part::Columns(stream) => AnswerPart::Columns(stream?.to_vec()),
            part::Rows(chunk) => AnswerPart::Rows(chunk?.to_vec()),
            part::Text(text) => AnswerPart::Text(text?.to_string()?, read_count(from.get_changed())),
            part::Plan(text) => AnswerPart::Plan(text?.to_string()?),
        })
    };
    from.iter().map(part).collect()
}

/// The result of a call that runs statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ran {
    /// Parts of the reply that were not sent before.
    pub parts: Vec<AnswerPart>,
    pub outcome: Result<()>,
    /// A transaction is open.
    pub open: bool,
    /// The statements were not begun, as the coordinator is shutting down.
    pub refused: bool,
}

/// Writes and reads a [`Ran`] as the results of one call; each call has a type of its own for them.
macro_rules! ran_messages {
    ($write:ident, $read:ident, $($results:ident)::+) => {
        pub(super) fn $write(ran: Ran, mut to: $($results)::+::Builder<'_>) {
            write_parts(&ran.parts, to.reborrow().init_parts(ran.parts.len() as u32));
            to.set_open(ran.open);
            to.set_refused(ran.refused);
            write_done(ran.outcome, to.init_result());
        }

        pub(super) fn $read(from: $($results)::+::Reader<'_>) -> Result<Ran> {
            let (parts, outcome) = (read_parts(from.get_parts()?)?, read_done(from.get_result()?));
            Ok(Ran { parts, outcome, open: from.get_open(), refused: from.get_refused() })
        }
    };
}
ran_messages!(write_ran, read_ran, session::execute_results);
ran_messages!(write_prepared_ran, read_prepared_ran, prepared_statement::execute_results);

/// Writes the result of a plan, which opens and ends no transaction.
pub(super) fn write_plan_ran(ran: Ran, mut to: session::execute_plan_results::Builder<'_>) {
    write_parts(&ran.parts, to.reborrow().init_parts(ran.parts.len() as u32));
    to.set_refused(ran.refused);
    write_done(ran.outcome, to.init_result());
}

/// Reads the result of a plan; whether a transaction is `open` stays as it was.
pub(super) fn read_plan_ran(from: session::execute_plan_results::Reader<'_>, open: bool) -> Result<Ran> {
    let (parts, outcome) = (read_parts(from.get_parts()?)?, read_done(from.get_result()?));
    Ok(Ran { parts, outcome, open, refused: from.get_refused() })
}

/// Writes a prepared statement and how many values it takes.
pub(super) fn write_prepared(prepared: Result<(prepared_statement::Client, u32)>, to: prepared::Builder<'_>) {
    match prepared {
        Ok((statement, parameters)) => {
            let mut to = to.init_done();
            to.set_parameters(parameters);
            to.set_statement(statement);
        }
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_prepared(from: prepared::Reader<'_>) -> Result<(prepared_statement::Client, u32)> {
    match from.which().map_err(capnp::Error::from)? {
        prepared::Done(done) => Ok((done.get_statement()?, done.get_parameters())),
        prepared::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the load that began, or why none did.
pub(super) fn write_loading(loading: Result<load::Client>, mut to: loading::Builder<'_>) {
    match loading {
        Ok(load) => to.set_load(load),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_loading(from: loading::Reader<'_>) -> Result<load::Client> {
    match from.which().map_err(capnp::Error::from)? {
        loading::Load(load) => Ok(load?),
        loading::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the number of rows of a finished load.
pub(super) fn write_loaded(rows: Result<u64>, mut to: loaded::Builder<'_>) {
    match rows {
        Ok(rows) => to.set_rows(rows),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_loaded(from: loaded::Reader<'_>) -> Result<u64> {
    match from.which().map_err(capnp::Error::from)? {
        loaded::Rows(rows) => Ok(rows),
        loaded::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the columns of a table.
pub(super) fn write_described(columns: Result<Vec<u8>>, mut to: described::Builder<'_>) {
    match columns {
        Ok(columns) => to.set_columns(&columns),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_described(from: described::Reader<'_>) -> Result<Vec<u8>> {
    match from.which().map_err(capnp::Error::from)? {
        described::Columns(columns) => Ok(columns?.to_vec()),
        described::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the outcome of a statement whose coordinator was lost.
pub(super) fn write_outcome(outcome: Result<StatementOutcome>, mut to: outcome::Builder<'_>) {
    match outcome {
        Ok(StatementOutcome::Committed) => to.set_committed(()),
        Ok(StatementOutcome::Never) => to.set_never(()),
        Ok(StatementOutcome::Unknown(why)) => to.set_unknown(&why),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_outcome(from: outcome::Reader<'_>) -> Result<StatementOutcome> {
    match from.which().map_err(capnp::Error::from)? {
        outcome::Committed(()) => Ok(StatementOutcome::Committed),
        outcome::Never(()) => Ok(StatementOutcome::Never),
        outcome::Unknown(why) => Ok(StatementOutcome::Unknown(why?.to_string().map_err(capnp::Error::from)?)),
        outcome::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    fn failure() -> Failure {
        Failure::new(FailureKind::User, "no such table")
    }

    #[test]
    fn logins_and_values_come_back() {
        let login = Login { user: "ada".into(), password: "x".into(), database: "d".into(), lost: true };
        let read = round_trip::<gate::enter_params::Owned, _>(|to| write_login(&login, to), |from| read_login(from).unwrap());
        assert_eq!((read.user, read.password, read.database, read.lost), ("ada".into(), "x".into(), "d".into(), true));
        let values = vec![
            Parameter::Null,
            Parameter::Bool(true),
            Parameter::Int(-1),
            Parameter::Float(0.5),
            Parameter::Decimal("-12.50".into()),
            Parameter::String("text".into()),
            Parameter::Date(9131),
            Parameter::Timestamp(-2),
            Parameter::Bytes(vec![1, 2]),
        ];
        let read = round_trip::<prepared_statement::execute_params::Owned, _>(
            |to| write_parameters(&values, to.init_parameters(values.len() as u32)),
            |from| read_parameters(from.get_parameters().unwrap()).unwrap(),
        );
        assert_eq!(read, values);
    }

    #[test]
    fn results_of_statements_come_back() {
        let parts = vec![
            AnswerPart::Columns(vec![1]),
            AnswerPart::Rows(vec![2, 3]),
            AnswerPart::Text("done".into(), None),
            AnswerPart::Text("3 rows deleted".into(), Some(3)),
            AnswerPart::Plan("Scan t".into()),
        ];
        for outcome in [Ok(()), Err(failure())] {
            let ran = Ran { parts: parts.clone(), outcome, open: true, refused: true };
            let read = round_trip::<session::execute_results::Owned, _>(|to| write_ran(ran.clone(), to), read_ran);
            assert_eq!(read, Ok(ran.clone()));
            let read = round_trip::<prepared_statement::execute_results::Owned, _>(
                |to| write_prepared_ran(ran.clone(), to),
                read_prepared_ran,
            );
            assert_eq!(read, Ok(ran.clone()));
            let read = round_trip::<session::execute_plan_results::Owned, _>(
                |to| write_plan_ran(ran.clone(), to),
                |from| read_plan_ran(from, true),
            );
            assert_eq!(read, Ok(ran));
        }
    }

    #[test]
    fn other_results_come_back() {
        for rows in [Ok(7), Err(failure())] {
            assert_eq!(round_trip::<loaded::Owned, _>(|to| write_loaded(rows.clone(), to), read_loaded), rows);
        }
        for columns in [Ok(vec![1, 2]), Err(failure())] {
            assert_eq!(round_trip::<described::Owned, _>(|to| write_described(columns.clone(), to), read_described), columns);
        }
        let unknown = StatementOutcome::Unknown("it is too long ago".into());
        for outcome in [Ok(StatementOutcome::Committed), Ok(StatementOutcome::Never), Ok(unknown), Err(failure())] {
            assert_eq!(round_trip::<outcome::Owned, _>(|to| write_outcome(outcome.clone(), to), read_outcome), outcome);
        }
        let read =
            round_trip::<entered::Owned, _>(|to| write_entered(Err(failure()), to), |from| read_entered(from).unwrap().map(drop));
        assert_eq!(read, Err(failure()));
        let read =
            round_trip::<prepared::Owned, _>(|to| write_prepared(Err(failure()), to), |from| read_prepared(from).map(drop));
        assert_eq!(read, Err(failure()));
        let read = round_trip::<loading::Owned, _>(|to| write_loading(Err(failure()), to), |from| read_loading(from).map(drop));
        assert_eq!(read, Err(failure()));
    }
}
