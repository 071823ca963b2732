//! What runs on all coordinators, and an end to it.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use stoa_catalog::{NodeId, Privilege, Scope};
use stoa_engine::internal::Account;
use stoa_engine::{ClientProcess, Error, Outcome, Result, process_table};
use stoa_rpc::Cause;
use stoa_rpc::peer::{ListedProcess, PeerService};

use super::ClusterAdmin;
use super::show::parts;
use crate::access::AuthContext;
use crate::processes::{Process, node_of, node_of_connection};

/// The time that another coordinator has for its reply.
pub(super) const REPLY_LIMIT: Duration = Duration::from_secs(2);

const SILENT: &str = "(this coordinator is not responding: its statements are unknown)";

/// Whether a user may see and end what runs.
fn may(auth: &AuthContext<'_>, process: &Process) -> bool {
    process.user == auth.user || auth.may(Privilege::Cluster, &Scope::Everywhere)
}

impl ClusterAdmin {
    /// What runs on this coordinator, as far as a user may see that.
    pub(crate) fn own_processes(&self, auth: &AuthContext<'_>) -> Vec<ListedProcess> {
        let listed = |(number, process): (u64, Process)| {
            let (time, progress) = (process.time(), process.progress());
            let (pool, queued) = (process.activity.pool(), process.activity.is_queued());
            ListedProcess {
                number,
                user: process.user,
                database: process.database,
                text: process.text,
                time,
                progress,
                pool,
                queued,
            }
        };
        self.processes.list().into_iter().filter(|(_, process)| may(auth, process)).map(listed).collect()
    }

    /// Ends what has this number on this coordinator; false if nothing has that the user may end.
    pub(crate) fn kill_own(&self, number: u64, auth: &AuthContext<'_>) -> bool {
        let allowed = |user: &str| user.eq_ignore_ascii_case(auth.user) || auth.may(Privilege::Cluster, &Scope::Everywhere);
        self.processes.kill(number, |process| may(auth, process)) || self.processes.kill_connection(number, allowed)
    }

    /// What runs on each coordinator, by its address; nothing for one that does not answer.
    fn all_processes(&self, auth: &AuthContext<'_>) -> Vec<(String, Option<Vec<ListedProcess>>)> {
        let (catalog, own) = (self.catalog(), NodeId(self.node()));
        let others = catalog.coordinators.iter().filter(|(id, _)| **id != own);
        let user = auth.user.to_owned();
        let asked =
            self.ask_peers(others.map(|(_, other)| other.address.clone()), REPLY_LIMIT, move |peer| peer.processes(&user));
        let here = (self.membership.address().to_owned(), Some(self.own_processes(auth)));
        std::iter::once(here).chain(asked).collect()
    }

    /// What runs on all coordinators, with its progress.
    pub(crate) fn running(&self, auth: &AuthContext<'_>) -> Vec<ClientProcess> {
        let mut all = Vec::new();
        for (host, processes) in self.all_processes(auth) {
            let silent = || vec![ListedProcess { text: SILENT.to_owned(), ..ListedProcess::default() }];
            all.extend(processes.unwrap_or_else(silent).into_iter().map(|process| ClientProcess {
                id: process.number,
                user: process.user,
                host: host.clone(),
                database: process.database,
                time: process.time,
                text: Some(process.text),
                progress: process.progress,
                pool: process.pool,
                queued: process.queued,
            }));
        }
        all
    }

    /// SHOW PROCESSLIST.
    pub(super) fn show_processlist(&self, auth: &AuthContext<'_>) -> Result<Outcome> {
        let mut rows = Vec::new();
        for (address, processes) in self.all_processes(auth) {
            let (host, port) = parts(&address);
            let row = |process: ListedProcess| {
                let time = format!("{:.3}", process.time.as_secs_f64());
                let ListedProcess { number, user, database, text, pool, .. } = process;
                ([number.to_string(), user, host.clone(), port.clone(), database, time, text], pool)
            };
            match processes {
                Some(processes) => rows.extend(processes.into_iter().map(row)),
                None => {
                    let [id, user, database, time] = [const { String::new() }; 4];
                    rows.push(([id, user, host, port, database, time, SILENT.to_owned()], None));
                }
            }
        }
        process_table(rows, &auth.catalog.resource_pools)
    }

    /// KILL QUERY.
    pub(super) fn kill(&self, number: u64, auth: &AuthContext<'_>) -> Result<String> {
        let done = || Ok(format!("query {number} is being stopped"));
        if self.kill_own(number, auth) {
            return done();
        }
        let nothing = || Err(Error::Known(Cause::NoQuery, format!("query {number} is not running: see SHOW PROCESSLIST")));
        let (catalog, user) = (self.catalog(), auth.user.to_owned());
        let owner = node_of(number).or_else(|| node_of_connection(number)).filter(|node| *node != self.node());
        let Some(owner) = owner.and_then(|node| catalog.coordinators.get(&NodeId(node))) else { return nothing() };
        match self.ask_peers([owner.address.clone()], REPLY_LIMIT, move |peer| peer.kill(&user, number)).pop() {
            Some((_, Some(true))) => done(),
            Some((_, Some(false))) => nothing(),
            _ => {
                let what = format!("coordinator {}, which owns query {number}, is not responding", owner.address);
                Err(Error::retryable(format!("{what}: the query may still be running")))
            }
        }
    }

    /// Calls other coordinators in parallel, with a time limit: the reply of each by its address. One of a version without this call has none.
    pub(super) fn ask_peers<T: Send + 'static>(
        &self,
        addresses: impl IntoIterator<Item = String>,
        limit: Duration,
        question: impl Fn(&dyn PeerService) -> stoa_rpc::Result<T> + Clone + Send + 'static,
    ) -> Vec<(String, Option<T>)> {
        let until = Instant::now() + limit;
        let asked: Vec<_> = addresses
            .into_iter()
            .map(|address| {
                let (membership, question, to) = (self.membership.clone(), question.clone(), address.clone());
                let (answers, answer) = mpsc::channel();
                // Connecting to a node that hangs takes longer than the limit, so it has a thread. Without one there is no reply.
                let ask = move || drop(answers.send(membership.peers().peer(&to).and_then(|peer| question(&*peer))));
                stoa_rpc::parallel::detach(ask);
                (address, answer)
            })
            .collect();
        let wait = |answer: mpsc::Receiver<stoa_rpc::Result<T>>| {
            answer.recv_timeout(until.saturating_duration_since(Instant::now())).ok()?.ok()
        };
        asked.into_iter().map(|(address, answer)| (address, wait(answer))).collect()
    }
}
