//! Messages about the copies of partitions: orders to leaves, their reports, and records for replicas.

use std::time::Duration;

use stoa_schema::leaf_capnp::{failing_link, fed, fed_copy, heartbeat, holdings, orders, position, record, report, stands};

use super::history::{read_reference_states, write_reference_states};
use super::{
    CopyOrder, CopyReport, CopyRole, FailingLink, FedReport, FedState, HeldCopy, Holdings, Orders, Position, Record, Report,
    RoleOrder,
};
use crate::identity::{read_roster, write_roster};
use crate::messages::{read_data, read_texts, write_data};
use crate::{Failure, Result};

pub(super) fn write_position(from: Position, mut to: position::Builder<'_>) {
    to.set_lsn(from.lsn);
    to.set_term(from.term);
    to.set_checksum(from.checksum);
}

pub(super) fn read_position(from: position::Reader<'_>) -> Position {
    Position { lsn: from.get_lsn(), term: from.get_term(), checksum: from.get_checksum() }
}

/// Writes the position that a copy has after a call.
pub(super) fn write_stands(outcome: Result<Position>, to: stands::Builder<'_>) {
    match outcome {
        Ok(position) => write_position(position, to.init_position()),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_stands(from: stands::Reader<'_>) -> Result<Position> {
    match from.which().map_err(capnp::Error::from)? {
        stands::Position(position) => Ok(read_position(position?)),
        stands::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes the copy that can be fed, and its position.
pub(crate) fn write_fed(fed: Result<(u64, fed_copy::Client, Position)>, to: fed::Builder<'_>) {
    match fed {
        Ok((feeder, copy, position)) => {
            let mut to = to.init_open();
            to.set_feeder(feeder);
            to.set_copy(copy);
            write_position(position, to.init_position());
        }
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_fed(from: fed::Reader<'_>) -> Result<(u64, fed_copy::Client, Position)> {
    match from.which().map_err(capnp::Error::from)? {
        fed::Open(open) => Ok((open.get_feeder(), open.get_copy()?, read_position(open.get_position()?))),
        fed::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(super) fn write_record(from: &Record, mut to: record::Builder<'_>) {
    to.set_lsn(from.lsn);
    to.set_term(from.term);
    to.set_body(&from.body);
    to.set_more(from.more);
}

pub(super) fn read_record(from: record::Reader<'_>) -> capnp::Result<Record> {
    Ok(Record { lsn: from.get_lsn(), term: from.get_term(), body: from.get_body()?.to_vec(), more: from.get_more() })
}

pub(crate) fn write_orders(from: &Orders, mut to: orders::Builder<'_>) -> capnp::Result<()> {
    to.set_id(from.id);
    to.set_version(from.version);
    if !from.repair_peers.is_empty() {
        to.set_repair_peers(&from.repair_peers[..])?;
    }
    to.set_supersedes(from.supersedes);
    super::split::write_orders(&from.splits, to.reborrow());
    if let Some(roster) = &from.roster {
        write_roster(roster, to.reborrow().init_roster())?;
    }
    to.set_incarnation(from.processed.0);
    to.set_sequence(from.processed.1);
    to.set_catalog(&from.catalog);
    to.set_timestamp(from.timestamp);
    if from.timestamp > 0 {
        to.set_peers(&from.peers[..])?;
        to.set_fault(&from.fault);
    }
    let mut copies = to.init_copies(from.copies.len() as u32);
    (0u32..).zip(&from.copies).try_for_each(|(i, order)| write_order(order, copies.reborrow().get(i)))
}

pub(crate) fn read_orders(from: orders::Reader<'_>) -> capnp::Result<Orders> {
    let copies = from.get_copies()?.iter().map(read_order).collect::<capnp::Result<_>>()?;
    let (version, supersedes, catalog) = (from.get_version(), from.get_supersedes(), from.get_catalog()?.to_vec());
    let roster = if from.has_roster() { Some(read_roster(from.get_roster()?)?) } else { None };
    Ok(Orders {
        id: from.get_id(),
        roster,
        version,
        processed: (from.get_incarnation(), from.get_sequence()),
        timestamp: from.get_timestamp(),
        peers: read_texts(from.get_peers()?)?,
        repair_peers: read_texts(from.get_repair_peers()?)?,
        splits: super::split::read_orders(from)?,
        fault: from.get_fault()?.to_string()?,
        copies,
        supersedes,
        catalog,
    })
}

fn write_order(from: &CopyOrder, mut to: orders::copy::Builder<'_>) -> capnp::Result<()> {
    to.set_database(&from.database);
    to.set_ordinal(from.ordinal);
    to.set_term(from.term);
    to.set_async(from.asynchronous);
    match &from.role {
        RoleOrder::Replica => to.init_role().set_replica(()),
        RoleOrder::Master { in_sync, feed } => {
            let mut to = to.init_role().init_master();
            to.set_in_sync(&in_sync[..])?;
            to.set_feed(&feed[..])?;
        }
    }
    Ok(())
}

fn read_order(from: orders::copy::Reader<'_>) -> capnp::Result<CopyOrder> {
    let role = match from.get_role().which()? {
        orders::copy::role::Replica(()) => RoleOrder::Replica,
        orders::copy::role::Master(master) => {
            RoleOrder::Master { in_sync: read_texts(master.get_in_sync()?)?, feed: read_texts(master.get_feed()?)? }
        }
    };
    let database = from.get_database()?.to_string()?;
    Ok(CopyOrder { database, ordinal: from.get_ordinal(), term: from.get_term(), role, asynchronous: from.get_async() })
}

/// Writes the report of a leaf.
pub(crate) fn write_heartbeat(outcome: Result<Report>, to: heartbeat::Builder<'_>) -> capnp::Result<()> {
    let report = match outcome {
        Ok(report) => report,
        Err(failure) => {
            failure.write(to.init_failure());
            return Ok(());
        }
    };
    let mut to = to.init_report();
    to.set_incarnation(report.incarnation);
    to.set_sequence(report.sequence);
    to.set_version(report.version);
    if !report.damage.is_empty() {
        let mut damage = to.reborrow().init_damage(report.damage.len() as u32);
        (0u32..).zip(&report.damage).for_each(|(i, text)| damage.set(i, text));
    }
    // 0 stands for an unknown size: a full disk has 1.
    to.set_free(report.free.map_or(0, |free| free.max(1)));
    to.set_rate(report.rate);
    to.set_kept(report.kept);
    to.set_reference_changed(report.reference_changed);
    to.set_oldest_millis(u64::try_from(report.oldest.as_millis()).unwrap_or(u64::MAX));
    to.set_queries(report.queries);
    to.set_time(report.time);
    to.set_timestamp(report.timestamp);
    to.set_orders_id(report.orders_id);
    to.set_unchanged(report.unchanged);
    to.set_none_prepared(report.none_prepared);
    if !report.reference.is_empty() {
        write_reference_states(&report.reference, to.reborrow().init_reference(report.reference.len() as u32))?;
    }
    if !report.links.is_empty() {
        let mut links = to.reborrow().init_links(report.links.len() as u32);
        (0u32..).zip(&report.links).for_each(|(i, link)| write_link(link, links.reborrow().get(i)));
    }
    let mut copies = to.init_copies(report.copies.len() as u32);
    (0u32..).zip(&report.copies).for_each(|(i, copy)| write_copy(copy, copies.reborrow().get(i)));
    Ok(())
}

pub(crate) fn read_heartbeat(from: heartbeat::Reader<'_>) -> Result<Report> {
    let from = match from.which().map_err(capnp::Error::from)? {
        heartbeat::Report(report) => report?,
        heartbeat::Failure(failure) => return Err(Failure::read(failure?)?),
    };
    Ok(Report {
        incarnation: from.get_incarnation(),
        sequence: from.get_sequence(),
        version: from.get_version(),
        copies: from.get_copies()?.iter().map(read_copy).collect::<capnp::Result<_>>()?,
        damage: read_texts(from.get_damage()?)?,
        free: Some(from.get_free()).filter(|free| *free > 0),
        rate: from.get_rate(),
        kept: from.get_kept(),
        reference_changed: from.get_reference_changed(),
        oldest: Duration::from_millis(from.get_oldest_millis()),
        queries: from.get_queries(),
        time: from.get_time(),
        timestamp: from.get_timestamp(),
        orders_id: from.get_orders_id(),
        unchanged: from.get_unchanged(),
        reference: read_reference_states(from.get_reference()?)?,
        none_prepared: from.get_none_prepared(),
        links: from.get_links()?.iter().map(read_link).collect::<capnp::Result<_>>()?,
    })
}

fn write_link(from: &FailingLink, mut to: failing_link::Builder<'_>) {
    to.set_address(&from.address);
    to.set_millis(from.duration.as_millis() as u64);
    to.set_failures(from.failures);
}

fn read_link(from: failing_link::Reader<'_>) -> capnp::Result<FailingLink> {
    let (address, duration) = (from.get_address()?.to_string()?, Duration::from_millis(from.get_millis()));
    Ok(FailingLink { address, duration, failures: from.get_failures() })
}

fn write_copy(from: &CopyReport, mut to: report::copy::Builder<'_>) {
    to.set_database(&from.database);
    to.set_ordinal(from.ordinal);
    to.set_term(from.term);
    to.set_role(match from.role {
        CopyRole::None => report::Role::None,
        CopyRole::Master => report::Role::Master,
        CopyRole::Replica => report::Role::Replica,
    });
    write_position(from.position, to.reborrow().init_position());
    to.set_failure(&from.failure);
    to.set_bytes(from.bytes);
    to.set_first_lazy_lsn(from.first_lazy_lsn.unwrap_or(0));
    let mut fed = to.init_fed(from.fed.len() as u32);
    (0u32..).zip(&from.fed).for_each(|(i, copy)| write_feeding(copy, fed.reborrow().get(i)));
}

fn read_copy(from: report::copy::Reader<'_>) -> capnp::Result<CopyReport> {
    let role = match from.get_role()? {
        report::Role::None => CopyRole::None,
        report::Role::Master => CopyRole::Master,
        report::Role::Replica => CopyRole::Replica,
    };
    Ok(CopyReport {
        database: from.get_database()?.to_string()?,
        ordinal: from.get_ordinal(),
        term: from.get_term(),
        role,
        position: read_position(from.get_position()?),
        failure: from.get_failure()?.to_string()?,
        first_lazy_lsn: Some(from.get_first_lazy_lsn()).filter(|lsn| *lsn > 0),
        fed: from.get_fed()?.iter().map(read_feeding).collect::<capnp::Result<_>>()?,
        bytes: from.get_bytes(),
    })
}

fn write_feeding(from: &FedReport, mut to: report::fed_copy::Builder<'_>) {
    to.set_address(&from.address);
    to.set_lsn(from.lsn);
    to.set_failure(&from.failure);
    to.set_bytes_copied(from.copied.0);
    to.set_bytes_to_copy(from.copied.1);
    to.set_state(match from.state {
        FedState::Connecting => report::State::Connecting,
        FedState::Copying => report::State::Copying,
        FedState::Following => report::State::Following,
        FedState::InSync => report::State::InSync,
        FedState::Failed => report::State::Failed,
    });
}

fn read_feeding(from: report::fed_copy::Reader<'_>) -> capnp::Result<FedReport> {
    let state = match from.get_state()? {
        report::State::Connecting => FedState::Connecting,
        report::State::Copying => FedState::Copying,
        report::State::Following => FedState::Following,
        report::State::InSync => FedState::InSync,
        report::State::Failed => FedState::Failed,
    };
    Ok(FedReport {
        address: from.get_address()?.to_string()?,
        state,
        lsn: from.get_lsn(),
        failure: from.get_failure()?.to_string()?,
        copied: (from.get_bytes_copied(), from.get_bytes_to_copy()),
    })
}

/// Writes everything that a catalog can be recovered from.
pub(crate) fn write_holdings(outcome: Result<Holdings>, to: holdings::Builder<'_>) {
    let held = match outcome {
        Ok(held) => held,
        Err(failure) => return failure.write(to.init_failure()),
    };
    let mut to = to.init_held();
    to.set_catalog(&held.catalog);
    to.set_silent_millis(u64::try_from(held.silent.as_millis()).unwrap_or(u64::MAX));
    let mut copies = to.init_copies(held.copies.len() as u32);
    for (i, copy) in (0u32..).zip(&held.copies) {
        let mut to = copies.reborrow().get(i);
        to.set_database(&copy.database);
        to.set_ordinal(copy.ordinal);
        to.set_term(copy.term);
        to.set_bytes(copy.bytes);
        write_position(copy.position, to.reborrow().init_position());
        write_data(&copy.tables, to.init_tables(copy.tables.len() as u32));
    }
}

pub(crate) fn read_holdings(from: holdings::Reader<'_>) -> Result<Holdings> {
    let read = |from: holdings::copy::Reader<'_>| {
        Ok(HeldCopy {
            database: from.get_database()?.to_string()?,
            ordinal: from.get_ordinal(),
            term: from.get_term(),
            position: read_position(from.get_position()?),
            bytes: from.get_bytes(),
            tables: read_data(from.get_tables()?)?,
        })
    };
    match from.which().map_err(capnp::Error::from)? {
        holdings::Held(held) => Ok(Holdings {
            catalog: held.get_catalog()?.to_vec(),
            copies: held.get_copies()?.iter().map(read).collect::<capnp::Result<_>>()?,
            silent: Duration::from_millis(held.get_silent_millis()),
        }),
        holdings::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    const POSITION: Position = Position { lsn: 1, term: 2, checksum: 3 };

    fn failure() -> Failure {
        Failure::new(FailureKind::Fatal, "the disk is gone")
    }

    #[test]
    fn orders_come_back() {
        let order = |role| CopyOrder { database: "d".into(), ordinal: 1, term: 2, role, asynchronous: true };
        let master = RoleOrder::Master { in_sync: vec!["a:1".into()], feed: vec!["b:2".into(), "c:3".into()] };
        let copies = vec![order(RoleOrder::Replica), order(master)];
        let orders = Orders {
            id: 9,
            roster: None,
            version: 3,
            processed: (4, 5),
            copies,
            supersedes: 6,
            repair_peers: vec!["d:4".into()],
            splits: vec![stoa_replication::SplitOrder { attempt: 2, committed: true }],
            timestamp: 8,
            peers: vec!["b:1".into()],
            fault: "why".into(),
            catalog: vec![7],
        };
        let read = round_trip::<orders::Owned, _>(|to| write_orders(&orders, to).unwrap(), |from| read_orders(from).unwrap());
        assert_eq!(read, orders);
    }

    #[test]
    fn reports_come_back() {
        let fed = |state| FedReport { address: "a:1".into(), state, lsn: 4, failure: "gone".into(), copied: (5, 6) };
        let states = [FedState::Connecting, FedState::Copying, FedState::Following, FedState::InSync, FedState::Failed];
        let copy = |role| CopyReport {
            first_lazy_lsn: Some(3),
            database: "d".into(),
            ordinal: 1,
            term: 2,
            role,
            position: POSITION,
            failure: "late".into(),
            fed: states.map(fed).into(),
            bytes: 7,
        };
        let report = Report {
            timestamp: 12,
            links: vec![FailingLink { address: "b:1".into(), duration: Duration::from_secs(2), failures: 3 }],
            incarnation: 1,
            sequence: 2,
            version: 3,
            copies: [CopyRole::None, CopyRole::Master, CopyRole::Replica].map(copy).into(),
            damage: vec!["a file".into()],
            free: Some(4),
            rate: 5,
            kept: 6,
            reference_changed: 7,
            oldest: Duration::from_millis(8),
            queries: 9,
            time: 10,
            orders_id: 11,
            unchanged: true,
            reference: vec![stoa_replication::ReferenceState::default()],
            none_prepared: true,
        };
        for outcome in [Ok(report), Err(failure())] {
            let read = round_trip::<heartbeat::Owned, _>(|to| write_heartbeat(outcome.clone(), to).unwrap(), read_heartbeat);
            assert_eq!(read, outcome);
        }
    }

    #[test]
    fn holdings_and_records_come_back() {
        let (database, tables) = ("d".to_owned(), vec![vec![1], vec![2, 3]]);
        let copy = HeldCopy { database, ordinal: 1, term: 2, position: POSITION, bytes: 3, tables };
        let holdings = Holdings { catalog: vec![4], copies: vec![copy], silent: Duration::from_millis(5) };
        for outcome in [Ok(holdings), Err(failure())] {
            assert_eq!(round_trip::<holdings::Owned, _>(|to| write_holdings(outcome.clone(), to), read_holdings), outcome);
        }
        let record = Record { lsn: 1, term: 2, body: vec![3], more: true };
        let read = round_trip::<record::Owned, _>(|to| write_record(&record, to), |from| read_record(from).unwrap());
        assert_eq!(read, record);
        for outcome in [Ok(POSITION), Err(failure())] {
            assert_eq!(round_trip::<stands::Owned, _>(|to| write_stands(outcome.clone(), to), read_stands), outcome);
        }
        let read = round_trip::<fed::Owned, _>(|to| write_fed(Err(failure()), to), |from| read_fed(from).map(drop));
        assert_eq!(read, Err(failure()));
    }
}
