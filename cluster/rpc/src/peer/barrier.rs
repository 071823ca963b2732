//! The messages of [`super::PeerService::barrier`].

use std::time::Duration;

use stoa_admin::LockScope;
use stoa_admin::internal::BarrierRequest;
use stoa_schema::coordinator_capnp::peer::barrier_params;

pub(super) fn write(request: &BarrierRequest, version: u64, mut to: barrier_params::Builder<'_>) {
    let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    to.set_id(request.id);
    to.set_holds(request.holds);
    to.set_max_idle(micros(request.max_idle));
    to.set_max_age(micros(request.max_age));
    to.set_version(version);
    let mut list = to.init_tables(request.tables.len() as u32);
    for (at, scope) in (0..).zip(&request.tables) {
        let mut entry = list.reborrow().get(at);
        entry.set_database(&scope.database);
        entry.set_table(&scope.table);
    }
}

pub(super) fn read(from: barrier_params::Reader<'_>) -> capnp::Result<(BarrierRequest, u64)> {
    let mut tables = vec![];
    for entry in from.get_tables()? {
        tables.push(LockScope { database: entry.get_database()?.to_string()?, table: entry.get_table()?.to_string()? });
    }
    let [max_idle, max_age] = [from.get_max_idle(), from.get_max_age()].map(Duration::from_micros);
    Ok((BarrierRequest { id: from.get_id(), tables, holds: from.get_holds(), max_idle, max_age }, from.get_version()))
}

pub(super) fn encode_age(age: Option<Duration>) -> i64 {
    age.map_or(-1, |age| i64::try_from(age.as_micros()).unwrap_or(i64::MAX))
}

pub(super) fn decode_age(micros: i64) -> Option<Duration> {
    u64::try_from(micros).ok().map(Duration::from_micros)
}
