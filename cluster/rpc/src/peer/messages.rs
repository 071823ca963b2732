//! Messages between coordinators.

use std::time::Duration;

use stoa_schema::coordinator_capnp::{decided, kept_out, peer, peer_entered, peer_status, process};

use super::{Decided, ForLeader, ListedProcess, PeerStatus};
use crate::messages::{read_count, write_count};
use crate::{Failure, Result};

/// Writes the coordinator that a connection entered, or why it did not.
pub(crate) fn write_entered(entered: Result<peer::Client>, mut to: peer_entered::Builder<'_>) {
    to.set_minor(crate::MINOR);
    match entered {
        Ok(peer) => to.set_peer(peer),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_entered(from: peer_entered::Reader<'_>) -> Result<peer::Client> {
    match from.which().map_err(capnp::Error::from)? {
        peer_entered::Peer(peer) => Ok(peer?),
        peer_entered::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(super) fn write_for_leader(from: &ForLeader, mut to: peer::decide_params::Builder<'_>) {
    to.set_user(&from.user);
    to.set_database(&from.database);
    to.set_sql(&from.sql);
}

pub(super) fn read_for_leader(from: peer::decide_params::Reader<'_>) -> capnp::Result<ForLeader> {
    Ok(ForLeader {
        user: from.get_user()?.to_string()?,
        database: from.get_database()?.to_string()?,
        sql: from.get_sql()?.to_string()?,
    })
}

pub(super) fn write_decided(decided: Result<Decided>, mut to: decided::Builder<'_>) {
    match decided {
        Ok(Decided::Done { text, changed, rows, version }) => {
            let mut to = to.init_done();
            to.set_text(&text);
            to.set_changed(write_count(changed));
            to.set_rows(&rows);
            to.set_version(version);
        }
        Ok(Decided::NotLeader) => to.set_not_leader(()),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_decided(from: decided::Reader<'_>) -> Result<Decided> {
    match from.which().map_err(capnp::Error::from)? {
        decided::Done(done) => Ok(Decided::Done {
            text: done.get_text()?.to_string().map_err(capnp::Error::from)?,
            changed: read_count(done.get_changed()),
            rows: done.get_rows()?.to_vec(),
            version: done.get_version(),
        }),
        decided::Failure(failure) => Err(Failure::read(failure?)?),
        decided::NotLeader(()) => Ok(Decided::NotLeader),
    }
}

pub(super) fn write_status(from: &PeerStatus, mut to: peer_status::Builder<'_>) {
    to.set_node(from.node);
    to.set_leader(&from.leader);
    to.set_version(from.version);
    to.set_time(from.time);
    let mut kept_out = to.init_kept_out(from.kept_out.len() as u32);
    for (i, (leaf, why)) in (0u32..).zip(&from.kept_out) {
        let mut to = kept_out.reborrow().get(i);
        to.set_leaf(leaf);
        to.set_why(why);
    }
}

pub(super) fn read_status(from: peer_status::Reader<'_>) -> capnp::Result<PeerStatus> {
    let kept_out = |from: kept_out::Reader<'_>| Ok((from.get_leaf()?.to_string()?, from.get_why()?.to_string()?));
    Ok(PeerStatus {
        node: from.get_node(),
        leader: from.get_leader()?.to_string()?,
        version: from.get_version(),
        time: from.get_time(),
        kept_out: from.get_kept_out()?.iter().map(kept_out).collect::<capnp::Result<_>>()?,
    })
}

pub(super) fn write_process(from: &ListedProcess, mut to: process::Builder<'_>) {
    to.set_number(from.number);
    to.set_user(&from.user);
    to.set_database(&from.database);
    to.set_text(&from.text);
    to.set_micros(from.time.as_micros() as u64);
    to.set_done(from.progress.0);
    to.set_total(from.progress.1);
    from.pool.iter().for_each(|pool| to.set_pool(pool));
    to.set_queued(from.queued);
}

pub(super) fn read_process(from: process::Reader<'_>) -> capnp::Result<ListedProcess> {
    Ok(ListedProcess {
        number: from.get_number(),
        user: from.get_user()?.to_string()?,
        database: from.get_database()?.to_string()?,
        text: from.get_text()?.to_string()?,
        time: Duration::from_micros(from.get_micros()),
        progress: (from.get_done(), from.get_total()),
        pool: Some(from.get_pool()?.to_string()?).filter(|pool| !pool.is_empty()),
        queued: from.get_queued(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    #[test]
    fn values_come_back() {
        let statement = ForLeader { user: "ada".into(), database: "d".into(), sql: "DROP TABLE t".into() };
        let read = round_trip::<peer::decide_params::Owned, _>(
            |to| write_for_leader(&statement, to),
            |from| read_for_leader(from).unwrap(),
        );
        assert_eq!(read, statement);
        let kept_out = vec![("b:2".to_owned(), "its disk is full".to_owned())];
        let status = PeerStatus { node: 1, leader: "a:1".into(), version: 2, time: 3, kept_out };
        let read = round_trip::<peer_status::Owned, _>(|to| write_status(&status, to), |from| read_status(from).unwrap());
        assert_eq!(read, status);
        let (user, database, text) = ("ada".to_owned(), "d".to_owned(), "SELECT 1".to_owned());
        let process = ListedProcess {
            number: 4211,
            user,
            database,
            text,
            time: Duration::from_micros(5),
            progress: (3, 4),
            pool: Some("p".into()),
            queued: true,
        };
        let read = round_trip::<process::Owned, _>(|to| write_process(&process, to), |from| read_process(from).unwrap());
        assert_eq!(read, process);
    }

    #[test]
    fn results_come_back() {
        let failure = || Failure::new(FailureKind::User, "no such table");
        let done = Decided::Done { text: "table t dropped".into(), changed: None, rows: vec![1], version: 2 };
        let filled = Decided::Done { text: "table t created".into(), changed: Some(3), rows: vec![], version: 2 };
        for decided in [Ok(done), Ok(filled), Ok(Decided::NotLeader), Err(failure())] {
            assert_eq!(round_trip::<decided::Owned, _>(|to| write_decided(decided.clone(), to), read_decided), decided);
        }
        let read =
            round_trip::<peer_entered::Owned, _>(|to| write_entered(Err(failure()), to), |from| read_entered(from).map(drop));
        assert_eq!(read, Err(failure()));
    }
}
