//! Calls between leaves: elections, leases and log shipping.

use std::time::Duration;

use stoa_catalog::NodeId;
use stoa_columnstore::Position;
use stoa_leaf::Divergence;
use stoa_rpc::replication::{CopyHistory, LeaseRequest};

use super::copy::{Copy, Role, Session};
use super::events::Event;
use super::message::{Body, Call, Reply, Request};
use super::storage::Shipment;
use super::world::World;

/// How a leaf treats its sessions in one step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sessions {
    Continue,
    /// Unanswered calls time out.
    Reopen,
    /// Connections break, and that is reported.
    Fail,
}

impl World {
    /// Sends the next requests of all copies on a leaf.
    pub fn call_peers(&mut self, from: NodeId, sessions: Sessions) {
        let (sent, new_session, mut calls) = (self.time.now(), self.unique(), Vec::new());
        let leaf = self.leaf(from);
        for (partition, copy) in &mut leaf.copies {
            if let Role::Candidate(election) = &mut copy.role {
                leaf.process.roster.leaves.iter().for_each(|(_, address)| election.fetched(address, false, sent));
            }
            copy.try_to_lead(sent);
            for (address, session, request) in copy.requests(sessions, new_session, &leaf.process.roster.leaves) {
                calls.push((Call { partition: *partition, address, tenure: copy.tenure, session, sent }, request));
            }
        }
        for (call, request) in calls {
            let expected = self.leaves[&from].process.roster.leaves.iter().find(|(_, address)| *address == call.address);
            if let Some(to) = self.connect(from, &call.address, NodeId(expected.unwrap().0)) {
                self.send(from, to, Body::Request(call, request));
            }
        }
    }

    pub fn answer(&mut self, id: NodeId, call: &Call, request: &Request) -> Option<Reply> {
        let (now, leaf) = (self.time.now(), self.leaf(id));
        let Some(copy) = leaf.copies.get_mut(&call.partition) else {
            return Some(if matches!(request, Request::History) {
                Reply::History(CopyHistory::default())
            } else {
                Reply::Refused
            });
        };
        match request {
            Request::History => Some(Reply::History(copy.history())),
            Request::Lease(request) => copy.answer_lease(request, now).then_some(Reply::Granted),
            Request::Open(term) => {
                copy.accept_feeder(*term, call.session).then(|| Reply::Opened(copy.database.position(), copy.history()))
            }
            Request::Fetch(term, after) => copy.accept_feeder(*term, call.session).then(|| {
                Reply::Tail(Shipment::read(&copy.database, after.lsn).filter(|_| copy.database.has(*after).unwrap_or(false)))
            }),
            _ if copy.feeder != call.session || !matches!(copy.role, Role::Replica) => Some(Reply::Refused),
            _ if copy.database.check_readable().is_err() => Some(Reply::Refused),
            Request::Replace(_) if copy.follows => None,
            Request::Replace(shipment) => {
                leaf.clear_copy(call.partition);
                Some(leaf.made(call.partition).append(shipment))
            }
            Request::Append(shipment) => Some(copy.append(shipment)),
        }
    }

    pub fn take_reply(&mut self, id: NodeId, call: &Call, reply: &Reply) -> Option<Request> {
        let (now, address) = (self.time.now(), &call.address);
        let copy = self.leaf(id).copies.get_mut(&call.partition).filter(|copy| copy.tenure == call.tenure)?;
        if let (Role::Candidate(election), Reply::History(history)) = (&mut copy.role, reply)
            && election.awaits(address)
        {
            election.answer(address, *history);
            copy.try_to_lead(now);
        }
        if let Reply::Tail(tail) = reply {
            if copy.take_tail(address, tail.as_ref(), now) {
                self.record(Event::FetchedTail, (id, call.partition, address));
            }
            return None;
        }
        let Role::Master(master) = &mut copy.role else { return None };
        let (_, session) = master.sessions.get_mut(address).filter(|(number, _)| *number == call.session)?;
        match (reply, *session) {
            (Reply::Granted, _) => master.gate.change(|fed| fed.granted(address, call.sent)),
            (Reply::Opened(position, history), Session::Opening) => return copy.opened(call, *position, history),
            (Reply::Fed(lsn), Session::At(known)) if *lsn < known => {}
            (Reply::Fed(lsn), _) => {
                *session = Session::At(*lsn);
                master.gate.change(|fed| fed.acknowledge(address, *lsn));
            }
            (Reply::Refused, _) => {
                master.sessions.remove(address);
                master.gate.change(|fed| fed.fail(address, "the session has ended".into(), false));
            }
            (Reply::Opened(..) | Reply::History(_) | Reply::Tail(_), _) => {}
        }
        None
    }
}

impl Copy {
    /// The next requests, each with its address and session.
    fn requests(&mut self, sessions: Sessions, new_session: u64, leaves: &[(u64, String)]) -> Vec<(String, u64, Request)> {
        let release = |holder| Request::Lease(LeaseRequest { holder, release: true, ..LeaseRequest::default() });
        let mut requests: Vec<_> = self.releases.drain(..).map(|(address, holder)| (address, 0, release(holder))).collect();
        if let Role::Candidate(election) = &self.role {
            let awaited = leaves.iter().map(|(_, address)| address).filter(|address| election.awaits(address));
            requests.extend(awaited.map(|address| (address.clone(), 0, Request::History)));
            let unfetched = leaves.iter().map(|(_, address)| address).filter(|address| election.fetches(address));
            requests.extend(
                unfetched.map(|address| (address.clone(), new_session, Request::Fetch(self.term, self.database.position()))),
            );
        }
        let Role::Master(master) = &mut self.role else { return requests };
        let mut fed = master.gate.change(|fed| fed.clone());
        master.sessions.retain(|address, _| fed.has(address));
        for address in fed.report(0).into_iter().map(|copy| copy.address) {
            match master.sessions.get(&address).copied() {
                Some((session, Session::At(lsn))) if sessions != Sessions::Fail => {
                    let (term, holder, epoch, in_sync) = (self.term, self.tenure, self.lineage.epoch, fed.is_in_sync(&address));
                    let lease = Request::Lease(LeaseRequest { term, holder, epoch, in_sync, ..LeaseRequest::default() });
                    let records = Shipment::read(&self.database, lsn).map(Request::Append);
                    requests.extend(records.into_iter().chain([lease]).map(|request| (address.clone(), session, request)));
                }
                Some(_) if sessions == Sessions::Continue => {}
                _ => {
                    if sessions == Sessions::Fail {
                        master.gate.change(|fed| fed.fail(&address, "the connection broke".into(), true));
                    }
                    master.sessions.insert(address.clone(), (new_session, Session::Opening));
                    requests.push((address, new_session, Request::Open(self.term)));
                }
            }
        }
        requests
    }

    /// A candidate appends the records of another copy. Returns whether there were any.
    fn take_tail(&mut self, address: &str, tail: Option<&Shipment>, now: Duration) -> bool {
        let Role::Candidate(election) = &mut self.role else { return false };
        // If its log has grown since the request, it asks again.
        if !election.fetches(address) || tail.is_some_and(|tail| tail.after != self.database.position().lsn) {
            return false;
        }
        let appended = tail.is_some_and(|tail| !tail.records.is_empty() && tail.apply(&self.database).is_ok());
        election.fetched(address, true, now);
        self.try_to_lead(now);
        appended
    }

    /// Appends a shipment, unless it is a duplicate.
    fn append(&mut self, shipment: &Shipment) -> Reply {
        if self.database.position().lsn == shipment.after {
            shipment.apply(&self.database).unwrap();
            self.follows = true;
            self.verified |= shipment.records.is_empty();
        }
        Reply::Fed(self.database.position().lsn)
    }

    /// A master has learned where a copy's log ends. It continues that log, replaces it or steps down.
    fn opened(&mut self, call: &Call, position: Position, history: &CopyHistory) -> Option<Request> {
        let (Role::Master(master), address) = (&mut self.role, &call.address) else { return None };
        if master.gate.change(|fed| fed.has_lost(address, position.lsn)) {
            master.sessions.remove(address);
            master.gate.change(|fed| fed.fail(address, "it has lost its data".into(), true));
            return None;
        }
        if self.database.has(position).unwrap() {
            master.sessions.insert(address.clone(), (call.session, Session::At(position.lsn)));
            return Shipment::read(&self.database, position.lsn).map(Request::Append);
        }
        if self.lineage.judge(self.database.position().lsn, history) == Divergence::Yield {
            self.leave(Role::Yielded(address.clone()));
            self.verified = false;
            return None;
        }
        master.sessions.insert(address.clone(), (call.session, Session::Replacing));
        master.gate.change(|fed| fed.copy_fully(address, 0, (0, 1)));
        Shipment::read(&self.database, 0).map(Request::Replace)
    }
}
